"""Shows that the ring's stories and unit tests find bugs. The target `planted_bugs` runs it.

    planted_bugs.py COMPILER SOURCE_OBJECT_OR_LIBRARY...

It plants all bugs in a copy of the headers, each behind a switch, and compiles the tests and the control plane once
from that copy. The linker prefers those definitions, because they come first.
"""
import os
import pathlib
import re
import subprocess
import sys
import tempfile

INCLUDE = pathlib.Path(__file__).resolve().parents[4] / "include"

# The bug, its file, a text that occurs there once, and its replacement. @ is that text, and BUG the switch.
CONTROL_BUGS = [
    ("A rebuild tolerates the loss of a whole write quorum", "restore/restore_plan.ipp",
     "missing < facts_.promised_copies", "@ + BUG"),
    ("A node that was down still counts as having every promised write", "control/replica_state.hpp",
     "void on_missed_before_open() noexcept {", "@ if (BUG) return writes_.open_gaps({Writes::reachable});"),
    ("Anti-entropy among a minority proves that it is current", "repair/anti_entropy_round.hpp",
     "absent < ring_.promised_copies()", "@ + BUG"),
    ("health() omits stale replicas", "maintenance/health.hpp",
     "void add_stale(NodeId node) {", "@ if (BUG) return;"),
    ("health() calls every rebuild safe", "maintenance/health.hpp",
     "!plan && plan.error() == Errc::corruption", "!BUG && @"),
    ("An old copy of a disk passes as current", "open/ring_identity.hpp",
     "Result<void> check_current(NodeId node) const {", "@ if (BUG) return {};"),
]
RECOVERY_BUGS = [
    ("Marks outlast the overflow of the change log", "node/change_log.hpp",
     "(const PeerMark&) { return true", "@ && !BUG"),
    ("A restart forgets that overflow", "node/change_log.hpp", "mark.position >= unlogged", "BUG || @"),
    ("Truncation erases the entries that an absent node needs", "node/change_log.hpp",
     "marks_.empty() ? metadata_.writes()", "BUG || @"),
    ("Entries cancel out although their cells differ", "repair/change_comparison.hpp",
     "other->second == change", "(BUG || @)"),
    ("Half a purge is not undone", "repair/change_comparison.hpp", "change.was_purged", "!BUG && @"),
    ("Marks match whatever their tokens", "repair/change_comparison.hpp", "theirs.token == ours.token", "(BUG || @)"),
    ("The check for room refuses erases like puts", "operations/room_check.hpp", "need.grows ?", "BUG || @"),
    ("A quorum does not finish an admitted write in the reserves", "quorum/write_operation.hpp",
     "full_.empty() ||", "BUG || @"),
]
# By the doctest filter for the tests that must find them. Unit tests cover what random stories rarely reach.
BUGS_BY_TESTS = {
    "--source-file=*model_check*": CONTROL_BUGS,
    "--source-file=*outages*": RECOVERY_BUGS,
    "--test-case=a full follower that lags a little*": [
        ("Nor do followers", "leader/follower_catch_up.hpp", "= follower.uses_reserve", "@ && !BUG")],
    "--test-case=*does not rely on its marks": [
        ("A node keeps its marks when it receives shards", "node/node_members.hpp",
         "KVILT_TRY(replica_store_.change_log().clear());", "if (!BUG) @")],
    "--test-case=a write that is too large for two disks*": [
        ("Writes skip the check for room", "operations/room_check.hpp", "if (!plan_) return",
         "if (BUG || !plan_) return")],
    "--source-file=*interrupted_rebuild*": [
        ("A rebuild deletes the old files without a marker", "restore/node_restorer.hpp", "Removal::for_rebuild",
         "BUG ? Removal::plain : @")],
}
BUGS = [(tests, *bug) for tests, bugs in BUGS_BY_TESTS.items() for bug in bugs]


def plant(directory):
    for number, (_, name, file, text, replacement) in enumerate(BUGS, 1):
        path = pathlib.Path("kvilt/detail/ring", file)
        copy = directory / path
        source = (copy if copy.exists() else INCLUDE / path).read_text()
        if source.count(text) != 1:
            sys.exit(f"{path} has changed: plant this bug again: {name}")
        switch = f'(std::atoi(std::getenv("KVILT_BUG")) == {number})'
        copy.parent.mkdir(parents=True, exist_ok=True)
        copy.write_text(source.replace(text, replacement.replace("BUG", switch).replace("@", text)))


def first_violation(program, tests, bug):
    run = subprocess.run([program, tests, "--abort-after=1"], capture_output=True, text=True,
                         env={"KVILT_DEPTH": "2", "KVILT_OUTAGES": "200", **os.environ, "KVILT_BUG": str(bug)})
    return run.returncode != 0 and re.search("ERROR: (.*)", run.stdout)[1]


def main(compiler, *inputs):
    with tempfile.TemporaryDirectory() as directory:
        plant(pathlib.Path(directory))
        program = f"{directory}/model_check"
        subprocess.run([compiler, "-std=c++23", "-DKVILT_SEPARATE_COMPILATION", "-DKVILT_ENABLE_ASSERTS",
                        f"-I{directory}", f"-I{INCLUDE}", INCLUDE / "kvilt/src/ring_control.cpp", *inputs,
                        "-o", program], check=True)
        for tests in BUGS_BY_TESTS:
            if violation := first_violation(program, tests, 0):
                sys.exit(f"The check fails without any bug: {violation}")
        violations = []
        for number, (tests, name, *_) in enumerate(BUGS, 1):
            violations.append(first_violation(program, tests, number))
            print(f"{name}\n    {violations[-1] or 'NOT FOUND'}", flush=True)
    return 0 if all(violations) else 1


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
