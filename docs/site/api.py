"""MkDocs hook that runs Doxygen to build the API reference into api/. Each Doxygen warning fails the build."""

import logging
import os
import pathlib
import re
import subprocess

log = logging.getLogger("mkdocs.kvilt")

ROOT = pathlib.Path(__file__).resolve().parents[2]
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


def on_post_build(config):
    api = pathlib.Path(config["site_dir"], "api")
    header = (ROOT / "include/kvilt/version.hpp").read_text(encoding="utf-8")
    version = ".".join(re.findall(r"define KVILT_VERSION_(?:MAJOR|MINOR|PATCH) (\d+)", header))
    api.mkdir(exist_ok=True)
    doxygen = subprocess.run(["doxygen", "docs/site/Doxyfile"], cwd=ROOT, check=True, stderr=subprocess.PIPE,
                             text=True, env={**os.environ, "KVILT_API_DIR": str(api), "KVILT_VERSION": version})
    for warning in doxygen.stderr.splitlines():
        log.warning(warning.replace(f"{ROOT}/", ""))
    # Links to kvilt::Table lead to the primary template, which is only a diagnostic. Show the real class there.
    (table,) = api.glob("classkvilt_1_1Table_3_*_4.html")
    (api / "classkvilt_1_1Table.html").write_bytes(table.read_bytes())
    # Database is declared in database/handle.hpp, but open() is only defined if database.hpp is included.
    replace_in(api / "classkvilt_1_1Database.html", "&lt;kvilt/database/handle.hpp&gt;", "&lt;kvilt/database.hpp&gt;")
    # Doxygen's search box only knows unqualified names, so strip the qualifiers from the query.
    query = 'this.DOMSearchField().value.replace(/^ +/, "")'
    replace_in(api / "search/search.js", query, query + '.replace(/^.*::(?=.)/, "")')
    for page in api.glob("*.html"):
        html = LINKED_VERB.sub(r"\1\2", page.read_text(encoding="utf-8"))
        if "docs/" in html:
            html = PAGE.sub(link_page, html)
        # Doxygen 1.9 links to these sections even if all their entries are excluded.
        for section in ("nested-classes", "concepts", "namespaces"):
            if f'name="{section}"' not in html:
                html = re.sub(rf'<a href="#{section}">[^<]*</a>( &#124;)?', "", html)
        page.write_text(html, encoding="utf-8")
