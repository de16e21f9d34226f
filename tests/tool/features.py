"""Runs the kvilt tool on a Database that has a change feed and compression.

features.py <the tool> <the program built from features.cpp>
"""

import os
import subprocess
import sys
import tempfile
from pathlib import Path


def run(*words, text=""):
    return subprocess.run(words, input=text, stdout=subprocess.PIPE, text=True, check=True).stdout


def need(holds, what):
    if not holds:
        sys.exit(f"features.py: {what}")


def main():
    tool, program = (Path(word).absolute() for word in sys.argv[1:])
    with tempfile.TemporaryDirectory() as place:
        os.chdir(place)
        is_compressed = run(program) != "none"
        run(tool, "import", "store", "-", text='{"key": "key5", "value": "imported"}\n')
        run(tool, "compact", "store")
        need(run(program, "store") == "position key5 ", "a subscriber missed the tool's write")
        table_bytes = sum(table.stat().st_size for table in Path("store").glob("table-*"))
        need((table_bytes < 250_000) == is_compressed, f"the compacted SSTables take {table_bytes} bytes")

        run(tool, "backup", "store", "backups")
        run(tool, "restore", "restored", "backups")
        need(Path("restored/HISTORY").exists(), "the restored store has lost its change feed")
        run(tool, "salvage", "store", "salvaged")
        run(tool, "copy", "store", "copied")
        for copy in ("restored", "salvaged", "copied"):
            need("imported" in run(tool, "get", copy, "-", "key5"), f"{copy} lacks the imported value")
            need("v" * 1000 in run(tool, "get", copy, "-", "key999"), f"{copy} lacks a compressed value")
        os.chdir("/")
    print("the tool keeps the change feed and the compression")


if __name__ == "__main__":
    main()
