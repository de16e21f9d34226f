"""The public surface of the library: the headers that programs may include, and the names that are stable.

surface.py DOXYGEN           checks the limits, and that docs/reference/stable_names.txt is current
surface.py DOXYGEN --update  rewrites that file
"""

import difflib
import functools
import os
import pathlib
import re
import subprocess
import sys
import tempfile
import xml.etree.ElementTree as xml

ROOT = pathlib.Path(__file__).resolve().parents[2]
INCLUDE = ROOT / "include/kvilt"
NAMES = ROOT / "docs/reference/stable_names.txt"

TYPES_MAX, HEADERS_MAX, CAPABILITIES_MAX = 150, 90, 20
TYPE_KINDS = {"class", "struct", "enum", "typedef", "concept"}
UNSTABLE = {"ext", "testing", "detail"}
# Of the classes in these namespaces, only the names and the options are stable.
POLICY_NAMESPACES = {"memtable", "log", "table", "partition", "replication", "conflict", "compaction", "filter",
                     "compression", "reads", "clocks", "threads", "unsafe"}


@functools.cache
def listed_headers(heading):
    """Returns the headers in the table under a heading of stability.md, in order."""
    page = (ROOT / "docs/reference/stability.md").read_text(encoding="utf-8")
    section = page.partition(f"### {heading}\n")[2].partition("\n#")[0]
    headers = []
    for pattern in re.findall(r"`([\w/*]+\.hpp)`", "".join(re.findall(r"^\|.*", section, re.MULTILINE))):
        found = sorted(path.relative_to(INCLUDE).as_posix() for path in INCLUDE.glob(pattern))
        if not found:
            sys.exit(f"docs/reference/stability.md lists {pattern}, which does not exist")
        headers += found
    return headers


@functools.cache
def reached_by(header):
    """Returns `header` and every header that it includes, directly or not."""
    text = (INCLUDE / header).read_text(encoding="utf-8")
    return {header}.union(*map(reached_by, re.findall(r"^#include <kvilt/(.*\.hpp)>", text, re.MULTILINE)))


def header_to_include(defining, is_stable=True):
    """Returns the listed header that provides what the header `defining` defines, or None."""
    if defining == "database/handle.hpp":  # lacks the definition of Database::open()
        return "database.hpp"
    listed = ([] if is_stable else listed_headers("Extension headers")) + listed_headers("Stable headers")
    if defining in listed:
        return defining
    listed = sorted(listed, key=lambda header: (header == "kvilt.hpp", header.startswith("testing/")))
    return next((header for header in listed if defining in reached_by(header)), None)


def is_stable(name):
    return not UNSTABLE.intersection(name.split("::"))


def run_doxygen(doxygen, output, settings=""):
    """Runs Doxygen, which also writes XML to `output`/xml. Returns its warnings."""
    version = re.findall(r"define KVILT_VERSION_\w+ (\d+)", (INCLUDE / "version.hpp").read_text(encoding="utf-8"))
    settings = (ROOT / "docs/site/Doxyfile").read_text(encoding="utf-8") + settings
    environment = {**os.environ, "KVILT_API_DIR": str(output), "KVILT_VERSION": ".".join(version)}
    return subprocess.run([doxygen, "-"], input=settings, cwd=ROOT, check=True, stderr=subprocess.PIPE, text=True,
                          env=environment).stderr.replace(f"{ROOT}/", "").splitlines()


def entities(directory):
    """Yields (qualified name, kind, defining header, Doxygen id) for everything public in Doxygen's XML."""
    def entity(name, node):
        return name, node.get("kind"), node.find("location").get("file").partition("kvilt/")[2], node.get("id")

    for path in sorted(directory.glob("*.xml")):
        for compound in xml.parse(path).iter("compounddef"):
            kind = compound.get("kind")
            scope = re.sub(r"<.*>", "", compound.findtext("compoundname")) + "::" if kind != "file" else ""
            if kind in TYPE_KINDS and compound.get("prot", "public") == "public":
                yield entity(scope[:-2], compound)
            elif kind not in ("namespace", "file"):
                continue
            for member in compound.iter("memberdef"):
                name = scope + re.sub(r"(?<=\w)< .*", "", member.findtext("name"))
                if member.get("prot") != "public" or (kind == "file") != (member.get("kind") == "define"):
                    continue
                yield entity(name, member)
                for value in member.iter("enumvalue"):
                    yield f"{name}::{value.findtext('name')}", "enumerator", entity(name, member)[2], value.get("id")


def using_declarations():
    """Yields the names that a header brings into namespace kvilt, which Doxygen omits."""
    for header in reached_by("kvilt.hpp"):
        text = "" if header.startswith("detail/") else (INCLUDE / header).read_text(encoding="utf-8")
        for name in re.findall(r"^using \w+::(\w+);", text, re.MULTILINE):
            yield f"kvilt::{name}", "function", header


def stable_entities(found):
    yield from using_declarations()
    for name, kind, header, _ in found:
        parts = name.split("::")
        if not is_stable(name) or header.startswith("testing/") or parts[-1].startswith("~"):
            continue
        if len(parts) > 3 and parts[1] in POLICY_NAMESPACES and kind != "enumerator":
            if not any(part.endswith("Options") for part in parts[2:]):
                continue
        yield name, kind, header


def problems_of(stable):
    types = {name for name, kind, _ in stable if kind in TYPE_KINDS and name.count("::") == 1}
    capabilities = {name for name, _, _ in stable if name.startswith("kvilt::Capability::")}
    for what, items, most in (("types directly in kvilt::", types, TYPES_MAX),
                              ("stable headers", listed_headers("Stable headers"), HEADERS_MAX),
                              ("public capabilities", capabilities, CAPABILITIES_MAX)):
        print(f"{len(items)} {what}")
        if not 0 < len(items) <= most:
            yield f"there must be at most {most} {what}"
    for header in sorted({header for _, _, header in stable}):
        if header_to_include(header) is None:
            yield f"{header} defines stable names, but no header in docs/reference/stability.md includes it"
    allowed = listed_headers("Stable headers") + listed_headers("Extension headers")
    for path in sorted([ROOT / "README.md", *(ROOT / "docs").rglob("*.md"), *(ROOT / "examples").rglob("*.?pp")]):
        name = path.relative_to(ROOT).as_posix()
        if not name.startswith(("examples/tool/", "docs/decisions/", "docs/design/", "docs/CONTRIBUTING.md")):
            for header in re.findall(r"<kvilt/([\w/]+\.hpp)>", path.read_text(encoding="utf-8")):
                if header not in allowed:
                    yield f"{name} includes {header}, which docs/reference/stability.md does not list"


def main(doxygen, *flags):
    with tempfile.TemporaryDirectory() as output:
        run_doxygen(doxygen, output, "GENERATE_HTML = NO\n")
        stable = list(stable_entities(entities(pathlib.Path(output, "xml"))))
    names = sorted({name + "\n" for name, _, _ in stable})
    if "--update" in flags:
        NAMES.write_text("".join(names), encoding="utf-8")
    problems = list(problems_of(stable))
    changes = "".join(difflib.unified_diff(NAMES.read_text(encoding="utf-8").splitlines(True), names, n=0))
    if changes:
        problems.append(f"The stable names have changed:\n{changes}If that is intended, describe it in the changelog "
                        "and run: python3 docs/site/surface.py doxygen --update")
    sys.exit("\n".join(problems) or None)


if __name__ == "__main__":
    main(*sys.argv[1:])
