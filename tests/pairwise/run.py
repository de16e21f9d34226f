"""Checks a pairwise sample of all policies. See docs/design/testing.md.

    run.py COMPILER LIBRARY... [--rows ROW...]

Every pair of policies occurs in a composition of the sample. If the rules allow any composition with that pair, the
sample has one that they allow, and it must pass the conformance suite. Otherwise, the compiler must report the
sentence of a broken rule, and no other kind of error. The libraries are doctest's main() and kvilt::compiled.
"""
import argparse
import concurrent.futures
import itertools
import os
import pathlib
import random
import re
import subprocess
import sys
import tempfile

HERE = pathlib.Path(__file__).resolve().parent
ROOT = HERE.parent.parent
FLAGS = ["-std=c++23", "-DKVILT_SEPARATE_COMPILATION", "-DKVILT_ENABLE_ASSERTS", "-DDOCTEST_CONFIG_SUPER_FAST_ASSERTS",
         f"-I{ROOT}/include", f'-DKVILT_SOURCE_DIR="{ROOT}"']

# The second choice is the argument of the first.
CHOICES = [
    ["memtable::Art<%>", "memtable::Hash<%>", "memtable::SkipList<%>", "memtable::Cache<%>", "extending::LockedMap"],
    ["threads::One", "threads::Many"],
    ["log::None", "log::Mapped", "log::Written", "log::Buffered", "extending::BoundedLog<4096>"],
    ["table::None", "table::Lsm<>", "table::Lsm<compaction::Tiered, filter::Bloom<10>, reads::Cached>",
     "table::Lsm<compaction::Leveled, filter::None, reads::Mapped>", "sorted_file::SortedFile"],
    ["partition::Single", "partition::HashMod", "partition::Range", "partition::Ring<>", "partition::Slots<>",
     "partition::RedisSlots", "partition::ScatterGather<partition::HashMod>"],
    ["replication::None", "replication::Quorum<3, 2, 2>", "replication::Quorum<3, 2, 2, QuorumMode::sloppy>",
     "replication::Quorum<3, 2, 2, QuorumMode::linearizable>", "replication::LeaderFollower<3>",
     "replication::MultiLeader<2, 3>"],
    ["conflict::Overwrite", "conflict::Expiring", "conflict::LastWriteWins<>", "conflict::Version",
     "conflict::VectorClock<>", "conflict::Crdt"],
]


def policies(row):
    memtable, threads, *others = row
    return ", ".join([memtable.replace("%", threads), *others])


def pairs(row):
    return set(itertools.combinations(row, 2))


class Compiler:
    def __init__(self, command, libraries, directory):
        self.libraries, self.directory = libraries, pathlib.Path(directory)
        header = self.directory / "policies.hpp"
        header.write_text(f'#include "{HERE}/policies.hpp"\n')
        options = ["-fpch-instantiate-templates"] if "clang" in command else []
        subprocess.run([command, *FLAGS, *options, "-x", "c++-header", header, "-o", f"{header}.gch"], check=True)
        self.command = [command, *FLAGS, "-include", header]

    def run(self, name, source, *options):
        """Builds and runs a program. Returns the result of the first step that fails, or else of the program."""
        program = self.directory / name
        result = execute(*self.command, *options, source, *self.libraries, "-o", program)
        if result.returncode == 0:
            result = execute(program)
            program.unlink()
        return result


def execute(*command):
    return subprocess.run(command, stdout=subprocess.PIPE, stderr=subprocess.STDOUT, text=True, errors="replace",
                          env={**os.environ, "LC_ALL": "C"}, timeout=1800)


def broken_rules(compiler):
    """Returns the number of rules that each composition breaks, according to the library."""
    slots = [[policies(both) for both in itertools.product(*CHOICES[:2])], *CHOICES[2:]]
    loops = "".join("for (const auto& p%d : {%s})\n" % (n, ", ".join(f"facts_of<{policy}>()" for policy in slot))
                    for n, slot in enumerate(slots))
    source = compiler.directory / "rules.cpp"
    source.write_text('using namespace kvilt;\nusing compose::detail::facts_of;\nTEST_CASE("rules") {\n' + loops +
                      'std::printf("broken %zu\\n", compose::explain(p0 | p1 | p2 | p3 | p4 | p5).size());\n}\n')
    result = compiler.run("rules", source)
    if result.returncode != 0:
        sys.exit(result.stdout)
    counts = map(int, re.findall(r"^broken (\d+)$", result.stdout, re.MULTILINE))
    return dict(zip(itertools.product(*CHOICES), counts, strict=True))


def cover(wanted, rows, generator):
    """Greedily picks rows until they contain all wanted pairs."""
    rows = [(row, pairs(row)) for row in rows]
    generator.shuffle(rows)
    wanted, picked = set(wanted), []
    while wanted:
        row, covered = max(rows, key=lambda candidate: len(candidate[1] & wanted))
        wanted -= covered
        picked.append(row)
    return picked


def sample(broken, generator):
    """Returns compositions with all allowed pairs, followed by the least broken ones with the other pairs."""
    valid = [row for row, count in broken.items() if count == 0]
    allowed = set().union(*map(pairs, valid))
    fewest = {}
    for row, count in broken.items():
        for pair in pairs(row) - allowed:
            fewest[pair] = min(count, fewest.get(pair, count))
    print(f"The rules allow {len(valid)} of {len(broken)} compositions, and {len(allowed)} of "
          f"{len(allowed) + len(fewest)} pairs.")
    rows = cover(allowed, valid, generator)
    for least in sorted(set(fewest.values())):
        rows += cover({pair for pair, count in fewest.items() if count == least},
                      [row for row, count in broken.items() if count == least], generator)
    return rows


def check(compiler, number, row, rules):
    """Returns the verdict on one composition, and the output that explains a failure."""
    source, definition = HERE / "composition.cpp", f"-DPOLICIES={policies(row)}"
    if rules == 0:
        result = compiler.run(f"row{number}", source, definition)
        return ("passed", "") if result.returncode == 0 else ("FAILED", result.stdout)
    source = compiler.directory / f"row{number}.cpp"
    source.write_text(f"using namespace kvilt;\nStore<{policies(row)}>::Options options;\n")
    result = execute(*compiler.command, "-fsyntax-only", source)
    errors = re.findall(r"error: .*", result.stdout)
    if 1 <= len(errors) <= rules and all("kvilt: " in error for error in errors):
        return "refused", ""
    return "FAILED", f"expected the sentence of a rule, but the compiler said:\n{result.stdout}"


def main():
    parser = argparse.ArgumentParser(usage=__doc__)
    parser.add_argument("compiler")
    parser.add_argument("libraries", nargs="+")
    parser.add_argument("--rows", nargs="+", type=int, help="check only these rows of the sample")
    arguments = parser.parse_args()
    seed = int(os.environ.get("KVILT_SEED", "1"))
    print(f"KVILT_SEED={seed}")
    verdicts = []
    with tempfile.TemporaryDirectory() as directory, concurrent.futures.ThreadPoolExecutor(os.cpu_count()) as pool:
        compiler = Compiler(arguments.compiler, arguments.libraries, directory)
        broken = broken_rules(compiler)
        rows = sample(broken, random.Random(seed))
        numbers = arguments.rows or range(len(rows))
        results = pool.map(lambda number: check(compiler, number, rows[number], broken[rows[number]]), numbers)
        for number, (verdict, output) in zip(numbers, results):
            print(f"{number:3} {verdict:7} {policies(rows[number])}", flush=True)
            for line in output.splitlines()[:60]:
                print("    " + line[:400], flush=True)
            verdicts.append(verdict)
    print(", ".join(f"{verdicts.count(verdict)} {verdict.lower()}" for verdict in ("passed", "refused", "FAILED")))
    return "FAILED" in verdicts


if __name__ == "__main__":
    sys.exit(main())
