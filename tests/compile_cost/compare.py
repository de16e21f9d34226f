#!/usr/bin/env python3
"""Measures what programs with a store cost to compile, and compares it with the expected figures.

    compare.py COMPILER PROJECT_DIR EXPECTED            exits with 1 if a figure differs by over 4 %
    compare.py COMPILER PROJECT_DIR EXPECTED --update   replaces the expected figures

Compiles the programs in bench/compiled/ and the README program of 0.22. A figure is the peak memory of g++ with garbage
collection disabled, as a percentage of the same figure for a file of standard headers. It tracks compile time and,
unlike time, is the same in every run. To measure seconds, run bench/compile_time.

Each line also shows the drift from baseline_0.14.0.txt, which --update leaves alone.
"""
import os
import pathlib
import subprocess
import sys

sys.path.insert(0, str(pathlib.Path(__file__).parents[1]))
from figures import compare  # noqa: E402

UNIT = "standard_headers"
TOLERANCE = 0.04


def memory_kib(compiler, include, source):
    command = [compiler, "-std=c++23", "-O0", "--param=ggc-min-heapsize=100000000", "-I", include, "-c", source,
               "-o", os.devnull]
    status, usage = os.wait4(subprocess.Popen(command).pid, 0)[1:]
    if status != 0:
        sys.exit(f"{source} does not compile")
    return usage.ru_maxrss


def main():
    compiler, project, expected = sys.argv[1], pathlib.Path(sys.argv[2]), sys.argv[3]
    programs = {source.stem: source for source in sorted(project.glob("bench/compiled/*.cpp"))}
    programs["readme_program"] = project / "examples/basics/custom_store.cpp"
    used = {name: memory_kib(compiler, project / "include", source) for name, source in programs.items()}
    return compare({name: 100 * kib / used[UNIT] for name, kib in used.items()}, expected,
                   "% of the standard headers", TOLERANCE)


if __name__ == "__main__":
    sys.exit(main())
