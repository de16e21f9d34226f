// Erases key ranges, using point tombstones for a few keys and a range tombstone for many.
// docs/decisions/0034-delete-key-ranges-with-range-tombstones.md
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/engine/read/commits_since.hpp>

#include <algorithm>
#include <optional>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Finds the keys of ranges in one engine, unless they deserve a range tombstone.
template <class P>
class FewKeys {
public:
    // `keys` and `value_bytes` have already been found in other engines.
    explicit FewKeys(Engine<P>& engine, std::size_t keys = 0, std::size_t value_bytes = 0)
        : engine_(engine), keys_(keys), value_bytes_(value_bytes) {}

    // Calls use(Bytes) with each key. Returns false as soon as there are too many.
    template <class Use>
    Result<bool> find(Range range, Use use) {
        const std::size_t keys_max = std::max(range_tombstone_keys_min, live_tombstones(engine_.state()));
        auto scan = engine_.cursor(std::move(range), {}, KeySpace::all);
        for (; scan.next(); ++keys_) {
            if constexpr (P::tables) value_bytes_ += scan.value().size();
            if (keys_ >= keys_max || value_bytes_ >= range_tombstone_bytes_min) return false;
            use(scan.key());
        }
        KVILT_TRY(scan.status());
        return true;
    }
    std::size_t value_bytes() const noexcept { return value_bytes_; }

private:
    // Every range tombstone slows down later reads and range erases, and causes maintenance to rewrite files. Programs
    // often erase thousands of small ranges in a row, so small ranges are erased key by key. A range tombstone is
    // written only if it would cover more than max(range_tombstone_keys_min, number of live range tombstones) keys.
    static constexpr std::size_t range_tombstone_keys_min = 64;
    // An LSM store also writes one if the values add up to this size. Compaction can tell how much data a range
    // tombstone covers, but not how much a point tombstone does, and would leave a few large values on disk for long.
    static constexpr std::size_t range_tombstone_bytes_min = 1_MiB;

    static std::size_t live_tombstones(State<P>& state) {
        const typename Engine<P>::Pin pin(state.epochs);
        const RangeTombstonesPtr* live = nullptr;
        if constexpr (P::tables)
            live = &state.current_view().range_tombstones;
        else
            live = state.range_tombstones();
        return live == nullptr || *live == nullptr ? 0 : (*live)->elements().size();
    }

    Engine<P>& engine_;
    std::size_t keys_, value_bytes_;
};

// Tries to erase the keys in a set of ranges individually. This succeeds if there are few keys and no other thread
// writes to the ranges in the meantime. `Local` is an engine or a router over shards.
template <class Local>
class RangeEraser {
    using P = typename Local::Policies;
    using Engine = engine::Engine<P>;

public:
    RangeEraser(Local& backend, const Batch& ranges) : backend_(backend) {
        ranges.for_each([this](const LogRecord& record) { ranges_.emplace_back(record); });
        for (std::size_t shard = 0; shard < backend.engine_count(); ++shard)
            changes_.push_back(begin(backend.engine_at(shard).state()));
    }

    // Erases the ranges key by key. Returns false without erasing anything if they contain too many keys, or if another
    // thread may have written to them concurrently.
    Result<bool> erase(const WriteOptions& options) {
        KVILT_TRY(Engine::check_sync(options));
        for (std::size_t shard = 0; shard < changes_.size(); ++shard) {
            Engine& engine = backend_.engine_at(shard);
            KVILT_TRY(engine.resume_if_disk_was_full());
            KVILT_TRY(engine.state().health.check_writable());
            KVILT_TRY_ASSIGN(few, find_few(engine));
            if (!few) return false;
        }
        // Commit even if no scan found a key, unless there was only one scan. Each scan used its own snapshot, so a
        // concurrent batch may have moved an entry out of a range or shard before we scanned it, and into one that we
        // had already scanned. Only the commit's validation can detect that.
        if (!keys_.empty() || changes_.size() * ranges_.size() > 1) {
            KVILT_TRY_ASSIGN(committed, commit(options));
            if (!committed) return false;
        }
        if constexpr (P::durable)
            if (options.sync && keys_.empty()) KVILT_TRY(backend_.sync()); // earlier erases may not be durable yet
        return true;
    }

private:
    static CommitCursor begin(const State<P>& state) {
        CommitCursor now = CommitCursor::at(state.log->end());
        now.seen = state.published.load();
        return now;
    }

    Result<bool> find_few(Engine& engine) {
        FewKeys few(engine, keys_.count(), value_bytes_);
        const auto add = [this](Bytes key) { keys_.add({.key = key, .cell = {.kind = RecordKind::tombstone}}); };
        for (const RangeTombstone& one : ranges_) {
            KVILT_TRY_ASSIGN(are_few, few.find({one.from, one.to.empty() ? std::nullopt : std::optional(one.to)}, add));
            if (!are_few) return false;
        }
        value_bytes_ = few.value_bytes();
        return true;
    }

    Result<bool> commit(const WriteOptions& options) {
        const auto unchanged = [this]() -> Result<bool> {
            for (std::size_t shard = 0; shard < changes_.size(); ++shard)
                if (!is_unchanged(shard)) return false;
            return true;
        };
        if constexpr (Provides<Local, Capability::sharded>) {
            std::vector<std::size_t> all;
            while (all.size() < changes_.size()) all.push_back(all.size());
            return backend_.commit_if(keys_, unchanged, options, std::move(all));
        } else {
            return backend_.commit_if(keys_, unchanged, options);
        }
    }

    // Returns true if no put has gone into the ranges on this shard since the erase began. The writer lock is held, so
    // the check gives up and returns false after a fixed number of commits.
    bool is_unchanged(std::size_t shard) {
        constexpr std::size_t commits_max = 1'000;
        const auto writes_to_ranges = [this](const LogRecord& record) {
            if (record.kind() != RecordKind::put) return false;
            for (const RangeTombstone& one : ranges_)
                if (one.contains(record.key())) return true;
            return false;
        };
        const State<P>& state = backend_.engine_at(shard).state();
        return commits_since(state, changes_[shard], commits_max, writes_to_ranges) == Changes::none;
    }

    Local& backend_;
    std::vector<RangeTombstone> ranges_{};
    std::vector<CommitCursor> changes_{}; // one for each shard
    Batch keys_{};
    std::size_t value_bytes_ = 0;
};

// Atomically erases every key covered by `ranges`, a batch that contains only range tombstones.
template <class Local>
Result<void> erase_ranges(Local& backend, const Batch& ranges, const WriteOptions& options) {
    KVILT_TRY(ranges.check());
    if constexpr (Local::Policies::ordered) {
        KVILT_TRY_ASSIGN(erased, RangeEraser<Local>(backend, ranges).erase(options));
        if (erased) return {};
    }
    return backend.commit(ranges, Always(), options);
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
