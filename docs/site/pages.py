"""MkDocs hook that adapts pages written for a repository browser to the site.

A page may link to any file or folder of the repository by its relative path. Each such target outside docs/ gets a
generated page under source/, so the site is complete without a code host.
"""

import logging
import os
import pathlib
import re

from mkdocs.structure.files import File, Files

log = logging.getLogger("mkdocs.kvilt")

ROOT = pathlib.Path(__file__).resolve().parents[2]
DOCS = ROOT / "docs"
LINK = re.compile(r"^```.*?^```$|(?:(?<=\]\()|(?<=\]: ))(?P<path>[\w./+-]+)(?=[)#\n])", re.MULTILINE | re.DOTALL)
LANGUAGES = {".cpp": "cpp", ".hpp": "cpp", ".ipp": "cpp", ".def": "cpp", ".py": "python", ".cmake": "cmake",
             ".json": "json", ".yml": "yaml"}
ASSETS = (".svg", ".png", ".css", ".csv", ".txt")

sources = set()  # the files and folders that get a generated page


def site_path(path):
    """Returns the name under which MkDocs knows a file or folder of the repository."""
    if path in (ROOT, DOCS, ROOT / "README.md"):
        return "index.md"
    if path == ROOT / "CHANGELOG.md":
        return path.name
    if DOCS in path.parents:
        if (path / "README.md").exists():
            path /= "README.md"
        if path.suffix in (".md", *ASSETS):
            return str(path.relative_to(DOCS))
    # Many web servers hide names that start with a dot.
    return re.sub(r"/\.", "/_", f"source/{path.relative_to(ROOT)}.md")


def link_target(page, match):
    """Returns the file or folder that a match of LINK refers to, or None."""
    if match["path"]:
        target = (page.parent / match["path"]).resolve()
        if target.exists() and target.is_relative_to(ROOT):
            return target
    return None


def relative(target, origin):
    return os.path.relpath(site_path(target), os.path.dirname(site_path(origin)) or ".")


def expand_folders(nav):
    if isinstance(nav, list):
        return [expand_folders(item) for item in nav]
    if isinstance(nav, dict):
        return {title: expand_folders(item) for title, item in nav.items()}
    if nav.endswith("/"):
        return sorted((nav + page.name for page in (DOCS / nav).glob("*.md")), key=lambda p: ("README" not in p, p))
    return nav


def source_page(path):
    """Returns the Markdown that shows a source file, or lists a folder."""
    title = f"---\nhide: [navigation, toc]\n---\n# {path.relative_to(ROOT)}\n\n"
    if path.is_dir():
        return title + "".join(
            f"- [`{entry.name}`]({relative(entry, path)})\n" if entry in sources else f"- `{entry.name}`\n"
            for entry in sorted(path.iterdir()))
    language = "cmake" if path.name == "CMakeLists.txt" else LANGUAGES.get(path.suffix, "text")
    return f'{title}`````{language} linenums="1"\n{path.read_text(encoding="utf-8")}`````\n'


def on_config(config):
    config["docs_dir"] = str(DOCS)
    config["nav"] = expand_folders(config["nav"])
    # MkDocs would report the API reference, which does not exist yet, and every generated page. The navigation is
    # checked by on_nav() and links.py instead.
    logging.getLogger("mkdocs.structure.nav").setLevel(logging.ERROR)


def on_files(files, config):
    def add(path):
        file = File(site_path(path), str(DOCS), config["site_dir"], config["use_directory_urls"])
        file.abs_src_path = str(path)
        files.append(file)

    files = Files([file for file in files if not file.abs_src_path.startswith(str(DOCS))
                   or file.src_uri.endswith((".md", *ASSETS))])
    add(ROOT / "CHANGELOG.md")

    sources.clear()
    sources.update((ROOT / "examples").rglob("*"))
    for file in files.documentation_pages():
        page = pathlib.Path(file.abs_src_path)
        for match in LINK.finditer(page.read_text(encoding="utf-8")):
            target = link_target(page, match)
            if target and site_path(target).startswith("source/"):
                sources.add(target)
    for path in sorted(sources):
        add(path)
    return files


def on_nav(nav, config, files):
    listed = {page.file.src_uri for page in nav.pages}
    for file in files.documentation_pages():
        if file.src_uri not in listed and not file.src_uri.startswith("source/"):
            log.warning(f"{file.src_uri} is missing from the navigation in docs/mkdocs.yml")


def on_page_read_source(page, config):
    path = pathlib.Path(page.file.abs_src_path)
    if path in sources:
        return source_page(path)

    def rewrite(match):
        target = link_target(path, match)
        return relative(target, path) if target else match[0]

    return LINK.sub(rewrite, path.read_text(encoding="utf-8")).replace("```cpp sketch\n", "```cpp\n")
