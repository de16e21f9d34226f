"""MkDocs hook that runs Doxygen to build the API reference into api/. Each Doxygen warning fails the build."""

import collections
import html
import logging
import pathlib
import re
import shutil
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parent))
import surface  # noqa: E402

log = logging.getLogger("mkdocs.kvilt")

PAGE = re.compile(r"<a\b.*?</a>|<[^>]*>|\bdocs/(?P<page>[\w/-]+)\.md\b")

# Doxygen links any capitalized word that names a type, such as the first word of "Reads the value of a key".
LINKED_VERB = re.compile(r'(<p ?>|<dd>|<td>|"mdescRight">|"desc">|\. )<a class="el"[^>]*>(Reads|Writes|Sets)</a>')


def link_page(match):
    """Turns the name of a documentation page in a comment into a link."""
    if not match["page"]:
        return match[0]
    return f'<a href="../{match["page"].replace("README", "index")}.html">{match[0]}</a>'


def replace_in(path, old, new):
    text = path.read_text(encoding="utf-8")
    if old not in text:
        log.warning(f"api/{path.name} does not contain {old}; update docs/site/api.py for this version of Doxygen")
    path.write_text(text.replace(old, new, 1), encoding="utf-8")


def name_headers(api, entities):
    """Names the header to include on the page of each type, and in the entry of each member of a namespace."""
    pages = {}
    for name, kind, defining, identifier in entities:
        is_member = identifier.startswith("namespace") and kind != "enumerator"
        if not is_member and kind not in ("class", "struct", "concept"):
            continue
        header = surface.header_to_include(defining, surface.is_stable(name) and not defining.startswith("testing/"))
        if header is None:
            log.warning(f"no header in docs/reference/stability.md provides {name}")
        line = f"<p><code>#include &lt;kvilt/{header}&gt;</code></p>\n"
        page, _, anchor = identifier.rpartition("_1") if is_member else (identifier, "", "")
        text = pages.get(page) or (api / f"{page}.html").read_text(encoding="utf-8")
        if is_member:
            entry = rf'(?s)<a id="{anchor}" .*?<div class="memdoc">\n'
            text, count = re.subn(entry, lambda at: at[0] + line, text, 1)
        else:
            text = re.sub(r"<p><code>#include .*?</code></p>\n", "", text, 1)
            text, count = re.subn('<div class="contents">\n', lambda at: at[0] + line, text, 1)
        if count != 1:
            log.warning(f"api/{page}.html has no place for the header of {name}; update docs/site/api.py")
        pages[page] = text
    for page, text in pages.items():
        (api / f"{page}.html").write_text(text, encoding="utf-8")


def check_overloads(page, text):
    """Warns if a page lists a signature twice, which happens when overloads differ only in their constraints."""
    rows = re.findall(r'(?s)<tr class="memitem:[^"]*">(.*?)</tr>(?:\s*<tr class="memitem:[^"]*">(.*?)</tr>)?', text)
    signatures = collections.Counter(re.sub(r"<.*?>|requires .*", "", head) + re.sub(r"<.*?>", "", rest)
                                     for head, rest in rows)
    for signature, count in signatures.items():
        if count > 1:
            log.warning(f"api/{page.name} lists {html.unescape(signature)} twice; hide one with @cond")


def on_post_build(config):
    api = pathlib.Path(config["site_dir"], "api")
    api.mkdir(exist_ok=True)
    for warning in surface.run_doxygen("doxygen", api):
        log.warning(warning)
    name_headers(api, list(surface.entities(api / "xml")))
    shutil.rmtree(api / "xml")
    # Links to kvilt::Table lead to the primary template, which is only a diagnostic. Show the real class there.
    (table,) = api.glob("classkvilt_1_1Table_3_*_4.html")
    (api / "classkvilt_1_1Table.html").write_bytes(table.read_bytes())
    # Doxygen's search box only knows unqualified names, so strip the qualifiers from the query.
    query = 'this.DOMSearchField().value.replace(/^ +/, "")'
    replace_in(api / "search/search.js", query, query + '.replace(/^.*::(?=.)/, "")')
    for page in api.glob("*.html"):
        text = LINKED_VERB.sub(r"\1\2", page.read_text(encoding="utf-8"))
        check_overloads(page, text)
        if "docs/" in text:
            text = PAGE.sub(link_page, text)
        # Doxygen 1.9 links to these sections even if all their entries are excluded.
        for section in ("nested-classes", "concepts", "namespaces"):
            if f'name="{section}"' not in text:
                text = re.sub(rf'<a href="#{section}">[^<]*</a>( &#124;)?', "", text)
        page.write_text(text, encoding="utf-8")
