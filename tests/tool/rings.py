"""Reads the golden rings with the kvilt tool, intact and after faults. tests/golden/write_rings.cpp wrote them.

rings.py <the tool> <tests/golden>
"""

import json
import os
import shutil
import sys
import tempfile
from pathlib import Path

from export import need, output, run

NUMBERED = [(f"key-{n}", f"value-{n}") for n in range(20)]


def rows(text):
    return [(row["key"], row["value"]) for row in map(json.loads, text.splitlines())]


def files(directory):
    return {path: path.is_file() and path.read_bytes() for path in Path(directory).rglob("*")}


def refused(tool, why, *words, text=b""):
    code, out, err = run(tool, *words, text=text)
    need(code == 1 and why in err and b'"checksum"' not in out, f"{words} ends with {code}: {err}")


def check_contents(tool, ring, more=()):
    before = files(ring)
    found = rows(output(tool, "scan", ring, "-"))
    need(found == sorted([*NUMBERED, ("twice", "second"), *more]), f"{ring} has {found}")
    need(rows(output(tool, "scan", ring, "names")) == [(1, "ann"), (2, "bob")], f"{ring} has other names")
    need(rows(output(tool, "get", ring, "names", "2")) == [(2, "bob")], f"{ring} lacks a name")
    refused(tool, "not found", "get", ring, "-", "erased")
    for command in "info", "ls", "stats":
        output(tool, command, ring)
    need((b"replicas differ" in output(tool, "verify", ring)) == (ring != "restored"), f"verify misjudges {ring}")
    refused(tool, "replicated store", "compact", ring)
    refused(tool, "one node of a ring", "export", f"{ring}/node-0")
    code, text, err = run(tool, "export", ring)
    if ("twice", "first") in more:
        need(code == 0 and "siblings" in err and b'{"sibling":"twice","value":"second"}' in text, "siblings are lost")
        refused(tool, "concurrent values", "import", "new", text=text.splitlines(True)[0])
        need(not os.path.exists("new"), "a refused import leaves a directory")
    else:
        output(tool, "import", "new", text=text)
        need(output(tool, "export", "new") == text, f"the import of {ring} differs")
        need(rows(output(tool, "scan", "new", "-")) == found, f"the import of {ring} has other keys")
        refused(tool, "@siblings", "import", "new", "-", text=output(tool, "get", "readme", "-", "twice"))
        refused(tool, "concurrent values", "import", "new", "names", text=b'{"key":1,"value":"x","@siblings":2}\n')
        shutil.rmtree("new")
    need(files(ring) == before, f"the tool has changed {ring}")


def check_crdts(tool):
    expected = [("cart", ["eggs", "jam"]), ("likes", -3), ("zero", 0)]
    found = rows(output(tool, "scan", "crdt", "-"))
    need(found == expected, f"the counters and sets are {found}")
    need(rows(output(tool, "get", "crdt_mixed", "-", "both")) == [("both", 1), ("both", ["tea"])], "a type is hidden")
    refused(tool, "concurrent values", "import", "plain", text=run(tool, "export", "crdt_mixed")[1])
    for command in "info", "ls", "stats":
        output(tool, command, "crdt")
    need(b"repairs them: 5" in output(tool, "verify", "crdt"), "verify misjudges counters and sets")
    text = output(tool, "export", "crdt")
    output(tool, "import", "plain", text=text)
    need(output(tool, "export", "plain") == text and b'"entries":3,' in text, "the import of counters and sets differs")


def damage(node):
    table = next(Path(node).glob("table-*"))
    data = bytearray(table.read_bytes())
    data[len(data) // 3] ^= 1
    table.write_bytes(data)


def check_faults(tool, ring, spares_one):
    expected = run(tool, "export", ring)[1]
    for fault in shutil.rmtree, damage:
        shutil.copytree(ring, "faulty")
        fault("faulty/node-0")
        refused(tool, "node 0", "verify", "faulty")
        if spares_one:
            code, text, err = run(tool, "export", "faulty")
            need((code, text) == (0, expected) and "node 0" in err, f"{ring} without a node: {err}")
            fault("faulty/node-2")
        refused(tool, "--allow-stale", "export", "faulty")
        need(run(tool, "export", "faulty", "--allow-stale")[:2] == (0, expected), f"--allow-stale fails on {ring}")
        shutil.rmtree("faulty")


def check_other_disks(tool):
    expected = output(tool, "export", "dynamodb")
    for number, disk in enumerate("abc"):
        os.rename(f"dynamodb/node-{number}", disk)
    refused(tool, "--node", "export", "dynamodb")
    refused(tool, "belongs to", "export", "dynamodb", "--node", "a", "--node", "b", "--node", "readme/node-2")
    nodes = ["--node", "c", "--node", "a", "--node", "b"]
    need(output(tool, "export", *nodes, "dynamodb") == expected, "--node gives another export")
    shutil.rmtree("dynamodb")
    need(output(tool, "export", "dynamodb", *nodes) == expected, "the ring's own directory is needed")


def check_mirrored(tool):
    """Node 2 has missed an overwrite and an erase. tests/golden/write_leader_rings.cpp wrote the ring."""
    orders = map(json.loads, output(tool, "scan", "mirrored", "orders").splitlines())
    totals = {row["number"]: row["total"] for row in orders}
    need(totals == {n: 7 if n == 4 else 100 - n for n in range(12) if n != 7}, f"mirrored has {totals}")
    for command in "info", "ls", "stats", "verify", "export":
        output(tool, command, "mirrored")


def main():
    tool, golden = map(os.path.abspath, sys.argv[1:3])
    with tempfile.TemporaryDirectory() as scratch:
        shutil.copytree(f"{golden}/v14/rings", scratch, dirs_exist_ok=True)
        os.chdir(scratch)
        output(tool, "restore", "restored", "backups")
        refused(tool, "backup", "export", "backups/000001")
        for ring in "cassandra", "dynamodb", "restored":
            check_contents(tool, ring)
        check_contents(tool, "readme", [("twice", "first")])
        check_contents(tool, "riak", [("twice", "first"), ("lasting", "long"), ("hinted", "only")])
        need(b'"@expires_at"' in output(tool, "get", "riak", "-", "lasting"), "a TTL is lost")
        refused(tool, "former leader", "export", "redis")
        for ring in "readme", "dynamodb", "cassandra":
            check_faults(tool, ring, ring != "cassandra")
        check_other_disks(tool)
        check_crdts(tool)
        shutil.copytree(f"{golden}/v19/rings/mirrored", "mirrored")
        check_mirrored(tool)


if __name__ == "__main__":
    main()
