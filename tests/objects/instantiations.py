"""Counts the types of engines and rings that each test executable compiles, and compares them with their limits.

instantiations.py NM LIMITS EXECUTABLE=OBJECT[,OBJECT...]...
"""
import re
import subprocess
import sys

# The mangled names of a function that each engine has, and of one that each ring has.
MARKERS = [re.compile(r" _ZN5kvilt\d+v\d+_\d+6detail" + name, re.MULTILINE)
           for name in (r"6engine6EngineI(\S+)EC2E", r"4ring7ClusterI(\S+)EC2E")]


def count(nm, objects):
    symbols = subprocess.run([nm, "--defined-only", "--no-sort", *objects], check=True, capture_output=True,
                             text=True).stdout
    return [len(set(marker.findall(symbols))) for marker in MARKERS]


def main(nm, limits_path, *executables):
    with open(limits_path) as file:
        rows = [line.split() for line in file if not line.startswith("#")]
    limits = {name: [int(engines), int(rings)] for name, engines, rings in rows}
    problems = []
    print(f"{'':28}engines  rings")
    for name, objects in (executable.split("=", 1) for executable in executables):
        if name.startswith("long_"):
            continue
        counts = count(nm, objects.split(","))
        print(f"{name:28}{counts[0]:7}{counts[1]:7}")
        if name not in limits:
            problems.append(f"add {name} to {limits_path}")
        elif any(found > limit for found, limit in zip(counts, limits[name])):
            problems.append(f"{name} compiles more stores than {limits_path} allows: test on a Database, or reuse a "
                            "type from tests/stores.hpp or tests/unit/ring/ring.hpp")
        elif any(found == 0 < limit for found, limit in zip(counts, limits[name])):
            problems.append(f"{name} seems to have lost its stores: update MARKERS, or its limits")
    return "\n".join(problems) or 0


sys.exit(main(*sys.argv[1:]))
