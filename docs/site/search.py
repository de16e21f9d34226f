"""MkDocs hook that tunes the search index: it drops pages that would bury the guides, and adds the API reference."""

import json
import pathlib
import xml.etree.ElementTree as xml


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


def on_post_build(config):
    site = pathlib.Path(config["site_dir"])
    path = site / "search/search_index.json"
    index = json.loads(path.read_text(encoding="utf-8"))
    index["docs"] = [entry for entry in index["docs"] if is_searchable(entry["location"])]
    index["docs"] += api_entries(site / "api/kvilt.tag")
    path.write_text(json.dumps(index), encoding="utf-8")
