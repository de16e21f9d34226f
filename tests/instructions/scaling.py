#!/usr/bin/env python3
"""Fails if the instructions of a function in detail::collections grow with the square of a phase's size.

    scaling.py PROGRAM

PROGRAM dumps callgrind's counts under names such as "start 20", with two sizes for each phase. Comparing each function
instead of the totals reveals a quadratic loop long before it dominates the run.
"""
import collections
import pathlib
import re
import subprocess
import sys
import tempfile


def instructions_by_function(dump):
    counts = collections.Counter()
    function, is_call = "", False
    for line in dump.splitlines():
        if line.startswith("fn="):
            function = line[3:] if re.match(r"fn=(\S+ )?kvilt::\w+::detail::collections::", line) else ""
        elif function and line[:1].isdigit() and not is_call:  # the line after calls= has the callee's cost
            counts[function] += int((line.split() + [0])[1])
        is_call = line.startswith("calls=")
    return counts


def measured(program):
    phases = collections.defaultdict(dict)
    with tempfile.TemporaryDirectory() as place:
        subprocess.run(["valgrind", "--quiet", "--tool=callgrind", "--compress-strings=no",
                        "--compress-pos=no", f"--callgrind-out-file={place}/out", program], check=True)
        for dump in pathlib.Path(place).glob("out.*"):
            text = dump.read_text()
            name, size = re.search(r"^desc: Trigger: Client Request: (.*) (\d+)$", text, re.MULTILINE).groups()
            phases[name][int(size)] = instructions_by_function(text)
    return phases


def main():
    phases = measured(sys.argv[1])
    wrong = not phases
    for name, counts in sorted(phases.items()):
        small, large = sorted(counts)
        wrong |= not counts[small]  # no function was recognized
        print(f"{name}: {sum(counts[small].values()) // small} instructions each for {small}, "
              f"and {sum(counts[large].values()) // large} for {large}")
        for function, count in counts[large].most_common():
            if count > 4 * large**2 and count > counts[small][function] * (large / small)**1.75:
                print(f"WRONG  {counts[small][function]} -> {count} in {function}")
                wrong = True
    return wrong


if __name__ == "__main__":
    sys.exit(main())
