// Hinted handoff: writes that a node stores for an unreachable replica and delivers later (Dynamo, 4.6).
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/ring/node/long_stamps.hpp>
#include <kvilt/detail/ring/node/replica_store.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>

#include <algorithm>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

struct HintKey {
    NodeId node{};
    ShardId shard = 0;
    Bytes key{};
    std::uint64_t fence_epoch = 0; // from the message that carries the hint
    StoredKey stored() const { return StoredKey::hint(node, shard, key); }
};

struct Hint {
    ShardId shard = 0;
    std::string key{};
    std::string stamp{};
    std::string value{};
    Cell cell() const noexcept { return {RecordKind::put, stamp, value}; }
};

// Takes the place of the creation time in a hint that has counted toward no quorum.
inline constexpr std::uint64_t optional_hint = ~std::uint64_t{0} >> 1;

struct TimedCell {
    Cell cell;
    std::uint64_t since_us;
};

// Decodes the record of a hint: see Hints::pack().
inline TimedCell unpack_hint(const Cell& cell) noexcept {
    if (cell.stamp.size() < 8) return {cell, 0};
    return {{RecordKind::put, cell.stamp.substr(8), cell.value}, coding::load<std::uint64_t>(cell.stamp.data())};
}

// Stores one joined cell per target node and key, with the original stamps. A hint may be the only copy of an
// acknowledged write, so it is removed only after delivery and never expires. Once the hints exceed `bytes_max`, new
// ones are rejected, are counted in dropped(), and do not count toward the write quorum. Optional hints are also
// dropped when the disk is full. Thread-safe under threads::Many.
template <class P>
class Hints {
public:
    using C = typename P::Conflict;
    using Counter = typename P::Threads::template Atomic<std::uint64_t>;

    Hints(engine::EngineOf<P>& engine, NodeMetadata& metadata, std::size_t bytes_max)
        : engine_(engine), updater_(engine), metadata_(metadata), bytes_max_(bytes_max) {}

    // Counts the hints that are already stored.
    Result<void> open() {
        return walk(prefix(StoredKey::all_hints()), [&](Bytes stored, const Cell& cell) {
            add(stored_bytes(stored, cell));
            has_long_stamps_ = has_long_stamps_ || has_long_stamp<C>(cell);
            return true;
        });
    }

    // Joins `cell` into the stored hint for this key. `now_us` is wall-clock time, or optional_hint. Returns Errc::full
    // if hint storage is full, and Errc::unavailable if the message predates the latest fence.
    Result<void> store_hint(const HintKey& hint_key, const Cell& cell, std::uint64_t now_us, bool sync,
                            engine::SyncBy sync_by = engine::SyncBy::commit) {
        std::string scratch;
        return put(hint_key, now_us, sync, cell.stamp.size() + cell.value.size(), joined(cell, scratch), bytes_max_,
                   sync_by);
    }

    using MakeCell = detail::FunctionRef<Result<Cell>(const Cell* current, std::string& scratch)>;

    // Stores the cell that make() returns, like ReplicaStore::update.
    Result<void> update(const HintKey& hint_key, MakeCell make, std::uint64_t now_us, bool sync, CellBuffer& result) {
        std::string scratch;
        const auto choose = [&](const Cell* existing, Cell& kept) -> engine::Decision {
            KVILT_TRY_ASSIGN(cell, make(existing, scratch));
            result.assign(cell);
            kept = *result.cell();
            return true;
        };
        return put(hint_key, now_us, sync, 0, choose, bytes_max_);
    }

    // Calls use(const Cell&) with the hint for `node`, if there is one.
    Result<bool> read(NodeId node, ShardId shard, Bytes key, UseCell use) const {
        return engine_.read_newest(StoredKey::hint(node, shard, key),
                                   [&](const Record& record) { use(unpack_hint(record.cell).cell); });
    }

    // Returns about `bytes_max` bytes of hints for `node`, starting after `after`, or at the first hint if it is null.
    Result<std::vector<Hint>> next(NodeId node, const Hint* after, std::size_t bytes_max) const {
        std::vector<Hint> found;
        std::size_t bytes = 0;
        Range range = prefix(StoredKey::hints(node));
        if (after != nullptr) range.from = std::string(StoredKey::hint(node, after->shard, after->key)) + '\0';
        KVILT_TRY(walk(std::move(range), [&](Bytes stored, const Cell& cell) {
            found.push_back(hint_of(stored, cell));
            bytes += stored_bytes(stored, cell);
            return bytes < bytes_max;
        }));
        return found;
    }

    // Removes a delivered hint, unless its cell has changed in the meantime.
    Result<void> remove_delivered(NodeId node, const Hint& hint, bool only_if_optional = false) {
        const StoredKey stored = StoredKey::hint(node, hint.shard, hint.key);
        std::size_t bytes = 0;
        const auto decide = [&](const Record* current, Cell& made) -> engine::Decision {
            if (current == nullptr || (only_if_optional && !is_optional(current))) return false;
            const Cell existing = unpack_hint(current->cell).cell;
            if (digest_of(existing) != digest_of(hint.cell())) return false;
            bytes = stored_bytes(stored, existing);
            metadata_.end_fallback_incarnation();
            made = Cell{.kind = RecordKind::tombstone};
            return true;
        };
        // Not synced: after a power loss, the hint is simply delivered again.
        KVILT_TRY_ASSIGN(gone, updater_.update_cold(stored, {}, decide, engine::SyncBy::caller));
        if (gone && only_if_optional) dropped_.fetch_add(1);
        if (gone) remove(bytes);
        return {};
    }

    // Removes the optional hints, whose targets then need anti-entropy. Returns whether there were any.
    bool drop_optional() {
        if (count() == 0 || detail::NoWait::is_active() || !may_have_optional_.exchange(false)) return false;
        const std::uint64_t before = dropped();
        Range range = prefix(StoredKey::all_hints());
        Result<void> done;
        for (bool more = true; done && std::exchange(more, false);) {
            std::vector<std::pair<NodeId, Hint>> found;
            std::size_t bytes = 0;
            done = walk(range, [&](Bytes stored, const Cell& cell) {
                found.emplace_back(StoredKey::node_of_hint(stored), hint_of(stored, cell));
                range.from.assign(stored).push_back('\0');
                return !(more = (bytes += stored_bytes(stored, cell)) >= 256_KiB);
            });
            for (const auto& [node, hint] : found)
                if (done) done = remove_delivered(node, hint, /*only_if_optional=*/true);
        }
        if (!done) may_have_optional_.store(true);
        return dropped() != before;
    }

    // Drops the optional hints. Passes the others for `node` to store() in payloads of cells, and removes them.
    Result<void> give_up(NodeId node, detail::FunctionRef<Result<void>(Bytes)> store) {
        drop_optional();
        for (std::vector<Hint> batch;;) {
            KVILT_TRY_ASSIGN(found, next(node, batch.empty() ? nullptr : &batch.back(), 256_KiB));
            if ((batch = std::move(found)).empty()) return {};
            std::string cells;
            for (const Hint& hint : batch) payload::append_cell(cells, hint.shard, hint.key, hint.cell());
            KVILT_TRY(store(cells));
            for (const Hint& hint : batch) KVILT_TRY(remove_delivered(node, hint));
        }
    }

    // Calls take() for each hint for which is_misaddressed() is true, and removes the hint.
    Result<void> take_misaddressed(detail::FunctionRef<bool(NodeId, ShardId, Bytes key)> is_misaddressed,
                                   detail::FunctionRef<Result<void>(NodeId, const Hint&)> take) {
        for (std::vector<std::pair<NodeId, Hint>> found;; found.clear()) {
            KVILT_TRY(walk(prefix(StoredKey::all_hints()), [&](Bytes stored, const Cell& cell) {
                const NodeId node = StoredKey::node_of_hint(stored);
                if (is_misaddressed(node, StoredKey::shard_of_hint(stored), StoredKey::key_of_hint(stored)))
                    found.emplace_back(node, hint_of(stored, cell));
                return found.size() < 1'000;
            }));
            if (found.empty()) return {};
            for (const auto& [node, hint] : found) {
                KVILT_TRY(take(node, hint));
                KVILT_TRY(remove_delivered(node, hint));
            }
        }
    }
    // Like store_hint(), for a hint that is being readdressed from another target. May exceed the size limit.
    Result<void> store_moved(const HintKey& hint_key, const Cell& cell, std::uint64_t now_us) {
        std::string scratch;
        return put(hint_key, now_us, false, 0, joined(cell, scratch), ~std::size_t{0});
    }

    // Returns whether open() found a hint for which has_long_stamp() is true.
    bool has_long_stamps() const noexcept { return has_long_stamps_; }
    std::uint64_t count() const noexcept { return count_.load(); }
    std::uint64_t bytes() const noexcept { return bytes_.load(); }
    std::uint64_t dropped() const noexcept { return dropped_.load(); }

private:
    static bool is_optional(const Record* hint) noexcept {
        return hint != nullptr && unpack_hint(hint->cell).since_us == optional_hint;
    }

    static Hint hint_of(Bytes stored, const Cell& cell) {
        return {StoredKey::shard_of_hint(stored), std::string(StoredKey::key_of_hint(stored)), std::string(cell.stamp),
                std::string(cell.value)};
    }

    // Returns a Choose function that joins `cell` with the stored hint.
    static auto joined(const Cell& cell, std::string& scratch) {
        return [&cell, &scratch](const Cell* existing, Cell& kept) -> engine::Decision {
            kept = cell;
            if (existing == nullptr || C::covers(cell, *existing)) return true;
            if (C::covers(*existing, cell)) return false;
            kept = C::join(*existing, cell, scratch);
            return true;
        };
    }

    using Choose = detail::FunctionRef<engine::Decision(const Cell* existing, Cell& kept)>;

    Result<void> put(const HintKey& hint_key, std::uint64_t now_us, bool sync, std::size_t estimated_bytes,
                     Choose choose, std::size_t bytes_max, engine::SyncBy sync_by = engine::SyncBy::commit) {
        if ((now_us == optional_hint && engine_.rejects_puts()) || bytes_.load() > bytes_max ||
            bytes_max - bytes_.load() < estimated_bytes) {
            dropped_.fetch_add(1);
            return failure(Errc::full, "store hint",
                           "this node's hint storage is full: start the nodes that are down, or raise hint_bytes_max");
        }
        const StoredKey stored = hint_key.stored();
        std::size_t before = 0;
        std::size_t after = 0;
        std::string scratch;
        const auto decide = [&](const Record* current, Cell& made) -> engine::Decision {
            const TimedCell existing = current == nullptr ? TimedCell{{}, now_us} : unpack_hint(current->cell);
            KVILT_TRY(metadata_.admit(hint_key.fence_epoch));
            before = current == nullptr ? 0 : stored_bytes(stored, existing.cell);
            Cell kept;
            KVILT_TRY_ASSIGN(wanted, choose(current == nullptr ? nullptr : &existing.cell, kept));
            if (!wanted && (now_us == optional_hint || !is_optional(current))) return false;
            if (!wanted) kept = existing.cell; // a quorum relies on it from now on
            after = stored_bytes(stored, kept);
            made = pack(kept, std::min(existing.since_us, now_us), scratch);
            return true;
        };
        // The hint is counted before its sync, because it exists even if that fails.
        KVILT_TRY_ASSIGN(written, updater_.update_cold(stored, {.sync = sync}, decide, engine::SyncBy::caller));
        if (written) {
            if (now_us == optional_hint) may_have_optional_.store(true);
            add(after);
            if (before != 0) remove(before);
        }
        if constexpr (P::durable) // a stored hint that covers this one may not be durable yet either
            if (sync_by == engine::SyncBy::commit && engine_.syncs({.sync = sync})) return engine_.sync();
        return {};
    }

    // A stored hint prefixes the stamp with its 8-byte creation time, which version 0.1.0 uses to expire old hints.
    static Cell pack(const Cell& cell, std::uint64_t since_us, std::string& scratch) {
        scratch.clear();
        coding::append(scratch, since_us);
        scratch.append(cell.stamp);
        const std::size_t stamp = scratch.size();
        scratch.append(cell.value);
        return {RecordKind::put, Bytes(scratch).substr(0, stamp), Bytes(scratch).substr(stamp)};
    }

    static std::size_t stored_bytes(Bytes stored, const Cell& cell) noexcept {
        return LogRecord::bytes_for(cell.stamp.size() + 8, stored.size(), cell.value.size());
    }

    Result<void> walk(Range range, VisitCell visit) const {
        auto scan = engine_.cursor(std::move(range), {}, KeySpace::all);
        for (typename engine::Scan<typename P::Storage>::Verified verified; scan.next();) {
            KVILT_TRY(scan.verify_current(verified)); // the receiver will compute a new checksum
            if (scan.key().size() < StoredKey::hint_prefix_bytes) continue;
            if (!visit(scan.key(), unpack_hint(scan.cell()).cell)) return {};
        }
        return scan.status();
    }

    void add(std::size_t bytes) noexcept {
        bytes_.fetch_add(bytes);
        count_.fetch_add(1);
    }
    void remove(std::size_t bytes) noexcept {
        bytes_.fetch_sub(bytes);
        count_.fetch_sub(1);
    }

    engine::EngineOf<P>& engine_;
    engine::Updater<typename P::Storage> updater_;
    NodeMetadata& metadata_;
    std::size_t bytes_max_;
    bool has_long_stamps_ = false;
    typename P::Threads::template Atomic<bool> may_have_optional_{true};
    Counter bytes_{0};
    Counter count_{0};
    Counter dropped_{0};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
