// Erases ranges of keys: few keys one by one, many by a range tombstone.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/engine/read/commits_since.hpp>

#include <algorithm>
#include <optional>
#include <vector>

namespace kvilt::engine {

// Erases the keys of some ranges one by one, if there are few, and nobody writes to the ranges meanwhile. `Local` is an
// engine or a router over shards.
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

    // Returns false if there are many keys, or if another thread has written to the ranges.
    Result<bool> erase(const WriteOptions& options) {
        KVILT_TRY(Engine::check_sync(options));
        for (std::size_t shard = 0; shard < changes_.size(); ++shard) {
            Engine& engine = backend_.engine_at(shard);
            KVILT_TRY(engine.state().health.check_writable());
            KVILT_TRY_ASSIGN(few, find_few(engine));
            if (!few) return false;
        }
        // Each scan had its own snapshot. Even if all were empty, a key may have moved from a range or shard that was
        // not yet scanned to one that already was. Only the commit detects that.
        if (!keys_.empty() || changes_.size() * ranges_.size() > 1) {
            KVILT_TRY_ASSIGN(committed, commit(options));
            if (!committed) return false;
        }
        if constexpr (P::durable)
            if (options.sync && keys_.empty()) KVILT_TRY(backend_.sync()); // the earlier erases may not be durable
        return true;
    }

private:
    // Each range tombstone costs later reads and the next ones time, and maintenance rewrites files because of them.
    // But programs also erase thousands of small ranges in a row. So a tombstone must hide more keys than this, and
    // more than there are live tombstones.
    static constexpr std::size_t keys_least = 64;

    static CommitCursor begin(const State<P>& state) {
        CommitCursor now = CommitCursor::at(state.log->end());
        now.seen = state.published.load();
        return now;
    }

    static std::size_t live_tombstones(State<P>& state) {
        const typename Engine::Pin pin(state.epochs);
        const RangeTombstonesPtr* live = nullptr;
        if constexpr (P::tables)
            live = &state.current_view().range_tombstones;
        else
            live = state.range_tombstones();
        return live == nullptr || *live == nullptr ? 0 : (*live)->elements().size();
    }

    Result<bool> find_few(Engine& engine) {
        const std::size_t keys_max = std::max(keys_least, live_tombstones(engine.state()));
        for (const RangeTombstone& one : ranges_) {
            auto scan =
                engine.cursor({one.from, one.to.empty() ? std::nullopt : std::optional(one.to)}, {}, KeySpace::all);
            while (scan.next()) {
                if (keys_.count() >= keys_max) return false;
                keys_.add({.key = scan.key(), .cell = {.kind = Kind::tombstone}});
            }
            KVILT_TRY(scan.status());
        }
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

    // Runs with the writer lock held, so it does not look at many commits.
    bool is_unchanged(std::size_t shard) {
        constexpr std::size_t commits_max = 1'000;
        const auto writes_to_ranges = [this](const LogRecord& record) {
            if (record.kind() != Kind::put) return false;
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
};

// Erases all keys in the range tombstones of which `ranges` consists, at one moment.
template <class Local>
Result<void> erase_ranges(Local& backend, const Batch& ranges, const WriteOptions& options) {
    KVILT_TRY(ranges.check());
    if constexpr (Local::Policies::ordered) {
        KVILT_TRY_ASSIGN(erased, RangeEraser<Local>(backend, ranges).erase(options));
        if (erased) return {};
    }
    return backend.commit(ranges, Always(), options);
}

} // namespace kvilt::engine
