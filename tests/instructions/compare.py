#!/usr/bin/env python3
"""Counts the instructions of fixed work with callgrind and compares them with the expected figures.

    compare.py PROGRAM EXPECTED            exits with 1 if a figure differs by more than the tolerance
    compare.py PROGRAM EXPECTED --update   replaces the expected figures

The figures depend on the compiler, its flags and the standard library, but not on the machine. CMakeLists.txt fixes the
flags. Each line also shows the drift from baseline_0.14.0.txt, which --update leaves alone.
"""
import pathlib
import re
import subprocess
import sys
import tempfile

sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))
from figures import compare  # noqa: E402

RECORDS = 20_000  # as in main.cpp
TOLERANCE = 0.02
DATABASE_OVERHEAD_MAX = 0.10


def measured(program):
    figures = {}
    with tempfile.TemporaryDirectory() as place:
        out = f"{place}/callgrind.out"
        subprocess.run(["valgrind", "--quiet", "--tool=callgrind", f"--callgrind-out-file={out}", program, place],
                       check=True)
        for dump in pathlib.Path(place).glob("callgrind.out.*"):
            text = dump.read_text()
            name = re.search(r"^desc: Trigger: Client Request: (.*)$", text, re.MULTILINE)
            total = re.search(r"^(?:totals|summary): (\d+)", text, re.MULTILINE)
            if name and total:
                figures[name.group(1)] = int(total.group(1)) / RECORDS
    return figures


def check_overhead(figures):
    """Returns 1 if a call through a Database costs too much more than the same call on its store, else 0."""
    wrong = 0
    for name in sorted(name for name in figures if name.startswith("database ")):
        overhead = figures[name] / figures[name.replace("database ", "direct ", 1)] - 1
        exceeds = overhead > DATABASE_OVERHEAD_MAX
        wrong |= exceeds
        print(f"{'WRONG' if exceeds else 'ok':5}  {name:26} {overhead:+8.2%} over the direct call")
    return wrong


if __name__ == "__main__":
    counted = measured(sys.argv[1])
    sys.exit(compare(counted, sys.argv[2], "instructions each", TOLERANCE) | check_overhead(counted))
