#!/usr/bin/env python3
"""Runs the tests of an instrumented build, and prints the line coverage of the library by folder.

    report.py PROJECT_DIR BUILD_DIR

Writes the lines that never ran to BUILD_DIR/uncovered.txt. A line of a template counts as covered if any instantiation
runs it. A template that no test instantiates has no lines at all, so it does not lower the percentage.
"""
import collections
import os
import pathlib
import shutil
import subprocess
import sys

LABELS = "unit|quick|stress|compositions|simulation|remote|fuzz|example|demo"


def run_tests(build):
    """Returns the merged profile, and whether all tests passed."""
    raw = build / "profiles"
    shutil.rmtree(raw, ignore_errors=True)
    environment = {"KVILT_CRASH_EVERY": "12", **os.environ, "LLVM_PROFILE_FILE": str(raw / "%m.profraw")}
    tests = subprocess.run(["ctest", "-j", "3", "-L", LABELS, "--output-on-failure"], cwd=build, env=environment)
    profile = build / "coverage.profdata"
    # Tests that kill a process can leave a truncated profile.
    subprocess.run(["llvm-profdata-19", "merge", "--sparse", "--failure-mode=all", "-o", profile, *raw.iterdir()],
                   check=True)
    return profile, tests.returncode == 0


def executables(build):
    for folder in ("tests", "examples", "examples/tool"):
        for path in (build / folder).glob("*"):
            if path.is_file() and not path.is_symlink() and os.access(path, os.X_OK):
                yield path


def covered_lines(library, build, profile):
    """Maps each header to {line number: whether it ran}."""
    headers = collections.defaultdict(dict)
    for executable in executables(build):
        export = subprocess.run(["llvm-cov-19", "export", "--format=lcov", "--skip-functions", "--skip-branches",
                                 "--instr-profile", profile, executable], capture_output=True, text=True, check=True)
        lines = {}
        for row in export.stdout.splitlines():
            if row.startswith("SF:"):
                path = pathlib.Path(row[3:])
                lines = headers[path.relative_to(library)] if path.is_relative_to(library) else {}
            elif row.startswith("DA:"):
                number, count = map(int, row[3:].split(",")[:2])
                lines[number] = lines.get(number, False) or count > 0
    return headers


def main():
    project, build = (pathlib.Path(argument).resolve() for argument in sys.argv[1:])
    profile, passed = run_tests(build)
    headers = covered_lines(project / "include/kvilt", build, profile)
    total, covered = collections.Counter(), collections.Counter()
    with open(build / "uncovered.txt", "w") as uncovered:
        for path, lines in sorted(headers.items()):
            folders = [part for part in path.parent.parts if part != "detail"]
            for folder in (folders[0] if folders else "(top level)", "(all)"):
                total[folder] += len(lines)
                covered[folder] += sum(lines.values())
            uncovered.writelines(f"include/kvilt/{path}:{number}\n" for number in sorted(lines) if not lines[number])
    print("| folder | lines | covered |\n| --- | --- | --- |")
    for folder in sorted(+total):
        print(f"| {folder} | {total[folder]:,} | {100 * covered[folder] / total[folder]:.1f} % |")
    return 0 if passed else 1


if __name__ == "__main__":
    sys.exit(main())
