// The keys that the recent writes of a replica group have changed, like the PG log of Ceph.
// docs/decisions/0117-recover-followers-from-a-key-log.md
#pragma once

#include <kvilt/detail/ring/leader/group_state.hpp>
#include <kvilt/detail/ring/leader/key_set.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// An entry is a key list in a record of the node's engine, which is written in the same WAL frame as the cells. Its
// *name* is a big-endian sequence number of the group, with a unique suffix if that number has several entries.
//
// 1. If a write after GroupState::log_floor() has changed a key, an entry with that write's sequence number or a later
//    one names the key. On a complete node, that entry is not beyond the position. On an incomplete one, entries beyond
//    the position also name each key that it has replaced.
// 2. Entries may name further keys, such as those of undone writes. That can only cause needless work.
//
// Not thread-safe.
template <class P>
class KeyLog {
public:
    static constexpr std::size_t entry_bytes_max = 16_KiB; // exceeded by at most one key
    static constexpr std::uint64_t no_end = ~std::uint64_t{0} - 1;

    // `own` has the stored keys of the group, and `bytes_min` is for all `groups` of the node together. Keeps the
    // references.
    KeyLog(ReplicaStore<P>& store, GroupState<P>& state, GroupId group, const RangeSet& own, std::size_t bytes_min,
           const std::size_t& groups)
        : store_(store), state_(state), group_(group), own_(own), bytes_min_(P::tables ? bytes_min : bytes_min / 64),
          groups_(groups) {}

    void open() { bytes_ = store_.engine().approximate_size(range({}, no_end)).value_or(0); }

    static std::uint64_t sequence_of(Bytes name) noexcept {
        return name.size() < sizeof(std::uint64_t) ? 0 : std::byteswap(coding::load<std::uint64_t>(name.data()));
    }
    bool has_all_from(Bytes name) const noexcept { return state_.log_floor() < sequence_of(name); }

    // Without `is_extra`, the entry overwrites any that an undone write has left under this sequence number.
    void add(EngineBatch& records, std::uint64_t sequence, Bytes keys, bool is_extra) const {
        char name[16];
        coding::store(name, std::byteswap(sequence));
        if (is_extra) coding::store(name + 8, std::byteswap(store_.engine().last_sequence() + records.count()));
        records.put_metadata(StoredKey::key_log(group_, Bytes(name, is_extra ? 16 : 8)), keys);
    }

    // Call once entries have been written. Their values count too, because a copy is cheaper than rereading more of
    // them than the group holds.
    void count(std::size_t key_bytes, std::size_t value_bytes) noexcept {
        bytes_ += record_bytes + key_bytes + value_bytes / data_share;
        written_bytes_ += key_bytes + value_bytes;
    }
    std::uint64_t written_bytes() const noexcept { return written_bytes_; } // all that has been counted in this run

    // Appends entries from the name `from` up to the sequence number `last` to `keys`, until it has added `bytes_max`
    // bytes. Advances `from`, and returns whether no entry is left.
    Result<bool> read(std::string& from, std::uint64_t last, std::size_t bytes_max, std::string& keys) const {
        Range entries = range(from, last);
        from = log_entry_after(last);
        const std::size_t end = keys.size() + std::max<std::size_t>(bytes_max, 1);
        KVILT_TRY(store_.walk_stored(std::move(entries), [&](Bytes stored, const Cell& entry) {
            if (keys.size() >= end) return from = StoredKey::key_of_data(stored), false;
            return keys += entry.value, true;
        }));
        return from == log_entry_after(last);
    }

    // A held log grows further before it is truncated, so that a catch-up outlasts a burst of writes.
    void hold(bool is_held) noexcept { is_held_ = is_held; }

    // Call before a write. The log keeps between one and two times its budget.
    [[KVILT_ALWAYS_INLINE]] Result<void> truncate_if_due() {
        const bool is_due = bytes_ > 2 * (store_.engine().device_full() ? minimum() : budget_);
        return is_due ? truncate() : Result<void>();
    }

    // For a group that has just split off. Takes over enough entries for a follower that happens to lag.
    [[KVILT_COLD]] Result<void> inherit(const KeyLog& parent) {
        const std::uint64_t last = state_.position().sequence;
        const std::uint64_t floor = std::max(parent.state_.log_floor(), last - std::min<std::uint64_t>(last, 256));
        if (floor >= state_.log_floor()) return {};
        EngineBatch records;
        bool fits = true;
        KVILT_TRY(
            store_.walk_stored(parent.range(log_entry_after(floor), no_end), [&](Bytes stored, const Cell& entry) {
                KeySet named;
                fits = named.add_list(entry.value) && records.bytes().size() < 256_KiB;
                std::erase_if(named.keys, [&](Bytes key) { return !own_.contains(key); });
                named.ranges = named.ranges.within(own_);
                if (!named.empty()) add(records, sequence_of(StoredKey::key_of_data(stored)), named.to_list(), true);
                return fits;
            }));
        return fits ? state_.write_log_floor(records, floor) : Result<void>();
    }

    // For a new leader, whose entries must name only its own writes.
    Result<void> drop_after(EngineBatch& records, std::uint64_t last) const {
        return store_.add_erase(records, range(log_entry_after(last), no_end));
    }

    // Removes all entries.
    Result<void> clear() {
        KVILT_TRY(remove_through(no_end, GroupState<P>::no_log));
        bytes_ = 0;
        return {};
    }
    bool exceeds_minimum() const noexcept { return bytes_ > 2 * minimum(); }

private:
    static constexpr std::size_t record_bytes = 32;
    // Whoever has missed more keys than this share of the data gets a copy, which then costs less than the lookups.
    static constexpr std::size_t data_share = 128;

    // On a full disk of a few megabytes, even `bytes_min_` is too much. The size of the memtable follows the disk's.
    std::size_t minimum() const noexcept {
        const std::size_t memtable_bytes = store_.engine().memtable_bytes_max();
        const bool gives_way = P::tables && store_.engine().device_full() && memtable_bytes <= 512_KiB;
        return (gives_way ? std::min(bytes_min_, memtable_bytes / 4) : bytes_min_) / groups_;
    }

    Range range(Bytes from, std::uint64_t last) const {
        return {std::string(Bytes(StoredKey::key_log(group_, from))),
                std::string(Bytes(StoredKey::key_log(group_, log_entry_after(last))))};
    }

    // Assumes that the entries have similar sizes. Later truncations correct the error.
    [[KVILT_NOINLINE]] Result<void> truncate() {
        const bool is_full = store_.engine().device_full();
        if (bytes_ <= 2 * (budget_ = minimum())) return {};
        if (detail::NoWait::is_active()) return detail::would_wait();
        if (!is_full) {
            // Measuring the group's own ranges would cost as much as hundreds of writes.
            budget_ = std::max<std::uint64_t>(budget_, store_.engine().stored_bytes() / groups_ / data_share);
            if (is_held_) budget_ = std::max<std::size_t>(2 * budget_, P::tables ? 4_MiB : 64_KiB);
        }
        if (bytes_ <= 2 * budget_) return {};
        const std::uint64_t last = state_.position().sequence, writes = last - state_.log_floor();
        const std::uint64_t floor = last - std::min(writes, writes / (bytes_ / std::max<std::size_t>(budget_, 1)) + 1);
        KVILT_TRY(remove_through(floor, floor));
        bytes_ = budget_;
        is_held_ = false; // by a catch-up that has been abandoned
        return {};
    }

    Result<void> remove_through(std::uint64_t last, std::uint64_t floor) {
        EngineBatch records;
        KVILT_TRY(store_.add_erase(records, range({}, last)));
        return state_.write_log_floor(records, floor);
    }

    ReplicaStore<P>& store_;
    GroupState<P>& state_;
    GroupId group_;
    const RangeSet& own_;
    std::size_t bytes_min_;
    const std::size_t& groups_;
    std::size_t bytes_ = 0, budget_ = 0;
    std::uint64_t written_bytes_ = 0;
    bool is_held_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
