"""Applies the function length limit in .clang-tidy to the examples and benchmarks.

    function_size.py DOXYGEN CLANG_TIDY_CONFIG DIRECTORY...

clang-tidy would spend many minutes on these programs, because it instantiates every store that they use. Doxygen finds
the first and last line of each function without compiling it, and also sees code that this build does not compile,
such as the benchmarks of stores that are not installed.
"""

import re
import subprocess
import sys
import tempfile
from pathlib import Path
from xml.etree import ElementTree

SETTINGS = """
EXTRACT_ALL = YES
EXTRACT_PRIVATE = YES
EXTRACT_STATIC = YES
EXTRACT_ANON_NSPACES = YES
EXTRACT_LOCAL_CLASSES = YES
ENABLE_PREPROCESSING = NO
GENERATE_HTML = NO
GENERATE_LATEX = NO
GENERATE_XML = YES
XML_PROGRAMLISTING = NO
HAVE_DOT = NO
"""


def functions(doxygen, source):
    """Yields (name, line of the opening brace, line of the closing brace) for each multi-line function."""
    # Doxygen drops the members of classes that are declared in another file, so turn `Class::name` into a plain name.
    text = re.sub("::~?", "__", source.read_text())
    lines = text.splitlines()
    with tempfile.TemporaryDirectory() as output:
        # Run Doxygen on one file at a time, or it would merge unrelated functions that have the same name.
        copy = Path(output) / source.name
        copy.write_text(text)
        settings = f'{SETTINGS}INPUT = "{copy}"\nOUTPUT_DIRECTORY = "{output}"\n'
        subprocess.run([doxygen, "-"], input=settings, text=True, capture_output=True, check=True)
        for page in Path(output).glob("xml/*.xml"):
            for function in ElementTree.parse(page).iterfind(".//memberdef[@kind='function']"):
                location = function.find("location")
                first, last = int(location.get("bodystart", 0)), int(location.get("bodyend", 0))
                braces = [n for n in range(first, last) if re.search(r"\{\s*(//.*)?$", lines[n - 1])]
                if braces:
                    yield function.findtext("name").replace("__", "::"), braces[0], last


def main():
    doxygen, config, *directories = sys.argv[1:]
    limit = int(re.search(r"LineThreshold: (\d+)", Path(config).read_text())[1])
    found = [
        (source, *function)
        for directory in directories
        for source in sorted(Path(directory).rglob("*.[ch]pp"))
        for function in functions(doxygen, source)
    ]
    if not found:
        sys.exit("function_size.py: Doxygen found no functions")
    errors = [
        f"{source}:{first}: error: function '{name}' has {last - first} lines, but the limit is {limit}"
        for source, name, first, last in found
        if last - first > limit
    ]
    sys.exit("\n".join(errors) or 0)


if __name__ == "__main__":
    main()
