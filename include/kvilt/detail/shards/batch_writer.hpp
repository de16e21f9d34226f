// Batches that span several shards: all shards get their part or none does, also across a crash.
// docs/decisions/0002-batches-over-shards.md
#pragma once

#include <kvilt/detail/core/event_hook.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/shards/batch_parts.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <utility>
#include <vector>

namespace kvilt::cluster {

template <class P>
class BatchWriter {
public:
    using Engine = engine::Engine<P>;
    struct Part {
        std::size_t shard;
        Batch records;
    };

    explicit BatchWriter(const std::vector<std::unique_ptr<Engine>>& shards) : shards_(shards) {}

    // Every part lists all parts with their first sequences, and the shards in `read` with their last ones. Recovery
    // keeps a batch only if it finds all of them. Returns whether holds() was true.
    template <class Condition>
    Result<bool> apply(const std::vector<Part>& parts, const std::vector<std::size_t>& read, Condition&& holds,
                       const WriteOptions& options) {
        std::unique_lock writing(mutex_);
        for (;;) {
            bool applied = false;
            KVILT_TRY_ASSIGN(blocked, try_apply(parts, read, holds, applied));
            if (blocked == nullptr && !applied) return false;
            if (blocked == nullptr) break;
            writing.unlock(); // this thread may wait for a transaction, whose commit needs the mutex
            KVILT_TRY(blocked->maintenance().wait_for_room());
            writing.lock();
        }
        for (const Part& part : parts) {
            Engine& shard = *shards_[part.shard];
            KVILT_TRY(shard.after_commit(shard.state().log->end(), part.records.bytes().size(), options));
        }
        return true;
    }

    // While a thread holds it, no batch is written.
    auto& mutex() noexcept { return mutex_; }

private:
    using Staged = typename engine::Writer<P>::Staged;
    using Locks = std::vector<std::unique_lock<typename P::Threads::Mutex>>;

    // Locks the writers of these shards in the order of their numbers, as Router::take_snapshot() does.
    Locks lock(const std::vector<Part>& parts, const std::vector<std::size_t>& read) const {
        Locks locks;
        auto next = read.begin();
        const auto lock_read = [&](std::size_t end) {
            for (; next != read.end() && *next < end; ++next) locks.emplace_back(shards_[*next]->state().writer);
        };
        for (const Part& part : parts) {
            lock_read(part.shard);
            locks.emplace_back(shards_[part.shard]->state().writer);
        }
        lock_read(shards_.size());
        return locks;
    }

    // Returns null, or the shard that must first make room in memory.
    template <class Condition>
    Result<Engine*> try_apply(const std::vector<Part>& parts, const std::vector<std::size_t>& read, Condition& holds,
                              bool& applied) {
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

    // Allocates all memory before the first part is written to a log, so that either all parts are written or none.
    std::vector<Staged> stage(const std::vector<Part>& parts, const std::vector<std::size_t>& read,
                              std::size_t descriptor_bytes) {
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
            kvilt::detail::rethrow();
        }
        return staged;
    }

    Staged stage(const Part& part, const BatchParts& descriptor, std::size_t descriptor_bytes) {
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

    // If one part cannot be written, the other shards of the batch refuse further writes. Recovery regards a part as
    // present if its shard has reached the part's sequence, so a later record could hide that a part is missing.
    Result<void> commit(const std::vector<Part>& parts, const std::vector<Staged>& staged) {
        for (std::size_t failed = 0; failed < parts.size(); ++failed) {
            auto committed = writer_of(parts[failed]).commit(staged[failed]);
            if (committed) continue;
            for (std::size_t part = 0; part < parts.size(); ++part) {
                if (part == failed) continue;
                engine::State<P>& state = shards_[parts[part].shard]->state();
                state.health.refuse_writes_after(committed.error());
                if constexpr (P::durable)
                    if (part < failed) state.log->roll_back(staged[part].frame.position, committed.error());
                writer_of(parts[part]).unstage(staged[part]);
            }
            return std::unexpected(std::move(committed).error());
        }
        return {};
    }

    const std::vector<std::unique_ptr<Engine>>& shards_;
    [[no_unique_address]] kvilt::detail::HookDeferringMutex<typename P::Threads::Mutex> mutex_{};
};

} // namespace kvilt::cluster
