"""Exports and imports every golden store with the kvilt tool, and compares the result using the independent reader.

export.py <the tool> <tests/golden>
"""

import importlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
import time
from pathlib import Path


def need(holds, what):
    if not holds:
        sys.exit(f"export.py: {what}")


def run(tool, *words, text=b""):
    done = subprocess.run([tool, *words], input=text, capture_output=True, check=False)
    return done.returncode, done.stdout, done.stderr.decode()


def output(tool, *words, text=b""):
    code, out, err = run(tool, *words, text=text)
    need((code, err) == (0, ""), f"{words} ends with {code}: {err}")
    return out


def sealed(reader, objects):
    """Writes an export as docs/formats/export.md specifies it."""
    lines = [json.dumps(one, separators=(",", ":")).encode() for one in objects]
    checksum = 0
    for line in lines:
        checksum = reader.xxh3(line, checksum)
    entries = sum("key" in one for one in objects)
    return b"\n".join([*lines, f'{{"entries":{entries},"checksum":"{checksum}"}}\n'.encode()])


def check_golden(tool, reader, store):
    text, new = output(tool, "export", store), Path("new")
    output(tool, "import", new, text=text)
    need(output(tool, "export", new) == text, f"the copy of {store} has another export")
    expected = reader.read_store(store)
    if store.name == "expiring":  # its TTLs ran out years ago, which only the tool takes into account
        expected = {b"always": b"here"}
    need(reader.read_store(new) == expected, f"the copy of {store} has other contents")
    if store.parent.name == "v6":  # the other commands refuse its catalogue
        return shutil.rmtree(new)
    for command in ("ls", "stats"):
        need(output(tool, command, new) == output(tool, command, store), f"{command} differs for the copy of {store}")
    output(tool, "verify", new)
    shutil.rmtree(new)


def check_ttls(tool, reader):
    """The layout is one for which the tool cannot place keys, and only the second shard has TTLs."""
    formats = {"log": "log/1", "table": "none", "partition": "ring", "partition layout": "ring/64/nodes/2"}
    header = {"kvilt_export": 1, "formats": formats | {"conflict": "overwrite"}}
    live = {"key": "a\udcff", "value": "2", "expires_at": (int(time.time()) + 10**8) * 10**6 + 1}
    expired = {"key": "b", "value": "3", "expires_at": 10**15}
    objects = [header, {"shard": 0}, {"key": "z", "value": "1"}, {"shard": 1}, live]
    output(tool, "import", "ttls", text=sealed(reader, [*objects, expired]))
    need(output(tool, "export", "ttls") == sealed(reader, objects), "the TTLs or the shards have changed")
    return objects


def check_refusals(tool, reader, objects):
    def refused(text, part):
        os.mkdir("empty")
        for directory in ("absent", "empty"):
            code, out, err = run(tool, "import", directory, text=text)
            need((code, out) == (1, b"") and part in err, f"import should say {part}, but ends with {code}: {err}")
        need(not os.path.exists("absent"), f"a directory is left after: {part}")
        os.rmdir("empty")

    header, text = objects[0], sealed(reader, objects)
    refused(b"", "truncated at line 1")
    refused(text[: text.rindex(b'{"entries"')], "truncated at line 6")
    refused(text.replace(b'"value":"1"', b'"value":"4"'), "the checksum does not match")
    refused(b'{"key":"a","value":"1"}\n', "not from kvilt export")
    refused(sealed(reader, [header | {"kvilt_export": 2}]), "format version 2")
    refused(sealed(reader, [header | {"formats": header["formats"] | {"table": "lsm/9"}}]), "table=lsm/9")
    refused(sealed(reader, [*objects, {"key": "a", "value": ""}]), "out of order")
    refused(sealed(reader, [*objects, {"key": "k" * 70_000, "value": ""}]), "too large")
    code, _, err = run(tool, "import", "ttls", text=text)
    need(code == 1 and "is not empty" in err and output(tool, "export", "ttls") == text, f"over a store: {err}")
    with open("/dev/full", "wb") as full:
        done = subprocess.run([tool, "export", "ttls"], stdout=full, stderr=subprocess.DEVNULL, check=False)
    need(done.returncode == 1, "an export to a full disk succeeds")


def check_damaged_store(tool, store):
    table = store / "table-000002"
    data = bytearray(table.read_bytes())
    data[100] ^= 1
    table.write_bytes(data)
    code, text, _ = run(tool, "export", store)
    need(code == 1 and run(tool, "import", "absent", text=text)[0] == 1, "a damaged store has a complete export")


def main():
    tool, golden = (Path(word).absolute() for word in sys.argv[1:])
    sys.path.insert(0, str(golden))
    reader = importlib.import_module("reader")
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        shutil.copytree(golden, "golden")
        stores = [path.with_suffix("") for path in sorted(Path("golden").glob("*/*.txt"))]
        need(len(stores) >= 17, "the golden stores are not there")
        for store in stores:
            check_golden(tool, reader, store)
        check_refusals(tool, reader, check_ttls(tool, reader))
        check_damaged_store(tool, Path("golden/present/tree"))
        os.chdir("/")
    print(f"{len(stores)} stores are the same after an export and an import")


if __name__ == "__main__":
    main()
