"""An independent reader for kvilt stores, written using only the specifications in docs/formats/.

It verifies every checksum and prints one line per entry: the key, a tab and the value.

reader.py <directory>              prints the entries
reader.py <directory> <expected>   compares the entries with a file and reports the first difference

The store must be uncompressed, and no other process may have it open. The reader never modifies it. If the writer was
killed, the reader treats the first invalid frame as the end of the WAL, which is correct unless the store is corrupt.
"""

import struct
import sys
from pathlib import Path

from xxh3 import M64, u32, u64, xxh3

TOMBSTONE, PUT, RANGE_TOMBSTONE = range(3)
RECORDS, SEAL, PART, COPY = range(4)


def need(holds, what):
    if not holds:
        sys.exit(f"reader.py: {what}")


def round_up(n, multiple):
    return -(-n // multiple) * multiple


def mix(a, b=0):
    x = a + 0x9E3779B97F4A7C15 * (b + 1) & M64
    x = (x ^ x >> 30) * 0xBF58476D1CE4E5B9 & M64
    x = (x ^ x >> 27) * 0x94D049BB133111EB & M64
    return x ^ x >> 31


# ---- docs/formats/frame.md


def log_records(body):
    """Returns (sequence, kind, stamp, key, value, checksummed bytes) for each record, or None on bad input."""
    records, at = [], 0
    while at < len(body):
        if len(body) - at < 24:
            return None
        tag, lengths, value_bytes = struct.unpack_from("<QII", body, at + 8)
        key_bytes, stamp_bytes = lengths >> 15, lengths & 0x7FFF
        data = at + 24 + stamp_bytes + key_bytes + value_bytes
        end = at + round_up(24 + stamp_bytes + key_bytes + value_bytes, 8)
        if end > len(body) or tag & 255 > RANGE_TOMBSTONE or any(body[data:end]):
            return None
        stamp_end, key_end = at + 24 + stamp_bytes, at + 24 + stamp_bytes + key_bytes
        key, value = body[stamp_end:key_end], body[key_end:data]
        records.append((tag >> 8, tag & 255, body[at + 24 : stamp_end], key, value, body[at + 8 : end]))
        at = end
    return records


def frames(data, identity, number, at=64):
    """Yields (kind, records, end) for each frame from offset `at`, stopping at the first invalid frame."""
    while at + 16 <= len(data):
        checksum, length, synced = struct.unpack_from("<IIQ", data, at)
        if checksum == 0 or length % 8 or at + 16 + length > len(data) or synced & 7 > COPY:
            return
        records = log_records(data[at + 16 : at + 16 + length])
        if synced & ~7 > number << 32 | at or records is None:
            return
        sum_ = mix(mix(identity, number << 32 | at) ^ synced, length)
        for record in records:
            sum_ = xxh3(record[5], sum_)
        if (sum_ & 0xFFFFFFFF or 1) != checksum:
            return
        at += 16 + length
        yield synced & 7, records, at


def header(data, kind, path):
    """Returns (number, identity) of a log segment or manifest."""
    need(len(data) >= 64 and data[:8] == b"kvilt" + kind, f"{path} has no header")
    need(u64(data, 40) == xxh3(data[:40]) and not any(data[48:64]), f"{path} has a corrupt header")
    need(u32(data, 8) in ((1, 2, 3) if kind == b"man" else (1,)), f"{path} has unknown format version {u32(data, 8)}")
    return u32(data, 12), u64(data, 16)


# ---- docs/formats/manifest.md


def varint(data, at):
    value = shift = 0
    while True:
        byte = data[at]
        value |= (byte & 127) << shift
        at, shift = at + 1, shift + 7
        if byte < 128:
            return value, at


def table_entry(data):
    fields, at = [], 0
    for _ in range(8):
        field, at = varint(data, at)
        fields.append(field)
    keys = []
    for _ in range(2):
        size, at = varint(data, at)
        keys.append(data[at : at + size])
        at += size
    if at < len(data):  # docs/formats/expiry.md
        first, at = varint(data, at)
        quarter, at = varint(data, at)
        need(0 < first and (quarter == 0 or first <= quarter), "the manifest has invalid deadlines for an SSTable")
    need(at == len(data), "the manifest has a malformed SSTable entry")
    return dict(zip("number level run bytes entries tombstones lowest highest first last".split(), fields + keys))


def range_tombstone(data):
    sequence, at = varint(data, 0)
    keys = []
    for _ in range(2):
        size, at = varint(data, at)
        keys.append(data[at : at + size])
        at += size
    need(at == len(data), "the manifest has a malformed range tombstone")
    return sequence, *keys


class Manifest:
    def __init__(self, directory):
        current = (directory / "CURRENT").read_text()
        name = current.partition(" ")[0]
        need(current == f"{name} {xxh3(name.encode()):016x}\n", f"{directory}/CURRENT is corrupt")
        data = (directory / name).read_bytes()
        number, self.identity = header(data, b"man", name)
        need(name == f"manifest-{number:06}", f"the header of {name} has a different manifest number")
        self.formats, self.sequence, self.tables, self.sealed, self.unlisted_from, self.freed = {}, 0, {}, {}, 1, set()
        self.range_tombstones = {}
        edits = list(frames(data, self.identity, number))
        need(edits, f"{name} has a corrupt frame")
        rest = data[edits[-1][2] :]
        has_mark, self.marked = False, (0, 0)  # a segment, and the offset up to which it was synced
        if len(rest) >= 16:
            check, end = mix(self.identity ^ M64, u64(rest, 0)), u32(rest, 8)
            if u64(rest, 8) == (mix(check, end) << 32 | end) & M64:
                self.marked = u32(rest, 4), end
            has_mark = self.marked[0] != 0 or u64(rest, 8) == check
        need(not any(rest[16 * has_mark :]), f"{name} has a corrupt frame")
        for _, records, _ in edits:
            self.apply([(record[3].decode(), record[4]) for record in records])

    def apply(self, fields):
        formats = {key[7:]: value.decode() for key, value in fields if key.startswith("format/")}
        self.formats = formats or self.formats
        for key, value in fields:
            if key == "table/remove":
                self.tables.pop(u64(value, 0), None)
            elif key == "range tombstone/remove":
                self.range_tombstones.pop(u64(value, 0), None)
        for key, value in fields:
            if key == "sequence":
                self.sequence = max(self.sequence, u64(value, 0))
            elif key == "table/add":
                table = table_entry(value)
                self.tables[table["number"]] = table
            elif key == "range tombstone/add":
                sequence, first, end = range_tombstone(value)
                self.range_tombstones[sequence] = (first, end)
            elif key == "log/unlisted_from":
                self.sealed, self.unlisted_from, self.freed = {}, u64(value, 0), set()
            elif key == "log/sealed":
                self.sealed[u64(value, 0) >> 32] = u64(value, 0) & 0xFFFFFFFF
            elif key == "log/freed" and self.sealed.pop(u64(value, 0), None) is None:
                self.freed.add(u64(value, 0))


# ---- docs/formats/log.md


def log_frames(directory, manifest):
    """Returns the valid frames of a log in commit order."""
    files = {}
    for path in directory.glob("log-*"):
        data = path.read_bytes()
        number, identity = header(data, b"log", path)
        need(identity == manifest.identity, f"{path} belongs to another store")
        files[number] = data
    counted, expected = [], manifest.unlisted_from
    for number, end in sorted(manifest.sealed.items()):
        found = list(frames(files[number][:end], manifest.identity, number))
        need(found[-1][2] if found else 64 == end, f"segment {number} is corrupt")
        need(not found or found[-1][2] == end, f"segment {number} is corrupt")
        counted += found
    while expected in files or expected in manifest.freed:
        if expected not in manifest.freed and expected not in manifest.sealed:
            following = files.get(expected + 1)
            data = files[expected][: u32(following, 32)] if following else files[expected]
            found = list(frames(data, manifest.identity, expected))
            counted += found
            if expected == manifest.marked[0]:
                need(manifest.marked[1] in [64] + [end for *_, end in found], f"segment {expected} is corrupt")
            if following and (found[-1][2] if found else 64) != u32(following, 32):
                break  # torn tail: recovery discards everything after it
        expected += 1
    return counted


# ---- docs/formats/expiry.md


def time_in(directory, manifest):
    """Returns the time in the store's CLOCK file, or None if the store does not use TTLs."""
    if "expiry" not in manifest.formats:
        return None
    data = (directory / "CLOCK").read_bytes()
    times = [u64(data, at) for at in (0, 512) if u64(data, at + 8) == xxh3(data[at : at + 8], at)]
    need(times and len(data) == 1024, f"{directory}/CLOCK is corrupt")
    return max(times)


def kind_at(time, kind, stamp):
    return TOMBSTONE if time is not None and stamp and u64(stamp, 0) <= time else kind


# ---- docs/formats/table.md


def entry_at(body, at, prefix=b""):
    """Returns (key, sequence, kind, stamp, value) and the end of the entry without padding."""
    word, at = varint(body, at)
    value_bytes, at = varint(body, at)
    sequence, at = varint(body, at)
    stamp_bytes, at = varint(body, at) if word & 2 else (0, at)
    stamp_at = at + (word >> 2)
    value_at = stamp_at + stamp_bytes
    end = value_at + value_bytes
    return (prefix + body[at:stamp_at], sequence, word & 1, body[stamp_at:value_at], body[value_at:end]), end


def restart_point(body, at, version):
    """Returns the entries of a restart point and its end without padding."""
    if body[at : at + 2] != b"\x80\0":
        entry, at = entry_at(body, at)
        return [entry], at
    need(version == 2, "a version 1 SSTable has a group")
    entries, key, count, at = [], b"", body[at + 2], at + 3
    for _ in range(count):
        shared, at = varint(body, at)
        need(shared <= len(key), "an entry shares more bytes than the previous key has")
        entry, at = entry_at(body, at, key[:shared])
        key = entry[0]
        need(len(key) <= 1024, "a key in a group is too long")
        entries.append(entry)
    return entries, at


def block_entries(body, count, skip, version):
    heads = len(body) - round_up(10 * count, 8)
    need(heads >= 0 and heads % 8 == 0, "a block is too short for its entries")
    entries, at = [], 0
    offsets = struct.unpack_from(f"<{count}H", body, heads + 8 * count)
    for i in range(count):
        need(offsets[i] * 8 == at, "a block has a wrong restart point offset")
        found, end = restart_point(body, at, version)
        entries += [(*entry, at) for entry in found]
        at = round_up(end, 8)
        need(not any(body[end:at]), "a restart point has nonzero padding")
        head = found[0][0][skip : skip + 8]
        head += bytes(8 - len(head))
        need(u64(body, heads + 8 * i) == int.from_bytes(head, "big"), "a key head in a block does not match its key")
    need(at == heads, "a block has stray bytes between its entries and its key heads")
    return entries


def in_filter(kind, filter_, hash_, place):
    """Returns whether the filter contains a key. A locator must also point to the key's newest entry."""
    if kind == 3:
        n, probes = len(filter_) // 64 - 1, u32(filter_, len(filter_) - 64)
        block, x, hit = (hash_ >> 32) * n >> 32, hash_ & 0xFFFFFFFF, True
        for _ in range(probes):
            x = x * 0x9E3779B9 & 0xFFFFFFFF
            hit = hit and filter_[64 * block + (x >> 23) // 8] >> (x >> 23) % 8 & 1
        return hit
    slots, width = {1: (12, 3), 2: (10, 4)}.get(kind, (0, 0))
    buckets = len(filter_) // 64
    at = (hash_ >> 32) * buckets >> 32
    for _ in range(buckets):
        bucket = filter_[64 * at : 64 * at + 64]
        count, overflow = bucket[slots * (2 + width)], bucket[slots * (2 + width) + 1]
        for i in range(count):
            address = 2 * slots + width * i
            if int.from_bytes(bucket[2 * i : 2 * i + 2], "little") == hash_ & 0xFFFF:
                if int.from_bytes(bucket[address : address + width], "little") * 8 == place:
                    return True
        if not overflow:
            break
        at = (at + 1) % buckets
    return kind == 0


def check_entries(path, entries, table):
    """Returns the numbers of entries and tombstones, and the lowest and highest sequence number."""
    order = [(key, -sequence) for key, sequence, *_ in entries]
    need(order == sorted(set(order)), f"{path} is not sorted")
    tombstones = sum(kind == TOMBSTONE for _, _, kind, *_ in entries)
    counts = (len(entries), tombstones, min(e[1] for e in entries), max(e[1] for e in entries))
    listed = tuple(table[k] for k in "entries tombstones lowest highest first last".split())
    need((*counts, entries[0][0], entries[-1][0]) == listed, f"{path} does not match its manifest entry")
    return counts


def sstable_entries(directory, table, identity):
    path = directory / f"table-{table['number']:06}"
    data = path.read_bytes()
    foot = len(data) - 96
    need(foot >= 0 and data[foot : foot + 8] == b"kvilttbl", f"{path} is not an SSTable")
    version = u32(data, foot + 8)
    need(version in (1, 2), f"{path} has unknown format version {version}")
    need(u64(data, foot + 88) == xxh3(data[foot : foot + 88]), f"{path} has a corrupt footer")
    compression, number, own_identity = data[foot + 13], u64(data, foot + 16), u64(data, foot + 24)
    own = (compression, number, own_identity) == (0, table["number"], identity)
    need(own, f"{path} is compressed, or its footer has the wrong file number or store identity")
    sizes = struct.unpack_from("<4Q", data, foot + 32)
    seed, at = mix(identity, number), round_up(sizes[0], 64)
    need(not any(data[sizes[0] : at]), f"{path} has nonzero padding before the filter")
    sections = []
    for i in range(3):
        section = data[at : at + sizes[i + 1]]
        need(xxh3(section, mix(seed, at)) == u64(data, foot + 64 + 8 * i), f"{path} has a corrupt section")
        sections.append(section)
        at += sizes[i + 1]
    need(at == foot and len(data) == table["bytes"], f"{path} has the wrong size")
    filter_, index, properties = sections
    blocks = u32(index, len(index) - 16)
    starts = [u64(index, 16 * i + 8) for i in range(blocks)]
    ends = [(place & (1 << 40) - 1) * 8 for place in starts[1:]] + [sizes[0]]
    entries, places = [], {}
    for place, end in zip(starts, ends):
        start, count, skip = (place & (1 << 40) - 1) * 8, place >> 40 & 0xFFFF, place >> 56
        body_bytes, payload_bytes, same_count, same_skip, packed, zero, checksum = struct.unpack_from(
            "<IIHBBIQ", data, end - 24
        )
        need(checksum == xxh3(data[start : end - 8], mix(seed, start)), f"{path} has a corrupt block")
        need((same_count, same_skip, packed, zero) == (count, skip, 0, 0), f"{path}: a block does not match the index")
        need(body_bytes == payload_bytes == end - 24 - start, f"{path}: a block has the wrong length")
        body = data[start : start + body_bytes]
        for key, sequence, kind, stamp, value, offset in block_entries(body, count, skip, version):
            entries.append((key, sequence, kind, stamp, value))
            places.setdefault(key, start + offset)
    counts = check_entries(path, entries, table)
    need(counts == struct.unpack_from("<4Q", properties), f"{path}: the properties do not match the entries")
    for key, place in places.items():
        need(in_filter(data[foot + 12], filter_, xxh3(key), place), f"{path}: key {key} is missing from the filter")
    return entries


def policy_bytes(path, table, identity):
    """Returns what a custom table policy wrote, after verifying the pages around it."""
    data, stream = path.read_bytes(), b""
    need(len(data) == table["bytes"], f"{path} has the wrong size")
    number, own_identity = header(data, b"pgd", path)
    own = (number, own_identity) == (table["number"] & 0xFFFFFFFF, identity)
    need(own and not any(data[24:40]), f"{path} has the wrong file number or store identity, or a nonzero field")
    for at in range(0, len(data), 4096):
        page = data[at : at + 4096]
        seed = mix(mix(identity, number), at + (at + 4096 >= len(data)))
        need(len(page) > 8 and u64(page, len(page) - 8) == xxh3(page[:-8], seed), f"{path} has a corrupt page")
        stream += page[:-8]
    need(u64(stream, len(stream) - 8) == table["highest"], f"{path} has the wrong highest sequence number")
    return stream[64:-8]


# ---- examples/extending/sorted_file.hpp


def sorted_file_entries(directory, table, identity):
    path = directory / f"table-{table['number']:06}"
    data, entries, at = policy_bytes(path, table, identity), [], 0
    while at < u64(data, len(data) - 8):  # the blocks end where the index starts
        kind, sequence, texts, at = data[at], u64(data, at + 1), [], at + 9
        for _ in range(3):
            end = at + 4 + u32(data, at)
            texts.append(data[at + 4 : end])
            at = end
        entries.append((texts[0], sequence, kind, texts[1], texts[2]))
    check_entries(path, entries, table)
    return entries


# ---- The whole store


class Shard:
    def __init__(self, directory):
        self.directory, self.manifest = directory, Manifest(directory)
        self.frames = log_frames(directory, self.manifest)

    def highest(self):
        sequences = [record[0] for _, records, _ in self.frames for record in records]
        return max(sequences + [self.manifest.sequence])

    def cut(self, shards):
        """Truncates the log before the first incomplete cross-shard batch. Returns whether there was one."""
        for at, (kind, records, _) in enumerate(self.frames):
            if kind == PART:
                parts = struct.iter_unpack("<QQ", records[0][4])
                if any(shards[shard].highest() < first for shard, first in parts):
                    del self.frames[at:]
                    return True
        return False

    def pairs(self):
        newest, erased = {}, dict(self.manifest.range_tombstones)
        time = time_in(self.directory, self.manifest)

        def offer(key, sequence, kind, stamp, value):
            if sequence >= newest.get(key, (0,))[0]:
                newest[key] = (sequence, kind_at(time, kind, stamp), value)

        entries_of = sorted_file_entries if self.manifest.formats["table"] == "sorted_file/1" else sstable_entries
        for table in self.manifest.tables.values():
            for entry in entries_of(self.directory, table, self.manifest.identity):
                offer(*entry)
        for kind, records, _ in self.frames:
            for sequence, what, stamp, key, value, _ in records[1:] if kind == PART else records:
                if what == RANGE_TOMBSTONE:
                    erased[sequence] = (key, value)
                else:
                    offer(key, sequence, what, stamp, value)
        declared = "range tombstones" in self.manifest.formats
        need(not erased or declared, "the store has range tombstones, but its manifest does not declare them")

        def hidden(key, own):
            ranges = [(first, end) for sequence, (first, end) in erased.items() if own < sequence]
            return any(first <= key and (not end or key < end) for first, end in ranges)

        return {key: value for key, (own, kind, value) in newest.items() if kind == PUT and not hidden(key, own)}


def check_catalogue_copy(path, pairs):
    """Checks that a KVILT-CATALOGUE file is intact and has the same catalogue entries as the store."""
    data, at, copied = path.read_bytes(), 12, {}
    need(data[:at] == b"kviltcat\1\0\0\0", f"{path} has an unknown header")
    while at < len(data):
        value_bytes, key_bytes = divmod(u64(data, at), 1 << 32)
        key_end = at + 8 + key_bytes
        end = key_end + value_bytes
        need(u64(data, end) == xxh3(data[at:end], 0), f"{path} is corrupt")
        copied[data[at + 8 : key_end]] = data[key_end:end]
        at = end + 8
    for key, value in pairs.items():
        need(not key.startswith(b"\xffkvilt:m\0\xf8\0e") or copied.get(key) == value, f"{path} is out of date")


def read_store(directory):
    if Manifest(directory).formats["partition"] == "single":
        shards = [Shard(directory)]
    else:
        count = len(list(directory.glob("shard-*")))
        shards = [Shard(directory / f"shard-{number}") for number in range(count)]
    while any([shard.cut(shards) for shard in shards]):
        pass
    return {key: value for shard in shards for key, value in shard.pairs().items()}


def text_of(data):
    return "".join(chr(b) if 0x20 < b < 0x7F and b != 0x5C else f"\\x{b:02x}" for b in data)


def main():
    pairs = read_store(Path(sys.argv[1]))
    lines = [f"{text_of(key)}\t{text_of(value)}" for key, value in sorted(pairs.items())]
    if len(sys.argv) == 2:
        print("\n".join(lines))
        return
    for path in Path(sys.argv[1]).rglob("KVILT-CATALOGUE"):
        check_catalogue_copy(path, pairs)
    expected = Path(sys.argv[2]).read_text().splitlines()
    for read, wanted in zip(lines, expected):
        need(read == wanted, f"read      {read}\nexpected  {wanted}")
    need(len(lines) == len(expected), f"read {len(lines)} entries, expected {len(expected)}")
    print(f"all {len(lines)} entries match")


if __name__ == "__main__":
    main()
