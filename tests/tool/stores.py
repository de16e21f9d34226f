"""Reads the golden stores with the kvilt tool and compares the output with their known contents. Nothing in their
directories may change, not even a timestamp.

stores.py <the tool> <tests/golden>
"""

import fcntl
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path

ROWS = b"\xffkvilt:m"


def need(holds, what):
    if not holds:
        sys.exit(f"stores.py: {what}")


def run(tool, *words):
    done = subprocess.run([tool, *words], capture_output=True, check=False)
    return done.returncode, done.stdout.decode(), done.stderr.decode()


def check_scan_takes_no_lock(tool, tree, copy):
    """A program can start while the output of a scan waits in a pager."""
    shutil.copytree(tree, copy)
    row = json.dumps({"key": "long", "value": "v" * 200_000})
    subprocess.run([tool, "import", copy, "-"], input=row.encode(), capture_output=True, check=True)
    with subprocess.Popen([tool, "scan", copy, "-"], stdout=subprocess.PIPE) as scan:
        scan.stdout.read(1)
        written = subprocess.run([tool, "import", copy, "-"], input=b"", capture_output=True, check=False)
        scan.stdout.read()
    need(written.returncode == 0 and scan.returncode == 0, f"a scan keeps a writer out: {written.stderr}")


def lines(tool, *words):
    code, out, err = run(tool, *words)
    need((code, err) == (0, ""), f"{words} ends with {code}: {err}")
    return [json.loads(line) for line in out.splitlines()]


def files(directory):
    all_paths = [directory, *directory.rglob("*")]
    return {path: (path.stat().st_mtime_ns, path.read_bytes() if path.is_file() else b"") for path in all_paths}


def text_of(text):
    data = text.encode("utf-8", "surrogateescape")
    return "".join(chr(b) if 0x20 < b < 0x7F and b != 0x5C else f"\\x{b:02x}" for b in data)


def check_store(tool, store, expected):
    before = files(store)
    pairs = [f"{text_of(pair['key'])}\t{text_of(pair['value'])}" for pair in lines(tool, "scan", store, "-")]
    own = [line for line in expected.read_text().splitlines() if not line.startswith(text_of("\udcffkvilt:m"))]
    need(pairs == own or store.name == "expiring", f"{store} has other pairs")
    need(set(pairs) <= set(own), f"{store} has pairs that it must not have")
    for command in ("info", "ls", "verify", "stats"):
        code, out, err = run(tool, command, store)
        need(code == 0 and out + err != "" or command == "ls", f"{command} {store} ends with {code}: {err}")
    copy, backups = store.with_name("copy of " + store.name), store.with_name("backups of " + store.name)
    for words in (("backup", store, backups), ("restore", copy, backups)):
        code, out, err = run(tool, *words)
        need((code, err) == (0, ""), f"{words} ends with {code}: {err}")
    need(lines(tool, "scan", copy, "-") == lines(tool, "scan", store, "-"), f"the copy of {store} differs")
    shutil.rmtree(copy)
    shutil.rmtree(backups)
    need(files(store) == before, f"the tool has changed {store}")
    return len(pairs)


def check_rows(tool, stores):
    maps, tables = stores / "present/maps", stores / "present/tables"
    accounts = lines(tool, "scan", maps, "accounts")
    need(len(accounts) == 6, "there are six accounts")
    first = {"key": ["even", -2], "value": {"owner": "owner 001", "cents": -2000, "marks": [1, 2, 1]}}
    need(accounts[0] == first, f"the first account is {accounts[0]}")
    need(lines(tool, "get", maps, "accounts", '["even",-2]') == [first], "an account is found by its key")
    need(lines(tool, "get", maps, "owners", "bob") == [{"key": "bob", "value": "bob001"}], "a text is a key as it is")
    ann = {"name": "ann", "children": [], "cents": 100}
    need(lines(tool, "get", maps, "people", "1")[0]["value"] == ann, "older rows are shown in the current schema")
    readings = lines(tool, "scan", tables, "readings")
    keys = [(row["sensor"], row["second"]) for row in readings]
    need(len(keys) == 12 and keys == sorted(keys), "rows of all shards are in one order")
    row = {"sensor": "cellar", "second": -60, "celsius": 21}
    need(lines(tool, "get", tables, "readings", '["cellar",-60]') == [row], "a row is found by its key")
    need(lines(tool, "scan", tables, "readings", "--limit", "3") == readings[:3], "--limit ends a scan")


def check_salvage(tool, store):
    """An intact store is salvaged without a loss, whichever version wrote it."""
    before, saved = files(store), store.with_name("salvaged")
    code, out, err = run(tool, "salvage", store, saved)
    need(code == 0 and files(store) == before, f"salvage of {store} says {err}")
    need(lines(tool, "scan", saved, "-") == lines(tool, "scan", store, "-"), f"salvage of {store} says {out}")
    need(run(tool, "stats", saved) == run(tool, "stats", store), f"salvage of {store} has changed its collections")
    shutil.rmtree(saved)


def check_obsolete(tool, store):
    """The catalogue of 0.6 is refused with the way to convert it."""
    before = files(store)
    for words in (("info", store), ("ls", store), ("salvage", store, store.with_suffix(".salvaged"))):
        code, _, err = run(tool, *words)
        need(code == 1 and "with kvilt 0.22" in err, f"{words} ends with {code}: {err}")
    need(files(store) == before, f"the tool has changed {store}")


def check_refusals(tool, stores):
    """What needs another state of the directory than the page can show."""

    def refused(store, *parts):
        code, out, err = run(tool, "scan", store, "-")
        need((code, out) == (1, "") and all(part in err for part in parts), f"{store} should say {parts}, says {err}")

    tree, shards = stores / "present/tree", stores / "present/shards"
    refused(shards / "shard-0", "is one shard of a store")
    before = files(tree), lines(tool, "scan", tree, "-")
    lock = os.open(tree, os.O_RDONLY)
    fcntl.flock(lock, fcntl.LOCK_EX)
    code, out, err = run(tool, "scan", tree, "-")
    need(code == 0 and [json.loads(line) for line in out.splitlines()] == before[1], f"beside a program: {err}")
    need(err == "", err)
    code, out, err = run(tool, "import", tree, "-")
    need((code, out) == (1, "") and "LOCK is held by another process: close the store in that process" in err, err)
    os.close(lock)
    need(files(tree) == before[0], "the tool has changed a store that a program has open")
    check_scan_takes_no_lock(tool, tree, stores / "long")
    table = tree / "table-000002"
    data = bytearray(table.read_bytes())
    data[100] ^= 1
    table.write_bytes(data)
    refused(tree, "table-000002", "kvilt salvage")
    for manifest in tree.glob("manifest-*"):
        manifest.rename(stores / manifest.name)
    code, out, err = run(tool, "salvage", tree, stores / "saved")
    need(code == 0 and "table-000002 at offset 0: unreadable blocks" in out and "no manifest" in out, out + err)
    need(run(tool, "verify", stores / "saved")[0] == 0, "the salvaged store has no damage")
    for manifest in stores.glob("manifest-*"):
        manifest.rename(tree / manifest.name)
    code, _, err = run(tool, "backup", tree, stores / "backups")
    need(code == 1 and not (stores / "backups").exists(), f"a damaged store gets no backup, but: {err}")
    code, _, err = run(tool, "backup", stores / "present/maps", stores / "present/maps/copy")
    need(code == 1 and "is inside the store's own directory" in err, f"a copy in the store says {err}")
    code, _, err = run(tool, "backup", stores / "present/maps", stores / "present/tree/../maps/copy")
    need(code == 1 and "is inside the store's own directory" in err, f"a copy in the store by another path says {err}")
    code, _, err = run(tool, "backup", stores / "present/maps", "")
    need(code == 2 and "BACKUPS: must not be empty" in err, f"an empty path says {err}")
    code, _, err = run(tool, "bench", stores, "--value-bytes", "-4")
    need(code == 2 and "--value-bytes: expected an integer from 0 to" in err, f"a negative size says {err}")
    shutil.rmtree(shards / "shard-1")
    refused(shards, "shard-1 does not exist")


def main():
    tool, golden = sys.argv[1], Path(sys.argv[2])
    with tempfile.TemporaryDirectory() as place:
        stores = Path(place) / "golden"
        shutil.copytree(golden, stores)
        expected = sorted(stores.glob("*/*.txt"))
        need(len(expected) >= 11, "the golden stores are not there")
        for path in stores.glob("v6/*.txt"):
            check_obsolete(tool, path.with_suffix(""))
            expected.remove(path)
        pairs = sum(check_store(tool, path.with_suffix(""), path) for path in expected)
        for path in expected:
            check_salvage(tool, path.with_suffix(""))
        check_rows(tool, stores)
        check_refusals(tool, stores)
    print(f"{len(expected)} stores with {pairs} pairs are shown as they are, and are as they were")


if __name__ == "__main__":
    main()
