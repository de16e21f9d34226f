"""Runs each command of the kvilt tool once, on any platform. tests/tool/ has the thorough tests, which need Linux.

tool.py <tests/golden> <the command that runs the tool>...
"""

import json
import subprocess
import sys
import tempfile
from pathlib import Path

golden = Path(sys.argv[1]).resolve()


def tool(*words, given=b"", status=0):
    done = subprocess.run([*sys.argv[2:], *map(str, words)], input=given, capture_output=True, check=False)
    if done.returncode != status:
        sys.exit(f"tool.py: {words} ends with {done.returncode}: {done.stderr.decode()}")
    return done.stdout


def need(holds, what):
    if not holds:
        sys.exit(f"tool.py: {what}")


for current in sorted(golden.glob("*/*/CURRENT")):
    tool("verify", current.parent, status=1 if current.parts[-3] == "v6" else 0)  # the catalogue of 0.6 is refused

with tempfile.TemporaryDirectory() as place:
    store = Path(place, "größe 中文")
    exported = tool("export", golden / "present" / "tables")
    need(b"\r" not in exported, "the export has Windows line endings")
    tool("import", store, given=exported)
    tool("import", store, "-", given=json.dumps({"key": "/clé", "value": "a\r\n\x1ab"}).encode() + b"\n")
    need(json.loads(tool("get", store, "-", "/clé")) == {"key": "/clé", "value": "a\r\n\x1ab"}, "get misses the row")
    for command in ("compact", "info", "ls", "stats"):
        tool(command, store)
    wanted = tool("export", store)

    tool("backup", store, Path(place, "backups"))
    tool("backup", store, Path(place, "backups"), "--keep", 1)
    tool("backups", Path(place, "backups"), "--verify")
    tool("restore", Path(place, "restored"), Path(place, "backups"))
    tool("copy", store, Path(place, "copied"))
    tool("salvage", store, Path(place, "salvaged"))
    need(tool("get", Path(place, "copied"), "-", "/clé") == tool("get", store, "-", "/clé"), "the copied store differs")
    for name in ("restored", "salvaged"):
        need(tool("export", Path(place, name)) == wanted, f"the {name} store differs")
    tool("bench", place, "--rows", 1000)
