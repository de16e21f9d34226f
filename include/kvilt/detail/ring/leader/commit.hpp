// A multi-key commit in a replica group: its writes, its condition, and the leader's verdict.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/ring/leader/position.hpp>
#include <kvilt/monitoring/event.hpp>

#include <algorithm>
#include <cstdint>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Nothing is written unless the verdict is `committed`.
enum class Verdict : std::uint8_t {
    committed,
    mismatch, // a key lacks its expected value. Like any read, this holds only once a majority has confirmed the leader
    conflict, // a later commit has written to the read set, or a value that was read has expired
    too_old,  // too much has been written since the snapshot, or the leader does not share its history
};

// Extends a WriteRequest, whose key then only selects the shard.
struct Commit {
    Bytes records{};   // as in Batch::bytes(): puts, whose stamps are deadlines, tombstones and range tombstones
    Bytes condition{}; // see CommitCondition
    StoreCall call = StoreCall::batch;

    // Set by the operation, if it succeeds.
    Verdict verdict = Verdict::committed;
    Position judged_at{}; // the leader's position before the commit
};

// Calls visit(const LogRecord&) for each write of a commit. Returns false if the records are malformed.
template <class Visit>
bool for_each_write(Bytes records, Visit visit) {
    if (reinterpret_cast<std::uintptr_t>(records.data()) % alignof(LogRecord) != 0) return records.empty();
    while (records.size() >= sizeof(LogRecord)) {
        const auto& record = *reinterpret_cast<const LogRecord*>(records.data());
        if (record.bytes() > records.size() ||
            (record.kind() != RecordKind::put && record.kind() != RecordKind::tombstone &&
             record.kind() != RecordKind::range_tombstone))
            return false;
        visit(record);
        records.remove_prefix(record.bytes());
    }
    return records.empty();
}

// Encodes the condition of a commit. It is one of:
//
// - Nothing.
// - Expected values: 'v' | u64 deadline of the first key | terms.
// - A read set: 'r' | u64 earliest deadline that was read | position of the snapshot | terms.
//
// A term is: length-prefixed key | u8, 1 if a second string follows | length-prefixed string. That string is an
// expected value, or the end of a range. In a read set, an empty string marks a single key, and none an open range.
class CommitCondition {
public:
    enum class Type : char { values = 'v', reads = 'r' };

    explicit CommitCondition(const AllEqual& condition) : CommitCondition(Type::values, condition.first_deadline) {
        for (const ExpectedValue& one : condition.values) add(one.key, one.value);
    }
    CommitCondition(Position snapshot, Deadline read_until) : CommitCondition(Type::reads, read_until) {
        snapshot.append_to(bytes_);
    }

    void add_read(Bytes key) { add(key, Bytes()); }
    void add_read(const Range& range, KeySpace keys) {
        if (keys == KeySpace::all) return add_range(range.from, range.to);
        add_range(range.from, std::min(range.to ? Bytes(*range.to) : row_marker, row_marker));
        add_range(std::max(Bytes(range.from), rows_end), range.to);
    }

    Bytes bytes() const noexcept { return bytes_; }

    struct Term {
        Bytes key;
        std::optional<Bytes> second;
        bool is_one_key() const noexcept { return second && second->empty(); } // in a read set
    };
    static Term read_term(coding::Reader& from) noexcept {
        Term term{from.length_prefixed(), std::nullopt};
        if (from.fixed<std::uint8_t>() != 0) term.second = from.length_prefixed();
        return term;
    }

private:
    CommitCondition(Type type, Deadline deadline) {
        bytes_.reserve(128);
        bytes_.push_back(static_cast<char>(type));
        coding::append(bytes_, deadline);
    }

    void add_range(Bytes from, std::optional<Bytes> to) {
        if (!to || from < *to) add(from, to);
    }
    void add(Bytes key, std::optional<Bytes> second) {
        coding::append_length_prefixed(bytes_, key);
        bytes_.push_back(second ? '\1' : '\0');
        if (second) coding::append_length_prefixed(bytes_, *second);
    }

    std::string bytes_;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
