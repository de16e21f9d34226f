"""Runs the unchanged plyvel on examples/leveldb and on LevelDB itself, and checks both against a model.

Usage: plyvel_test.py LIBRARY IMPORTER [--speed ENTRIES]

KVILT_SEED selects the workload, and KVILT_CAMPAIGN multiplies its length. With --speed, the script also prints the
time per operation of both libraries. See docs/guides/leveldb.md.
"""
import bisect
import collections
import glob
import json
import os
import random
import statistics
import subprocess
import sys
import tempfile
import time

import plyvel

SEED = int(os.environ.get("KVILT_SEED", 1))
STEPS = 4000 * int(os.environ.get("KVILT_CAMPAIGN", 1))


def fails(call, words):
    try:
        call()
    except plyvel.Error as error:
        assert words in str(error), error
    else:
        raise AssertionError(f"expected an error with {words!r}")


def files_of(directory):
    files = {}
    for path in filter(os.path.isfile, glob.glob(directory + "/*")):
        with open(path, "rb") as file:
            files[path] = (os.stat(path).st_mtime_ns, file.read())
    return files


def is_kvilt(directory):
    return bool(glob.glob(directory + "/manifest-*"))


class Workload:
    """Random operations on a database and on a dict, whose results must agree."""

    def __init__(self, directory):
        self.directory, self.random, self.model = directory, random.Random(SEED), {}
        self.open()

    def open(self):
        self.db = plyvel.DB(self.directory, create_if_missing=True, write_buffer_size=64 << 10, compression=None)
        self.snapshots, self.iterators = [], []

    def close(self):
        for iterator, _, _ in self.iterators:
            iterator.close()
        for snapshot, _ in self.snapshots:
            snapshot.close()
        self.db.close()

    def key(self):
        if self.random.random() < 0.05:
            return self.random.choice([b"", b"\0", b"\xff", b"\xff" * 9, b"\xff" * 40, b"k" * 3000])
        return b"%d" % self.random.randrange(1500)

    def bounds(self):
        return sorted([self.key(), self.key()])

    def view(self):
        return self.random.choice(self.snapshots + [(self.db, self.model)])

    def put(self, target=None, model=None):
        key, value = self.key(), self.random.randbytes(self.random.choice([0, 10, 100, 2000]))
        (target or self.db).put(key, value)
        (self.model if model is None else model)[key] = value

    def delete(self):
        key = self.key()
        self.db.delete(key, sync=self.random.random() < 0.01)
        self.model.pop(key, None)

    def batch(self):
        batch, after = self.db.write_batch(), dict(self.model)
        for _ in range(self.random.randrange(20)):
            self.put(batch, after)
            key = self.key()
            batch.delete(key)
            after.pop(key, None)
        if self.random.random() < 0.8:
            batch.write()
            self.model = after

    def get(self):
        (source, model), key = self.view(), self.key()
        assert source.get(key) == model.get(key), key

    def scan(self):
        (source, model), (start, stop), reverse = self.view(), self.bounds(), self.random.random() < 0.5
        expected = sorted((item for item in model.items() if start <= item[0] < stop), reverse=reverse)
        with source.iterator(start=start, stop=stop, reverse=reverse) as iterator:
            assert list(iterator) == expected, (start, stop, reverse)

    def snapshot(self):
        self.snapshots.append((self.db.snapshot(), dict(self.model)))
        if len(self.snapshots) > 2:
            self.snapshots.pop(self.random.randrange(3))[0].close()

    def walk(self):
        """Moves an iterator that stays open during later writes and compactions."""
        if not self.iterators or self.random.random() < 0.2:
            self.iterators.append((self.db.raw_iterator(), dict(self.model), sorted(self.model)))
            if len(self.iterators) > 2:
                self.iterators.pop(0)[0].close()
        iterator, model, keys = self.random.choice(self.iterators)
        at = -1
        for _ in range(30):
            move = self.random.randrange(12 if 0 <= at < len(keys) else 3)
            if move == 0:
                iterator.seek_to_first()
                at = 0
            elif move == 1:
                iterator.seek_to_last()
                at = len(keys) - 1
            elif move == 2:
                target = self.key()
                iterator.seek(target)
                at = bisect.bisect_left(keys, target)
            elif move % 2 == 0:
                iterator.next()
                at += 1
            else:
                iterator.prev()
                at -= 1
            assert iterator.valid() == (0 <= at < len(keys))
            assert not iterator.valid() or iterator.item() == (keys[at], model[keys[at]])

    def compact(self):
        start, stop = self.bounds()
        self.db.compact_range(start=self.random.choice([start, start, None]), stop=self.random.choice([stop, None]))

    def sizes(self):
        """Without snapshots, a compacted range takes about as much space as its live entries."""
        self.close()
        self.open()
        start, stop = self.bounds()
        self.db.compact_range(start=start, stop=stop)
        live = sum(len(key) + len(value) for key, value in self.model.items() if start <= key < stop)
        size = self.db.approximate_size(start, stop)
        assert size >= 0.8 * live - 40_000, (size, live)
        if is_kvilt(self.directory):  # LevelDB does not compact its last level, which may keep old versions
            assert size <= 1.2 * live + 40_000, (size, live)
        assert self.db.approximate_sizes((stop, start), (start, start)) == [0, 0]

    def repair(self):
        """Repairs the database, usually after it has lost its manifest."""
        if not is_kvilt(self.directory):
            # LevelDB's repair may bring back old values unless there are none. The steps stay the same on both.
            self.close()
            plyvel.destroy_db(self.directory)
            self.open()
            for key, value in self.model.items():
                self.db.put(key, value)
        self.close()
        if self.random.random() < 0.7:
            for pattern in ["CURRENT", "MANIFEST-*", "manifest-*"]:
                for path in glob.glob(f"{self.directory}/{pattern}"):
                    os.remove(path)
        plyvel.repair_db(self.directory)
        self.open()
        assert dict(self.db) == self.model

    def run(self):
        weights = dict(put=400, delete=100, batch=50, get=300, scan=20, snapshot=15, walk=40, compact=6, sizes=3,
                       repair=2)
        steps = self.random.choices(list(weights), list(weights.values()), k=STEPS) + list(weights)
        for number, step in enumerate(steps):
            try:
                getattr(self, step)()
            except Exception as error:
                raise AssertionError(f"step {number} ({step}) failed with KVILT_SEED={SEED}") from error
        assert dict(self.db) == self.model
        self.close()
        return collections.Counter(steps)


def run_model(directory):
    return Workload(directory).run()


def read_all(directory):
    db = plyvel.DB(directory)
    return [[key.hex(), value.hex()] for key, value in db]


def check_errors(directory, original):
    fails(lambda: plyvel.DB(directory), "does not exist")
    fails(lambda: plyvel.DB(directory, create_if_missing=True, comparator=lambda a, b: 0, comparator_name=b"mine"),
          "custom comparator")
    assert not os.path.exists(directory)
    fails(lambda: plyvel.DB(original), "kvilt_leveldb_import")
    fails(lambda: plyvel.repair_db(original), "kvilt_leveldb_import")

    db = plyvel.DB(directory, create_if_missing=True, error_if_exists=True, bloom_filter_bits=10, lru_cache_size=1000)
    for call in [plyvel.DB, plyvel.destroy_db, plyvel.repair_db]:
        fails(lambda: call(directory), "locked")
    fails(lambda: db.put(b"k" * 70_000, b""), "at most 65536")
    entries = {b"%05d" % n: b"%0100d" % n for n in range(2000)}
    for key, value in entries.items():
        db.put(key, value)
    db.compact_range()
    assert db.get_property(b"leveldb.num-files-at-level6") == b"1"
    assert db.get_property(b"other") is None
    db.close()
    fails(lambda: plyvel.DB(directory, error_if_exists=True), "exists")

    with open(glob.glob(directory + "/table-*")[0], "r+b") as table:
        table.seek(100_000)
        table.write(b"damage")
    db = plyvel.DB(directory)
    fails(lambda: [db.get(key) for key in entries], "Corruption")
    iterator = db.raw_iterator()  # plyvel's other iterator stops at an error without reporting it
    iterator.seek_to_first()
    fails(lambda: [iterator.next() for _ in entries], "Corruption")
    iterator.close()
    db.close()
    plyvel.repair_db(directory)
    db = plyvel.DB(directory)
    salvaged = dict(db)
    assert 1900 < len(salvaged) < 2000 and salvaged.items() <= entries.items()
    db.close()
    assert len(glob.glob(directory + ".damaged-*/salvage-report.txt")) == 1
    plyvel.destroy_db(directory)
    assert not os.path.exists(directory)


def measure(directory, entries):
    """Returns the elapsed and CPU microseconds per operation, with 16-byte keys and 100-byte values."""
    draw = random.Random(SEED)
    keys = [b"%016d" % n for n in range(int(entries))]
    values = [draw.randbytes(50) * 2 for _ in range(10_000)]
    draw.shuffle(keys)
    db, times = plyvel.DB(directory, create_if_missing=True), {}

    def phase(name, items, operation, size=1):
        begin = time.perf_counter(), time.process_time()
        for item in items:
            operation(item)
        end = time.perf_counter(), time.process_time()
        times[name] = [(end[n] - begin[n]) * 1e6 / len(items) / size for n in range(2)]

    def write_batch(first):
        with db.write_batch() as batch:
            for n in range(first, first + 100):
                batch.put(keys[n], values[n % 10_000])

    def seek(key):
        iterator.seek(key)
        for _ in zip(range(10), iterator):
            pass

    phase("put", range(len(keys)), lambda n: db.put(keys[n], values[n % 10_000]))
    phase("overwrite in batches of 100", range(0, len(keys) - 99, 100), write_batch, 100)
    draw.shuffle(keys)
    phase("get", keys, db.get)
    with db.snapshot() as snapshot:
        phase("get from a snapshot", keys[: len(keys) // 4], snapshot.get)
    with db.iterator() as iterator:
        phase("seek and read 10 entries", keys[: len(keys) // 20], seek)
    phase("scan", [False], lambda _: collections.deque(db.iterator(), 0), len(keys))
    phase("reverse scan", [True], lambda _: collections.deque(db.iterator(reverse=True), 0), len(keys))
    phase("approximate size", range(1000), lambda n: db.approximate_size(*sorted(keys[n : n + 2])))
    phase("compact 1,000 keys", [0], lambda _: db.compact_range(start=b"%016d" % 1000, stop=b"%016d" % 2000))
    db.close()
    plyvel.destroy_db(directory)
    return times


def in_child(library, function, *arguments):
    """Calls a function of this script in a new process, which preloads the library unless that is empty."""
    command = [sys.executable, "-B", __file__, "--child", function.__name__, *arguments]
    output = subprocess.run(command, env=dict(os.environ, LD_PRELOAD=library), stdout=subprocess.PIPE, check=True)
    return json.loads(output.stdout)


def check_importer(library, importer, root):
    def refused(source, target, words):
        result = subprocess.run([importer, source, target], capture_output=True, text=True)
        assert result.returncode != 0 and words in result.stderr, result

    original, imported = root + "/leveldb", root + "/imported"
    db = plyvel.DB(original)
    db.put(b"only in the log", b"1")
    refused(original, imported, "lock")
    db.close()
    last = max(int(os.path.basename(path).split(".")[0]) for path in glob.glob(original + "/[0-9]*"))
    for number in range(last + 1, last + 6):  # as left by a crash; recovery assigns these numbers again
        with open(f"{original}/{number:06}.ldb", "wb") as orphan:
            orphan.write(b"unfinished")
    before = files_of(original)
    in_child(library, check_errors, root + "/errors", original)
    subprocess.run([importer, original, imported], check=True)
    assert files_of(original) == before
    assert in_child(library, read_all, imported) == in_child("", read_all, original)
    refused(original, imported, "already exists")

    plyvel.DB(root + "/custom", create_if_missing=True, comparator=lambda a, b: 0, comparator_name=b"mine").close()
    refused(root + "/custom", root + "/failed", "comparator")
    assert not glob.glob(root + "/failed*") and not glob.glob(root + "/*.import-*")
    in_child(library, destroy, original)
    assert not files_of(original)


def destroy(directory):
    plyvel.destroy_db(directory)


def print_speed(library, root, entries):
    runs = [[in_child(one, measure, root + "/speed", entries) for one in ["", library]] for _ in range(3)]
    print("| Operation | LevelDB, elapsed | kvilt, elapsed | LevelDB, CPU | kvilt, CPU |\n| --- |" + " ---: |" * 4)
    for name in runs[0][0]:
        medians = [statistics.median(run[n][name][clock] for run in runs) for clock in range(2) for n in range(2)]
        print(f"| {name} |" + "".join(f" {median:,.2f} |" for median in medians))


def main(library, importer, option=None, entries=None):
    library = os.path.abspath(library)
    with tempfile.TemporaryDirectory() as root:
        for name, preloaded in [("leveldb", ""), ("kvilt", library)]:
            begin = time.perf_counter()
            steps = in_child(preloaded, run_model, f"{root}/{name}")
            print(f"{name} matches the model after {time.perf_counter() - begin:.2f} s: {steps}")
            assert is_kvilt(f"{root}/{name}") == bool(preloaded)
        if option == "--speed":
            print_speed(library, root, entries)
        check_importer(library, importer, root)


if sys.argv[1] == "--child":
    print(json.dumps(globals()[sys.argv[2]](*sys.argv[3:])))
else:
    main(*sys.argv[1:])
