"""MkDocs hook that tunes the search index: it drops pages that would bury the guides, and adds the API reference."""

import json
import pathlib
import re
import xml.etree.ElementTree as xml

# Lunr reads punctuation as query syntax, so a search for "log::Mapped" would otherwise find nothing.
QUERY_TRANSFORM = r'<script>var __search = {transform: query => query.replace(/[^\w.]+/g, " ").trim()}</script>'


def is_searchable(location):
    page, _, section = location.partition("#")
    return not page.startswith("source/") and not (section and page.startswith(("decisions/", "CHANGELOG")))


def add_first_headings(entries):
    """Adds each page's first heading to its indexed title, which MkDocs takes from the navigation.

    Material displays the first section in place of the page, but discards matches in that section.
    """
    for page, section in zip(entries, entries[1:]):
        if section["location"].startswith(page["location"] + "#"):
            known = set(re.findall(r"\w+", page["title"].lower()))
            page["title"] += "".join(f" {word}" for word in re.findall(r"\w+", section["title"])
                                     if word.lower() not in known)


def qualified_names(namespace):
    """Yields the anchor and name of each alias and enumerator in a namespace, such as table::Lsm and Errc::io."""
    scope = namespace.findtext("name").rpartition("::")[2]
    for member in namespace.iter("member"):
        if member.get("kind") == "typedef":
            yield member.findtext("anchor"), f"{scope}::{member.findtext('name')}"
        for value in member.iter("enumvalue"):
            yield value.get("anchor"), f"{member.findtext('name')}::{value.text}"


def api_entries(tag_file):
    """Yields an entry for each class, concept and namespace that lists its members, and one for each qualified name."""
    for compound in xml.parse(tag_file).getroot():
        if compound.get("kind") in ("class", "struct", "concept", "namespace"):
            members = dict.fromkeys(member.findtext("name") for member in compound.iter("member"))
            page = {"location": "api/" + compound.findtext("filename"),
                    "title": f"{compound.findtext('name')} {compound.get('kind')} reference",
                    "text": ", ".join(members)}
            yield page
            if compound.get("kind") == "namespace":
                yield {**page, "location": page["location"] + "#details"}  # displayed in place of the page
                for anchor, name in qualified_names(compound):
                    yield {"location": f"{page['location']}#{anchor}", "title": name, "text": ""}


def on_post_page(output, page, config):
    return output.replace("</head>", QUERY_TRANSFORM + "</head>", 1)


def on_post_build(config):
    site = pathlib.Path(config["site_dir"])
    path = site / "search/search_index.json"
    index = json.loads(path.read_text(encoding="utf-8"))
    index["docs"] = [entry for entry in index["docs"] if is_searchable(entry["location"])]
    add_first_headings(index["docs"])
    entries = {entry["location"]: entry for entry in index["docs"]}
    for page, keywords in config["extra"]["search_keywords"].items():
        entries[page.replace(".md", ".html")]["tags"] = keywords
    index["docs"] += api_entries(site / "api/kvilt.tag")
    path.write_text(json.dumps(index), encoding="utf-8")
