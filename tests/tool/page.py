"""Runs the commands shown in docs/reference/tool.md and compares their output with the page. The store is written by
the first example, or by the demo if a package index is given.

page.py <the tool> <the first example> <docs/reference/tool.md>
page.py <the tool> <the demo> <docs/reference/tool.md> <an index of packages>
"""

import fcntl
import os
import re
import subprocess
import sys
import tempfile
from pathlib import Path

HOME = "/data"  # where the page is


def need(holds, what):
    if not holds:
        sys.exit(f"page.py: {what}")


def run(command, place, tool):
    environment = os.environ | {"PATH": f"{Path(tool).parent}:{os.environ['PATH']}"}
    done = subprocess.run(command, shell=True, cwd=place, env=environment, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout.replace(place, HOME), done.stderr.replace(place, HOME)


def without_sizes(text):
    """How many bytes a store takes may change, and so does the time."""
    text = re.sub(r"\d{4}-\d\d-\d\d \d\d:\d\d:\d\d", "TIME", text)
    text = re.sub(r" *[\d,]+ rows/s", " N rows/s", text)
    return re.sub(r" *\d+( *bytes|(?= +\d+$)|$)", " N\\1", text, flags=re.MULTILINE)


def check_sessions(page, place, tool, store):
    count = 0
    for session in re.findall(r"```console\n(.*?)```", page, re.DOTALL):
        if (" index" in session) != (store == "index"):
            continue
        for step in re.split(r"^\$ ", session, flags=re.MULTILINE)[1:]:
            command, _, expected = step.partition("\n")
            code, out, err = run(command, place, tool)
            need((code, err) == (0, ""), f"`{command}` ends with {code}: {err}")
            exact = re.match("kvilt (ls|get|scan|set|erase) ", command)
            same = out == expected if exact else without_sizes(out) == without_sizes(expected)
            need(same, f"`{command}` prints\n{out}and not\n{expected}")
            count += 1
    return count


def check_refusals(page, place, tool):
    page += Path(__file__).with_name("errors.md").read_text()
    rows = re.findall(r"^\| `(kvilt .*?)`(, while .*?)? \| `(.*)` \|$", page, re.MULTILINE)
    for command, is_open, expected in rows:
        lock = os.open(f"{place}/bank", os.O_RDONLY)
        if is_open:  # as a program does it
            fcntl.flock(lock, fcntl.LOCK_EX)
            Path(f"{place}/bank/LOCK").write_text("4711\n")
        code, out, err = run(command, place, tool)
        os.close(lock)
        need(code in (1, 2) and out == "", f"`{command}` ends with {code} and prints {out}")
        need(err == expected + "\n", f"`{command}` says\n{err}and not\n{expected}")
    return len(rows)


def main():
    tool, program = os.path.abspath(sys.argv[1]), os.path.abspath(sys.argv[2])
    page, packages = Path(sys.argv[3]).read_text(), [os.path.abspath(path) for path in sys.argv[4:]]
    with tempfile.TemporaryDirectory() as place:
        place = os.path.realpath(place)
        subprocess.run([program, *packages], cwd=place, check=True, stdout=subprocess.DEVNULL)
        if packages:
            commands = check_sessions(page, place, tool, "index")
            need(commands >= 5, f"the page has only {commands} commands for the demo's store")
            print(f"{commands} commands show the demo's store as the page does")
            return
        commands, refusals = check_sessions(page, place, tool, "bank"), check_refusals(page, place, tool)
    need(commands >= 6 and refusals >= 9, f"the page has only {commands} commands and {refusals} refusals")
    print(f"{commands} commands and {refusals} refusals are as the page shows them")


if __name__ == "__main__":
    main()
