// Checks that a change feed replica is in the state that precedes a commit.
// docs/formats/maps.md
#pragma once

#include <kvilt/core/commit.hpp>
#include <kvilt/detail/backend/write_count.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/shards/feed_positions.hpp>

#include <algorithm>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::collections {

// With each commit, apply() records the name of the resulting state (see CommitLink) and the WriteCount that the
// replica has once the commit is written.
//
// Invariants:
//   1. A commit is applied only to a state that it follows.
//   2. Any other write makes the count differ from the recorded one. That includes a write that races with apply(),
//      because the count is read before the commit.
//   3. Every commit writes to the record's shard, so a crash leaves a prefix of the commits and a matching count.
//   4. The record counts only if it agrees with the position key. A position that kvilt 0.14 or the application has
//      written is trusted.
class ReplicaState {
public:
    template <class Backend>
    static Result<ReplicaState> read(Backend& backend, Bytes position_key) {
        ReplicaState state;
        state.count_ = detail::write_count(backend);
        std::optional<std::string> record;
        KVILT_TRY(detail::copy_value(backend, position_key, state.name_));
        KVILT_TRY(detail::copy_value(backend, replica_state_key, record));
        if (record && record->size() > sizeof(std::uint64_t)) {
            const Bytes name = Bytes(*record).substr(sizeof(std::uint64_t));
            if (!state.name_ && name.front() == '\0') state.name_ = name;
            if (state.name_ == name) state.recorded_ = coding::load<std::uint64_t>(record->data());
        }
        return state;
    }

    // Whether apply() has brought the replica to this state.
    bool is_recorded() const noexcept { return recorded_.has_value(); }

    // Returns true if the commit is to be applied, and false if it was the last one to be applied.
    template <class Backend>
    Result<bool> admit(Backend& backend, const Commit& commit, Bytes position_key) const {
        const std::vector<std::string>& follows = commit.link().follows;
        const bool is_first = std::ranges::count(follows, std::string()) != 0;
        if (is_first) {
            KVILT_TRY_ASSIGN(empty, is_empty(backend, position_key));
            if (empty) return true;
        }
        const bool is_intact = count_.shards == 0 || recorded_.value_or(0) == 0 || recorded_ == count_.records;
        if (is_intact && follows.empty()) return true;
        if (is_intact && name_ && !name_->empty()) {
            if (std::ranges::count(follows, *name_) != 0) return true;
            if (shards::is_same_state(*name_, follows.front(), commit.link().timelines)) return true;
            if (name_ == name_after(commit)) return false;
        }
        if (is_first)
            return failure(Errc::exists, "apply commit",
                           "the replica already holds data, which the source may not have: start with an empty store");
        if (!name_)
            return failure(Errc::history_unavailable, "apply commit",
                           "the replica has no position: fill an empty store with copy_and_subscribe(), or, if it "
                           "already has the source's earlier data, put the position at which the feed began under the "
                           "position key");
        return failure(Errc::history_unavailable, "apply commit",
                       std::string(is_intact ? "the commit does not follow the replica's position: subscribe to the "
                                               "replica's source from that position and apply every commit, or "
                                             : "something other than apply() has written to the replica, so it may "
                                               "differ from its source: ") +
                           "fill an empty store with copy_and_subscribe()");
    }

    // Must add the last record of the batch.
    void add_record(Batch& records, const Commit& commit) const {
        std::uint64_t after = count_.records + 1;
        records.for_each([&](const LogRecord& record) {
            after += record.kind() == RecordKind::range_tombstone ? count_.shards : 1;
        });
        std::string value;
        coding::append(value, count_.shards == 0 ? std::uint64_t{0} : after);
        records.add({.key = replica_state_key, .cell = {.value = value.append(name_after(commit))}});
    }

private:
    static const std::string& name_after(const Commit& commit) noexcept {
        return commit.position().empty() ? commit.link().chunk : commit.position();
    }

    // Collections without rows do not count, because a program may open its collections before it subscribes.
    template <class Backend>
    Result<bool> is_empty([[maybe_unused]] Backend& backend, Bytes position_key) const {
        [[maybe_unused]] const auto is_data = [&](Bytes key) {
            return key != replica_state_key && key != position_key && !is_catalogue_key(key);
        };
        if constexpr (Provides<Backend, Capability::ordered_keys>) {
            for (std::size_t shard = 0; shard < collections::shard_count(backend); ++shard) {
                auto rows = collections::shard_cursor(backend, shard, all());
                while (rows.next())
                    if (is_data(rows.key())) return false;
                KVILT_TRY(rows.status());
            }
            return true;
        } else if constexpr (Provides<Backend, Trait::embedded> && !Provides<Backend, Capability::replicated> &&
                             !Provides<Backend, Trait::in_transaction> && !Provides<Backend, Trait::type_erased>) {
            for (std::size_t shard = 0; shard < backend.engine_count(); ++shard)
                if (backend.engine_at(shard).may_hold_key(is_data)) return false;
            return true;
        } else {
            return !name_ && count_.records == 0;
        }
    }

    detail::WriteCount count_{};
    std::optional<std::string> name_{};
    std::optional<std::uint64_t> recorded_{}; // 0 if the backend did not count
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
