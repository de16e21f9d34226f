"""Runs the build cache from eight processes at once, and kills some of them at random.

Usage: stress.py PROGRAM. KVILT_CACHE_RUNS sets the number of runs, and KVILT_CACHE_MIB the cache's size limit.
"""
import os
import random
import signal
import statistics
import subprocess
import sys
import tempfile
import threading
import time
from concurrent.futures import ThreadPoolExecutor

PROGRAM = os.path.abspath(sys.argv[1])
RUNS = int(os.environ.get("KVILT_CACHE_RUNS", 400))
LIMIT_MIB = int(os.environ.get("KVILT_CACHE_MIB", 16))
SEED = int(os.environ.get("KVILT_SEED", 20261226))
LIMIT = LIMIT_MIB << 20
LARGEST = min(50_000_000, LIMIT // 8 - 1000)
FILES_MAX = 100


def value_of(key):
    """Most values are the size of an object file. One in 200 has the largest size, and one in 25 a tenth of that."""
    source = random.Random(key)
    size = LARGEST if key % 200 == 0 else LARGEST // 10 if key % 25 == 0 else source.randrange(400_000)
    block = source.randbytes(4099)
    return (block * (size // len(block) + 1))[:size]


def disk_use(directory):
    """Returns the allocated bytes and the number of files."""
    sizes = {}
    for entry in os.scandir(directory):
        try:
            sizes[entry.inode()] = entry.stat().st_blocks * 512
        except FileNotFoundError:
            pass
    return sum(sizes.values()), len(sizes)


def call(directory, command, key, kill_after=None):
    """Returns the exit status, the output, and the elapsed and CPU times in seconds."""
    words = [PROGRAM, directory, command, str(key)] + ([str(LIMIT_MIB)] if command == "put" else [])
    with open(os.memfd_create("value"), "w+b") as value:
        if command == "put":
            value.write(value_of(key))
            value.seek(0)
        begin = time.monotonic()
        process = subprocess.Popen(words, **{"stdin" if command == "put" else "stdout": value})
        if kill_after is not None:
            time.sleep(kill_after)
            os.kill(process.pid, signal.SIGKILL)
        _, status, usage = os.wait4(process.pid, 0)
        process.returncode = os.waitstatus_to_exitcode(status)
        elapsed = time.monotonic() - begin
        value.seek(0)
        return process.returncode, value.read() if command == "get" else b"", elapsed, usage.ru_utime + usage.ru_stime


class Stress:
    def __init__(self, directory):
        self.directory = directory
        self.stored = []  # the keys whose put succeeded
        self.put_seconds = 0.01  # the duration of a recent put, so that kills hit every phase on any machine

    def run(self, number):
        """Returns the outcome ("put", "hit", "miss" or "killed"), and the elapsed and CPU times."""
        source = random.Random(SEED * RUNS + number)
        kill_after = source.uniform(0, 1.2 * self.put_seconds) if source.random() < 0.2 else None
        command, key = ("put", number // 2) if number % 2 == 0 else ("get", source.randrange(number // 2 + 1))
        if command == "get" and source.random() < 0.5:  # a value that is being written, or was just written
            key = max(0, number // 2 - source.randrange(8))
        status, output, elapsed, cpu = call(self.directory, command, key, kill_after)
        if status == -signal.SIGKILL and kill_after is not None:
            return "killed", elapsed, cpu
        if (command, status) == ("put", 0):
            self.stored.append(key)
            if kill_after is None:
                self.put_seconds = elapsed
            return "put", elapsed, cpu
        need(command == "get" and status in (0, 1), f"run {number}: {command} {key} exits with {status}")
        need(output == (value_of(key) if status == 0 else b""), f"run {number}: wrong value for {key}")
        return "hit" if status == 0 else "miss", elapsed, cpu


def need(holds, message):
    if not holds:
        raise AssertionError(f"{message} (KVILT_SEED={SEED})")


def report(results):
    """Prints the median times of each fifth of the runs. Only long tests have enough runs to compare them."""
    for kind in ("put", "hit"):
        fifths = [[one for one in results[n * RUNS // 5:(n + 1) * RUNS // 5] if one[0] == kind] for n in range(5)]
        if not all(fifths):
            continue
        elapsed, cpu = ([1000 * statistics.median(one[at] for one in part) for part in fifths] for at in (1, 2))
        print(f"{kind}: elapsed", *(f"{ms:.1f}" for ms in elapsed), "ms; CPU", *(f"{ms:.1f}" for ms in cpu), "ms;",
              f"slowest {max(one[1] for part in fifths for one in part):.2f} s")
        need(RUNS < 5000 or cpu[4] <= 1.5 * cpu[1], f"a {kind} needs more and more CPU time")


def main():
    with tempfile.TemporaryDirectory() as directory:
        need(call(directory, "get", 0)[0] == 1, "a cache that does not exist yet must miss")
        stress, finished, samples = Stress(directory), threading.Event(), []

        def sample():
            while not finished.wait(0.01):
                samples.append(disk_use(directory))

        threading.Thread(target=sample, daemon=True).start()
        with ThreadPoolExecutor(8) as pool:
            results = list(pool.map(stress.run, range(RUNS)))
        finished.set()
        counts = {kind: sum(one[0] == kind for one in results) for kind in ("put", "hit", "miss", "killed")}
        peak, files = (max(one[at] for one in samples) for at in (0, 1))
        written = sum(len(value_of(key)) for key in stress.stored)
        print(f"{counts}; stored {written / LIMIT:.1f} times the limit; peak {peak / LIMIT:.2f} times, {files} files")
        report(results)
        need(peak <= 2 * LIMIT, "the cache uses more than twice its limit")
        need(files <= FILES_MAX, "files pile up")
        need(all(counts.values()), "the test must see every outcome")

        # The newest values must have survived the kills, and the oldest must have been evicted.
        for key in stress.stored[-3:]:
            need(call(directory, "get", key)[:2] == (0, value_of(key)), f"the value for {key} is lost")
        need(written < 2 * LIMIT or call(directory, "get", stress.stored[0])[0] == 1, "nothing was evicted")


main()
