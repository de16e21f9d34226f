"""Runs the kvilt tool on tables with multi-valued indexes, computed indexes and an id sequence.

indexes.py <the tool> <the program built from indexes.cpp>
"""

import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path


def expect(words, part, code=0, rows=()):
    text = "".join(json.dumps(row) + "\n" for row in rows)
    done = subprocess.run(words, input=text, capture_output=True, text=True, check=False)
    if done.returncode != code or part not in done.stdout + done.stderr:
        sys.exit(f"indexes.py: expected {part!r}, got {done}")


def check_expiring_rows(tool):
    """Rows expire throughout these runs of verify, on any machine that imports them in less than two seconds."""
    start = time.time_ns() // 1000
    rows = [{"id": 100 + n, "title": "", "tags": ["a"], "aliases": [100 + n], "@expires_at": start + 2000 * n}
            for n in range(1000)]
    expect([tool, "import", "forum", "posts"], "imported 1000 rows", rows=rows)
    for _ in range(3):
        expect([tool, "verify", "forum"], "no corruption")


def check_erase_without_output(tool):
    if not os.path.exists("/dev/full"):
        return
    with open("/dev/full", "wb") as full:
        subprocess.run([tool, "erase", "forum", "posts", "1"], stdout=full, stderr=full, check=False)
    expect([tool, "get", "forum", "posts", "1"], '"title":"one"')


def main():
    tool, program = (Path(word).absolute() for word in sys.argv[1:])
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        expect([program], "3\n")
        expect([tool, "ls", "forum"], "{title:string,tags[]:string,}")
        expect([tool, "verify", "forum"], "no corruption")

        changed = {"id": 1, "title": "one", "tags": ["c", "b", "c"], "aliases": [11, 12]}
        added = {"id": 70, "title": "new", "tags": [], "aliases": [10, 10]}
        expect([tool, "import", "forum", "posts"], "imported 2 rows", rows=[changed, added])
        expect([tool, "import", "forum", "posts"], "unique index {aliases[]:i32,}", 1, [added | {"aliases": [9, 12]}])
        expect([tool, "import", "forum", "posts"], "id is 0", 1, [added | {"id": 0, "aliases": []}])
        expect([tool, "import", "forum", "drafts"], "computed index", 1, [added])
        expect([tool, "verify", "forum"], "no corruption")
        expect([program], "71\n")

        os.rename("forum", "damaged")
        expect([tool, "salvage", "damaged", "forum"], "")
        expect([program], "72\n")

        expect([tool, "scan", "forum", "posts"], '"@expires_at":')
        expired = {"id": 90, "title": "old", "tags": ["a"], "aliases": [90], "@expires_at": 10**15}
        expect([tool, "import", "forum", "posts"], "imported 1 row", rows=[expired])
        expect([tool, "verify", "forum"], "no corruption")
        expect([program], "91\n")
        check_erase_without_output(tool)
        check_expiring_rows(tool)
        os.chdir("/")
    print("the tool and the library agree on all index entries")


if __name__ == "__main__":
    main()
