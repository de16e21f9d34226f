"""Copies headers and pages in the form that Doxygen needs: filter.py <target folder> <files>...

Doxygen reads only comments of its own form. So the comments above declarations and behind members get this form, and
the bodies of functions are left out. Line numbers stay the same. In pages, links to other files become plain text.
"""

import pathlib
import re
import sys

COLUMNS = 120
PAGE = r"\bdocs/[\w/-]+\.md\b"
TYPE = re.compile(r" *(inline )?(namespace|class|struct|union|enum)\b")
COMMAND = re.compile(r"(@(?:return|retval|param|tparam|throws|note) )?(.*)")
SECTION = re.compile(r"---- ([^.]*)\.? ?(.*)")  # "// ---- reading" stands above a group of members


def indentation(line):
    return len(line) - len(line.lstrip())


def markdown(text):
    """Escapes code that stands without backticks, such as Art<Threads>, and links the pages that are named."""

    def reference(page):
        return f'\\ref md_{re.sub("[/-]", "_", page[0].removesuffix(".md"))} "{page[0]}"'

    text = re.sub(r"(`[^`]*`)|(::(?<=>::)|[\\@<>&#%])", lambda match: match[1] or "\\" + match[2], text)
    return re.sub(PAGE, reference, text)


def paragraph(lines, column):
    """Returns the lines of a comment's paragraph as Markdown."""
    # Some are laid out with spaces and must stay so: an indented list, or signatures with an indented text below each.
    begin = next((i for i, line in enumerate(lines) if re.search(r"^ |\S   ", line)), len(lines))
    end = len(lines)
    if begin < end and re.match(r"  \S", lines[begin]):
        end = max(i for i, line in enumerate(lines) if line.startswith(" ")) + 1
    else:
        while 0 < begin < end and not lines[begin - 1].endswith(":"):
            begin -= 1
    text = [markdown(line) for line in lines]
    for i in range(min(begin, len(lines)) - 1):
        # Where the next word would have fitted on the line, the author has begun a new line.
        next_word = lines[i + 1].partition(" ")[0]
        if lines[i].endswith((".", ":")) and column + len(f"// {lines[i]} {next_word}") <= COLUMNS:
            text[i] += "<br>"
    if begin < end:
        text[begin] = "<pre>" + text[begin]
        text[end - 1] += "</pre>"
    return text


class Header:
    """Reads a header line by line. It relies on the layout that clang-format gives."""

    def __init__(self, path, source):
        # What the header says about itself describes the type after which it is named: Art in memtable/art.hpp.
        self.main_type = "".join(map(str.capitalize, path.stem.split("_"))) if path.parent.name != "kvilt" else None
        self.purpose = ""
        self.out = []
        self.comment = []  # the lines above the next declaration
        self.is_reference = False  # whether that comment is in `///` form, which may use Doxygen's commands
        self.behind = None  # the column of the comment behind the previous line
        self.head = []  # the lines of a declaration that is not complete yet
        self.in_enum = False
        self.section_end = ""  # closes the open section
        self.body_end = None  # the beginning of the line that ends the present function
        for line in source.splitlines():
            self.read(line)

    def read(self, line):
        if self.body_end is not None:
            ended = line.startswith(self.body_end)
            self.out.append(line if ended else "")
            self.body_end = None if ended else self.body_end
            return
        column = re.match(r'([^"/]|"([^"\\]|\\.)*"|/(?!/))*', line).end()
        is_reference = line.startswith("///", column)
        code, comment = line[:column].rstrip(), re.sub(r"^//(/<?)? ?", "", line[column:])
        if self.out and self.out[-1].endswith("\\"):  # in a macro
            self.out.append(line)
        elif not code and column < len(line) and column == self.behind:
            self.out.append(f"{line[:column]}///< {markdown(comment)}")
        elif not code and column < len(line):
            self.comment.append(comment)
            self.is_reference = is_reference
        else:
            self.behind = column if comment else None
            if self.head or code and not re.match(r" *[#}]|(public|protected|private):", code):
                self.head.append(code)
                self.declare(f" ///< {markdown(comment)}" if comment else "")
            else:
                self.between(code)

    def declare(self, behind):
        """Writes the declaration, if it is complete."""
        text = "\n".join(self.head)
        indent = indentation(text)
        is_type = any(indentation(line) == indent and TYPE.match(line) for line in self.head)
        is_concept = "\nconcept " in text
        opens = text.endswith("{") and not is_concept
        closed = sum(map(text.count, "({")) == sum(map(text.count, ")}"))
        ends = closed and text.endswith((";", "}")) and not self.head[-1].lstrip().startswith("requires")
        if not (opens or ends or self.in_enum):
            return
        if self.comment and self.comment[0].startswith("Defined in "):  # of a type that another header describes
            self.out += [""] * len(self.comment)
            self.comment = []
        elif is_type and self.comment and self.main_type and re.search(rf"\b{self.main_type}( |$)", text):
            pages = [f" See {page}." for page in re.findall(PAGE, self.purpose)]
            self.comment[0] = re.sub(PAGE, "", self.purpose).strip() + " " + self.comment[0]
            self.comment[-1] += "".join(pages)
            self.main_type = None
        self.document(indent, "" if is_type or is_concept else self.take_condition())
        self.out += self.head[:-1] + [self.head[-1] + behind]
        self.head = []
        self.in_enum = self.in_enum or opens and bool(re.search(r"^ *enum ", text, re.MULTILINE))
        if opens and not is_type:
            self.body_end = " " * indent + "}"

    def take_condition(self):
        """Takes the requires clause out of a function's head, because Doxygen 1.9 misreads many, and returns it."""
        begin = next((i for i, line in enumerate(self.head) if line.lstrip().startswith("requires")), None)
        if begin is None:
            return ""
        end = begin + 1
        while end < len(self.head) and indentation(self.head[end]) > indentation(self.head[begin]):
            end += 1
        clause = " ".join(map(str.strip, self.head[begin:end])).removeprefix("requires").strip()
        self.head[begin:end] = [""] * (end - begin)
        return re.sub(r"^\(([^()]*)\)$", r"\1", clause).replace("!", "!%")  # % prevents a link

    def document(self, indent, condition=""):
        """Writes the comment above a declaration."""
        text = []
        if self.is_reference:
            text = [(match[1] or "") + markdown(match[2]) for match in map(COMMAND.match, self.comment)]
        while len(text) < len(self.comment):
            end = (self.comment + [""]).index("", len(text))
            text += paragraph(self.comment[len(text):end], indent) + self.comment[end:end + 1]
        if condition and text:
            text[-1] += f"<br>Requires `{condition}`."
        elif condition:
            self.head[0] = f"/** Requires `{condition}`. */ " + self.head[0]
        self.out += [" " * indent + "/// " + line for line in text]
        self.comment = []

    def between(self, code):
        """Writes a line that is no declaration, and the comment above it."""
        section = SECTION.match(self.comment[0]) if self.comment and not code else None
        if section:
            self.out.append(f"{self.section_end}/** \\name {section[1].capitalize()}")
            self.out += map(markdown, [section[2], *self.comment[1:]])
            self.out[-1] += " */ /** @{ */"
            self.section_end = "/** @} */ "
        elif code == "#pragma once":
            self.purpose = " ".join(self.comment)
            self.document(0)
            self.out.append("/// \\file")
        elif code.startswith("#define"):
            self.document(0)
            self.out.append(code)
        else:
            self.out += [""] * len(self.comment)
            if code in ("private:", "};"):
                code, self.section_end = self.section_end + code, ""
            self.in_enum = self.in_enum and "}" not in code
            self.out.append(code)
        self.comment = []


def page(text):
    """Returns a page whose links lead to pages, to web sites and to the headers beside the folders."""

    def link(match):
        text, target = " ".join(match[1].split()), match[2].partition("#")[0]
        text = re.sub(r"^`([^`]*)`$", r"\1", text)  # Doxygen would show the backticks
        if target.endswith(".md") or match[2].startswith("http"):
            return f"[{text}]({target if target.endswith('.md') else match[2]})"
        header = re.search(r"include/kvilt/(\w+\.hpp)$", target)
        return f"[{text}](@ref {header[1]})" if header else text

    parts = re.split(r"(^```.*?^```$)", text, flags=re.MULTILINE | re.DOTALL)
    for i in range(0, len(parts), 2):
        part = re.sub(r"\[([^]]+)\]\(([^) ]+)\)", link, parts[i])
        # Doxygen 1.9 misreads a quote in `code`, and code in bold type.
        part = re.sub(r"`[^`]+`", lambda code: f"`{code[0]}`" if "'" in code[0] else code[0], part)
        parts[i] = re.sub(r"\*\*(`[^`]+`)\*\*", r"\1", part)
    return "".join(parts)


for name in sys.argv[2:]:
    source = pathlib.Path(name).read_text(encoding="utf-8")
    copy = pathlib.Path(sys.argv[1], name)
    copy.parent.mkdir(parents=True, exist_ok=True)
    text = page(source) if name.endswith(".md") else "\n".join(Header(copy, source).out) + "\n"
    copy.write_text(text, encoding="utf-8")
