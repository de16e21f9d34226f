"""MkDocs hook that tunes the search index: it drops pages that would bury the guides, and adds the API reference."""

import json
import pathlib
import xml.etree.ElementTree as xml

# Lunr reads punctuation as query syntax, so a search for "log::Mapped" would otherwise find nothing.
QUERY_TRANSFORM = r'<script>var __search = {transform: query => query.replace(/[^\w.]+/g, " ").trim()}</script>'


def is_searchable(location):
    page, _, section = location.partition("#")
    return not page.startswith("source/") and not (section and page.startswith(("decisions/", "CHANGELOG")))


def api_entries(tag_file):
    """Yields one entry for each class, concept and namespace. Its text lists the members."""
    for compound in xml.parse(tag_file).getroot():
        if compound.get("kind") in ("class", "struct", "concept", "namespace"):
            members = dict.fromkeys(member.findtext("name") for member in compound.iter("member"))
            yield {"location": "api/" + compound.findtext("filename"),
                   "title": f"{compound.findtext('name')} {compound.get('kind')} reference",
                   "text": ", ".join(members)}


def on_post_page(output, page, config):
    return output.replace("</head>", QUERY_TRANSFORM + "</head>", 1)


def on_post_build(config):
    site = pathlib.Path(config["site_dir"])
    path = site / "search/search_index.json"
    index = json.loads(path.read_text(encoding="utf-8"))
    index["docs"] = [entry for entry in index["docs"] if is_searchable(entry["location"])]
    entries = {entry["location"]: entry for entry in index["docs"]}
    for page, keywords in config["extra"]["search_keywords"].items():
        entries[page.replace(".md", ".html")]["tags"] = keywords
    index["docs"] += api_entries(site / "api/kvilt.tag")
    path.write_text(json.dumps(index), encoding="utf-8")
