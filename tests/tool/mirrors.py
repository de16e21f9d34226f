"""Restores the backups of a mirror with the kvilt tool, and reads them while the original still exists.

mirrors.py <the tool> <the program built from mirrors.cpp>
"""

import os
import sys
import tempfile

from export import need, output
from rings import refused, rows


def check_stage(tool, ring, stage):
    need(rows(output(tool, "scan", ring, "-")) == [("stage", stage)], f"{ring} does not have the rows of {stage}")
    need(b"no corruption" in output(tool, "verify", ring), f"verify misjudges {ring}")


def main():
    tool, program = map(os.path.abspath, sys.argv[1:3])
    with tempfile.TemporaryDirectory() as scratch:
        os.chdir(scratch)
        output(program)
        for stage in "created", "replaced", "joined":
            restored = f"restored-{stage}"
            output(tool, "restore", restored, stage)
            check_stage(tool, restored, stage)
            refused(tool, "belongs to", "scan", restored, "-", "--node", "c")
            output(program, restored)
            check_stage(tool, restored, stage)
        check_stage(tool, "mirror", "live")
        for disk in "cde":
            os.rename(disk, f"unmounted-{disk}")
        refused(tool, "none of the nodes", "scan", "mirror", "-", "--allow-stale")


if __name__ == "__main__":
    main()
