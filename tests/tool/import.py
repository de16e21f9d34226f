"""Imports rows into existing stores with the kvilt tool, and checks that rows and indexes agree.

import.py <the tool> <the first example> <the example jobs> <tests/golden>
"""

import importlib
import json
import os
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path


def need(holds, what):
    if not holds:
        sys.exit(f"import.py: {what}")


def run(*words, rows=()):
    text = "".join(json.dumps(row) + "\n" for row in rows)
    done = subprocess.run(words, input=text, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout, done.stderr


def check_table(tool):
    """A table with two indexes, one of them unique."""

    def scan():
        return [json.loads(line) for line in run(tool, "scan", "office", "jobs")[1].splitlines()]

    def check(rows, expected, part=""):
        code, out, err = run(tool, "import", "office", "jobs", rows=rows)
        need(code == (1 if part else 0) and part in err, f"import of {rows} ends with {code}: {out}{err}")
        code, _, err = run(tool, "verify", "office")
        need(code == 0, f"after the import of {rows}: {err}")
        need(scan() == expected, f"after the import of {rows} the table has other rows")

    jobs = scan()
    need(len(jobs) == 300, "the example leaves 300 jobs")
    check(jobs, jobs)
    jobs[3] |= {"request": "another", "state": 0, "due": -(2**63)}
    jobs.append({"id": 2**64 - 1, "request": "request 3", "state": 1, "due": 5, "attempts": 0})
    check([jobs[3], jobs[-1]], jobs)
    jobs[5] |= {"due": 77}
    duplicate = jobs[6] | {"request": "another"}
    check([jobs[5], duplicate], jobs, "input row 2: duplicate value in unique index {request:string,}")
    check([{"id": 1}], jobs, "input row 1: row must have a field named request")
    check([jobs[0] | {"state": 256}], jobs, "input row 1: row.state must be an enum of uint8_t, got 256")


def check_unreadable(tool):
    """A file that cannot be read is not taken for its end."""
    directory = os.open(".", os.O_RDONLY)
    done = subprocess.run([tool, "import", "office", "jobs"], stdin=directory, capture_output=True, check=False)
    os.close(directory)
    need(done.returncode == 1 and b"cannot read standard input" in done.stderr, f"import of a directory: {done}")


def check_map(tool, bank_program):
    """The program reads what the tool has written."""
    run(bank_program)
    code, _, err = run(tool, "import", "bank", "accounts", rows=[{"key": 3, "value": {"owner": "zoe", "cents": -5}}])
    need(code == 0, f"import into a map: {err}")
    code, out, err = run(bank_program)
    need((code, out) == (0, "ann 100\nbob 97\nzoe -5\n"), f"the program then prints {out}{err}")


def check_own_keys(tool, golden):
    """A program that shares no line with ours reads what the tool has written, with and without sorted files."""
    pairs = [{"key": "new", "value": "\udcff"}, {"key": "", "value": ""}]
    for name in ("bitcask", "tree", "expiring"):
        shutil.copytree(golden / "present" / name, name)
        code, _, err = run(tool, "import", name, "-", rows=pairs)
        need(code == 0, f"import into {name}: {err}")
        code, out, err = run(sys.executable, "-B", golden / "reader.py", name)
        need(code == 0 and "\nnew\t\\xff\n" in out and out.startswith("\t\n"), f"{name} then has {out}{err}")
    code, _, err = run(tool, "import", "tree", "-", rows=[{"key": "\udcffkvilt:m\1", "value": ""}])
    need(code == 1 and "reserved for maps and tables" in err, f"a key of a map is no own key, but: {err}")


def check_ttls(tool):
    """Uses the stores of check_own_keys()."""
    row = {"key": "lease", "value": "1", "@expires_at": "2096-10-02T07:06:40Z"}
    code, _, err = run(tool, "import", "expiring", "-", rows=[row])
    need(code == 0, f"import with a TTL: {err}")
    need(row in map(json.loads, run(tool, "scan", "expiring", "-")[1].splitlines()), "scan has lost the TTL")
    need("never held a TTL" in run(tool, "import", "tree", "-", rows=[row])[2], "a TTL may lock out the program")


def check_shards(tool, golden):
    """Each row goes to the shard where the program looks for it."""

    sys.path.insert(0, str(golden))
    reader = importlib.import_module("reader")

    def shards_with(store, part):
        shards = [reader.Shard(Path(store) / f"shard-{number}") for number in range(2)]
        while any([shard.cut(shards) for shard in shards]):
            pass
        return [number for number in range(2) if any(part in key for key in shards[number].pairs())]

    keys = [f"new_{n}_" for n in range(8)]
    shutil.copytree(golden / "present/shards", "shards")
    code, _, err = run(tool, "import", "shards", "-", rows=[{"key": key, "value": ""} for key in keys])
    need(code == 0, f"import into shards: {err}")
    for key in keys:
        expected = reader.mix(reader.xxh3(key.encode())) % 2  # docs/policies/partition.md
        need(shards_with("shards", key.encode()) == [expected], f"{key} is not in shard {expected}")

    shutil.copytree(golden / "present/tables", "tables")
    # The table's number ends with this byte. Index entries also contain the sensor, and may be in any shard.
    row_of_cellar = b"\xeccellar"
    before = shards_with("tables", row_of_cellar)
    need(len(before) == 1, "all rows of a sensor are in one shard")
    row = {"sensor": "cellar", "second": 5, "celsius": -3}
    code, _, err = run(tool, "import", "tables", "readings", rows=[row])
    need(code == 0, f"import into a table over shards: {err}")
    need(shards_with("tables", row_of_cellar) == before, "the new row is in another shard")
    code, out, err = run(tool, "get", "tables", "readings", '["cellar",5]')
    need(code == 0 and json.loads(out) == row, f"the row is then {out}{err}")


def check_compact(tool, golden):
    for name in ("bitcask", "erased", "expiring", "maps", "shards"):
        shutil.copytree(golden / "present" / name, f"compacted {name}")
        before = run(tool, "scan", f"compacted {name}", "-")
        code, out, err = run(tool, "compact", f"compacted {name}")
        need(code == 0 and "compacted the store" in out, f"compact {name} says {out}{err}")
        need(run(tool, "scan", f"compacted {name}", "-") == before, f"compact has changed {name}")
    shutil.copytree(golden / "present/tree", "refused")
    names = sorted(os.listdir("refused"))
    code, _, err = run(tool, "compact", "refused")
    need(code == 1 and "a non-default filter, so you must compact it from your program" in err, f"tree: {err}")
    need(sorted(os.listdir("refused")) == names, "a store that is not compacted was changed")


def main():
    tool, bank_program, jobs, golden = (Path(word).absolute() for word in sys.argv[1:])
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        run(jobs)
        check_table(tool)
        check_unreadable(tool)
        check_map(tool, bank_program)
        check_own_keys(tool, golden)
        check_ttls(tool)
        check_shards(tool, golden)
        check_compact(tool, golden)
        os.chdir("/")
    print("what the tool writes is what programs and the tool read")


if __name__ == "__main__":
    main()
