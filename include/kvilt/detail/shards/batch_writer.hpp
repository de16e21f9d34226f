// Cross-shard batches, which are applied to all of their shards or to none, even across a crash.
// docs/decisions/0002-commit-cross-shard-batches-without-a-commit-record.md
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/event_hook.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/shards/batch_parts.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::shards {

// There is no coordinator log. The batch is split into one part per shard, and each part goes into that shard's own
// log, preceded by a descriptor (BatchParts) that lists all the parts.
//
// 1. The writer locks of all involved shards are acquired in ascending order, and held until every part is published.
//    Snapshots take the writer locks too, so a snapshot sees either the whole batch or none of it.
// 2. Every part is staged before any is written, written before any is committed, and committed before any is
//    published. Running out of memory or room therefore leaves no trace, and a failed write undoes no commit.
// 3. The descriptor holds the first sequence of each part, and the last sequence of each shard that was only read.
//    Recovery keeps the batch only if every one of those shards has reached its sequence (see ShardOpener).
// 4. If one part cannot be written, all shards of the batch become read-only. Otherwise a later record could reach the
//    sequence of the missing part, and make the batch look complete.
// 5. A durable write syncs all shards (see Router::synced()), so dropping an incomplete batch never discards a synced
//    write.
template <class P>
class BatchWriter {
public:
    using Engine = engine::Engine<P>;
    struct Part {
        std::size_t shard;
        Batch records;
    };

    explicit BatchWriter(const std::vector<std::unique_ptr<Engine>>& shards) : shards_(shards) {}

    // Applies `parts` if `holds()` returns true, and returns the result of that check. `read` lists the additional
    // shards that the check depends on. Both vectors are sorted by shard.
    template <class Condition>
    Result<bool> apply(const std::vector<Part>& parts, const std::vector<std::size_t>& read, Condition&& holds,
                       const WriteOptions& options) {
        detail::UniqueLock writing(mutex_);
        for (;;) {
            bool applied = false;
            KVILT_TRY_ASSIGN(blocked, try_apply(parts, read, holds, applied));
            if (blocked == nullptr && !applied) return false;
            if (blocked == nullptr) break;
            // Unlock while waiting for room. We may be waiting for a transaction that needs this mutex to commit.
            writing.unlock();
            KVILT_TRY(blocked->maintenance().wait_for_room());
            writing.lock();
        }
        for (const Part& part : parts) {
            Engine& shard = *shards_[part.shard];
            KVILT_TRY(shard.after_commit(shard.state().log->end(), part.records.bytes().size(), options));
        }
        return true;
    }

    // Holding this mutex blocks all cross-shard batches.
    auto& mutex() noexcept { return mutex_; }

private:
    using Mutex = detail::HookDeferringMutex<typename P::Threads::Mutex>;
    using Staged = typename engine::Writer<P>::Staged;
    using Locks = std::vector<std::unique_lock<typename engine::State<P>::WriterMutex>>;

    // Acquires the writer locks of these shards in ascending order, as Router::take_snapshot() does.
    Locks lock(const std::vector<Part>& parts, const std::vector<std::size_t>& read) const
        KVILT_RETURNS_HOLDING(engine::writer_lock) {
        KVILT_ASSERT(std::is_sorted(read.begin(), read.end()));
        Locks locks;
        auto next = read.begin();
        const auto lock_read = [&](std::size_t end) {
            for (; next != read.end() && *next < end; ++next) locks.emplace_back(shards_[*next]->state().writer);
        };
        for (const Part& part : parts) {
            KVILT_ASSERT(&part == parts.data() || (&part - 1)->shard < part.shard); // invariant 1
            lock_read(part.shard);
            KVILT_ASSERT(next == read.end() || *next != part.shard); // the shard would be locked twice
            locks.emplace_back(shards_[part.shard]->state().writer);
        }
        lock_read(shards_.size());
        return locks;
    }

    // Returns the shard that must make room before the batch can be retried, or null if the attempt has finished.
    template <class Condition>
    Result<Engine*> try_apply(const std::vector<Part>& parts, const std::vector<std::size_t>& read, Condition& holds,
                              bool& applied) KVILT_REQUIRES(mutex_) KVILT_EXCLUDES(engine::writer_lock) {
        const auto locks = lock(parts, read);
        const std::size_t descriptor_bytes =
            P::durable ? LogRecord::bytes_for(0, 0, BatchParts::bytes_for(parts.size() + read.size())) : 0;
        for (const Part& part : parts) {
            Engine& shard = *shards_[part.shard];
            const std::size_t bytes = descriptor_bytes + part.records.bytes().size();
            KVILT_TRY_ASSIGN(ready, shard.writer().prepare(bytes, part.records.grows()));
            if (!ready) return &shard;
        }
        KVILT_TRY_ASSIGN(held, holds());
        applied = held;
        if (!held) return nullptr;
        const std::vector<Staged> staged = stage(parts, read, descriptor_bytes);
        KVILT_TRY(commit(parts, staged));
        for (std::size_t part = 0; part < parts.size(); ++part) writer_of(parts[part]).publish(staged[part]);
        if constexpr (P::tables)
            for (const Part& part : parts) writer_of(part).freeze_when_full();
        return nullptr;
    }

    engine::Writer<P>& writer_of(const Part& part) const { return shards_[part.shard]->writer(); }

    // Stages every part, which performs all allocations. If one throws, the parts already staged are rolled back.
    std::vector<Staged> stage(const std::vector<Part>& parts, const std::vector<std::size_t>& read,
                              std::size_t descriptor_bytes) KVILT_REQUIRES(engine::writer_lock) {
        BatchParts descriptor;
        for (const std::size_t shard : read) descriptor.add(shard, shards_[shard]->state().published.load());
        for (const Part& part : parts) descriptor.add(part.shard, shards_[part.shard]->state().published.load() + 1);
        std::vector<Staged> staged;
        staged.reserve(parts.size());
        KVILT_TRY_BLOCK {
            for (const Part& part : parts) staged.push_back(stage(part, descriptor, descriptor_bytes));
        }
        KVILT_CATCH(...) {
            for (std::size_t part = 0; part < staged.size(); ++part) writer_of(parts[part]).roll_back(staged[part]);
            detail::rethrow();
        }
        return staged;
    }

    Staged stage(const Part& part, const BatchParts& descriptor, std::size_t descriptor_bytes)
        KVILT_REQUIRES(engine::writer_lock) {
        const Bytes records = part.records.bytes();
        shards_[part.shard]->state().active->has_parts = P::durable;
        return writer_of(part).stage(P::durable ? FrameKind::part : FrameKind::records,
                                     descriptor_bytes + records.size(), part.records.count(),
                                     [&](char* at, Sequence first) {
                                         if constexpr (P::durable)
                                             LogRecord::write(at, {.cell = {.value = descriptor.bytes()}});
                                         engine::Writer<P>::copy_numbered(at + descriptor_bytes, records, first);
                                     });
    }

    Result<void> commit(const std::vector<Part>& parts, const std::vector<Staged>& staged)
        KVILT_REQUIRES(engine::writer_lock) {
        if constexpr (P::durable) {
            KVILT_TRY(prepare_commits(parts, staged));
            for (const Part& part : parts) shards_[part.shard]->state().log->finish_commit();
        } else { // a log in memory cannot fail
            for (std::size_t part = 0; part < parts.size(); ++part) (void)writer_of(parts[part]).commit(staged[part]);
        }
        return {};
    }

    // Writes every part to its log. If one fails, all are rolled back and their shards become read-only (invariant 4).
    Result<void> prepare_commits(const std::vector<Part>& parts, const std::vector<Staged>& staged)
        KVILT_REQUIRES(engine::writer_lock) {
        for (std::size_t failed = 0; failed < parts.size(); ++failed) {
            auto& log = *shards_[parts[failed].shard]->state().log;
            const Frame& frame = staged[failed].frame;
            KVILT_ASSERT(frame.position == log.end());
            auto prepared = log.prepare_commit(frame.kind, frame.records.size());
            if (prepared) continue;
            for (std::size_t part = 0; part < parts.size(); ++part) {
                engine::State<P>& state = shards_[parts[part].shard]->state();
                state.health.reject_writes_after(prepared.error());
                if (part < failed) state.log->abort_commit(prepared.error());
                writer_of(parts[part]).unstage(staged[part]);
            }
            return prepared;
        }
        return {};
    }

    const std::vector<std::unique_ptr<Engine>>& shards_;
    [[KVILT_NO_UNIQUE_ADDRESS]] detail::CheckedMutex<Mutex> mutex_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::shards
