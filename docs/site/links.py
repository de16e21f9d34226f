"""MkDocs hook that checks every link, anchor, image, script and style sheet in the finished site.

Links to other hosts are not followed, so the check works offline. Loading a resource from another host is an error.
"""

import html
import logging
import os
import pathlib
import re
import urllib.parse

log = logging.getLogger("mkdocs.kvilt")

REFERENCE = re.compile(r'<(\w+)\s(?:[^>]*?\s)?(?:href|src)="([^"]*)"')
NAME = re.compile(r'\s(?:id|name)="([^"]*)"')


def problem(page, tag, reference, anchors):
    url = urllib.parse.urlsplit(html.unescape(reference))
    if url.scheme or url.netloc:
        return None if tag == "a" or not url.netloc else "loads a resource from another host"
    target = os.path.normpath(page.parent / urllib.parse.unquote(url.path)) if url.path else str(page)
    if os.path.isdir(target):
        target = os.path.join(target, "index.html")
    if target not in anchors:
        return None if os.path.isfile(target) else "broken link"
    return "broken anchor" if url.fragment and urllib.parse.unquote(url.fragment) not in anchors[target] else None


def on_post_build(config):
    site = pathlib.Path(config["site_dir"])
    pages = {page: page.read_text(encoding="utf-8") for page in site.rglob("*.html")}
    anchors = {str(page): set(NAME.findall(text)) for page, text in pages.items()}
    del pages[site / "404.html"]  # its links are absolute, because a server returns it for any path
    for page, text in sorted(pages.items()):
        for tag, reference in sorted(set(REFERENCE.findall(text))):
            if found := problem(page, tag, reference, anchors):
                log.warning(f"{page.relative_to(site)}: {found}: {reference}")
