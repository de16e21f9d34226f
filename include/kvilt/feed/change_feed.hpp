// A change feed: reads the commits of all shards of a store, each shard in its order, and joins the parts of batches.
// docs/decisions/0036-followers-read-the-log.md
#pragma once

#include <kvilt/core/commit.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/read/commit_reader.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/feed/positions.hpp>
#include <kvilt/detail/shards/batch_parts.hpp>

#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// Returned by subscribe(). Movable, for one thread at a time. The store may be moved. Once it is closed or
// destroyed, next() fails with Errc::closed, and position() still works.
template <class Backend>
class ChangeFeed {
    using P = typename Backend::Policies;

public:
    using Positions = std::vector<engine::HistoryPosition>;

    static Result<ChangeFeed> open(detail::BackendRef<Backend> backend, const Positions& positions) {
        KVILT_TRY(backend.check());
        ChangeFeed feed(std::move(backend));
        for (std::size_t shard = 0; shard < feed.shards_; ++shard) {
            auto& engine = feed.backend_->engine_at(shard);
            KVILT_TRY_ASSIGN(reader, engine::CommitReader<P>::open(engine, positions[shard]));
            KVILT_TRY(reader.peek(engine.last_sequence())); // finds a gap at once
            feed.readers_->push_back(std::move(reader));
            feed.durable_.push_back(positions[shard].seen);
        }
        feed.note_position();
        return feed;
    }

    // Returns the next commit, or nothing if this feed has shown all that were made before the call. First makes
    // durable what it shows: after a power loss the store could otherwise lack what a subscriber has.
    // Errc::gap: the store no longer has the next changes.
    [[nodiscard]] Answer<std::optional<Commit>> next() {
        KVILT_TRY(backend_.check());
        KVILT_TRY(creator_.check_is_current());
        if (!has_more()) KVILT_TRY(make_durable());
        for (std::size_t count = 0; count < shards_; ++count) {
            next_shard_ = (next_shard_ + 1) % shards_; // so that no shard waits for the others
            if ((*readers_)[next_shard_].seen() >= durable_[next_shard_]) continue;
            KVILT_TRY_ASSIGN(records, take_from(next_shard_));
            Commit commit(std::move(records));
            note_position();
            commit.set_position(position_);
            return std::optional(std::move(commit));
        }
        return std::optional<Commit>();
    }

    // The same, but waits for the next commit, at most so long. The thread sleeps meanwhile.
    [[nodiscard]] Answer<std::optional<Commit>> next(Duration wait_at_most) {
        static_assert(P::Threads::many, "kvilt: only one thread may use this store, so no change can come while it "
                                        "waits. Call next() without a time, or use threads::Many.");
        constexpr std::uint64_t pause_us_max = 2'000;
        KVILT_TRY(backend_.check());
        Clock& clock = *backend_->engine_at(0).disk().environment.clock;
        const std::uint64_t begin_us = to_us(clock.monotonic_time());
        for (std::uint64_t pause_us = 50;; pause_us = std::min(2 * pause_us, pause_us_max)) {
            auto commit = next();
            if (!commit.has_value() || *commit) return commit;
            const std::uint64_t waited_us = to_us(clock.monotonic_time()) - begin_us;
            const auto limit_us = static_cast<std::uint64_t>(std::max<std::int64_t>(0, wait_at_most.count()));
            if (waited_us >= limit_us) return commit;
            clock.sleep_for(from_us(std::min(pause_us, limit_us - waited_us)));
        }
    }

    // Whether next() has more to return without looking for what is new. A busy program always has something new.
    [[nodiscard]] bool has_more() const noexcept {
        if (!readers_.is_open()) return false;
        for (std::size_t shard = 0; shard < shards_; ++shard)
            if ((*readers_)[shard].seen() < durable_[shard]) return true;
        return false;
    }

    // Where subscribe() goes on after the last commit that next() has returned: a few bytes, for any subscriber of this
    // store.
    [[nodiscard]] std::string position() const { return position_; }

private:
    using Readers = std::vector<engine::CommitReader<P>>;

    explicit ChangeFeed(detail::BackendRef<Backend> backend)
        : backend_(std::move(backend)), shards_(backend_->engine_count()),
          readers_(backend_.lifetime(), [] { return Readers(); }) {}

    void note_position() {
        Positions positions;
        for (const auto& reader : *readers_) positions.push_back(reader.position());
        position_ = cluster::encode_positions(positions);
    }

    // Notes what is published, at a moment when no batch is written to some shards only, and syncs it. Then no power
    // loss takes away a part of it, nor anything before.
    Result<void> make_durable() {
        std::vector<Sequence> published = engine::last_sequences(*backend_);
        if (published == durable_) return {};
        KVILT_TRY(backend_->sync());
        durable_ = std::move(published);
        return {};
    }

    // Returns the next commit of `shard`, or one that must come before it. Commits depend only on earlier commits, so
    // the search visits each shard at most once, unless the history is damaged.
    Result<Batch> take_from(std::size_t shard) {
        for (std::size_t visited = 0; visited < shards_; ++visited) {
            KVILT_TRY_ASSIGN(frame, (*readers_)[shard].peek(durable_[shard]));
            if (frame->kind != FrameKind::part) return take({&shard, 1}, false);
            const Bytes parts = descriptor_of(*frame);
            KVILT_TRY_ASSIGN(before, find_shard_to_read_first(parts));
            if (!before) return join(parts, shard);
            shard = *before;
        }
        return damaged_batch();
    }

    static std::unexpected<Error> damaged_batch() {
        return engine::history_gap("a batch over several shards is damaged");
    }

    static Bytes descriptor_of(const Frame& part) noexcept { return first(part.records).value(); }

    // Each part names all parts with their first sequences, and the shards that a transaction has read with the last
    // ones. Returns a shard that has not come there yet.
    Result<std::optional<std::size_t>> find_shard_to_read_first(Bytes parts) {
        std::optional<std::size_t> late;
        std::optional<Error> error;
        const auto descriptor = cluster::BatchParts::parse(parts);
        if (!descriptor || !descriptor->shard_count_fits(shards_)) return damaged_batch();
        descriptor->all_of([&](std::size_t shard, Sequence needed) {
            if ((*readers_)[shard].seen() >= needed) return true;
            const auto frame = (*readers_)[shard].peek(needed);
            if (!frame)
                error = frame.error();
            else if ((*frame)->kind != FrameKind::part || descriptor_of(**frame) != parts)
                late = shard;
            return !error && !late;
        });
        if (error) return std::unexpected(std::move(*error));
        return late;
    }

    // All shards of the batch have come to their parts. The descriptor was read from `origin`.
    Result<Batch> join(Bytes descriptor, std::size_t origin) {
        const auto parts = cluster::BatchParts::parse(descriptor);
        std::vector<std::size_t> shards;
        parts->all_of([&](std::size_t shard, Sequence first) {
            if ((*readers_)[shard].seen() < first) shards.push_back(shard);
            return true;
        });
        // Otherwise the feed would never pass this part, or would pass one part twice.
        const auto occurs_once = [&](std::size_t shard) { return std::ranges::count(shards, shard) == 1; };
        if (!occurs_once(origin) || !std::ranges::all_of(shards, occurs_once)) return damaged_batch();
        return take(shards, true);
    }

    // Copies the records of the frames that peek() has returned for these shards, and goes on behind them.
    Result<Batch> take(std::span<const std::size_t> shards, bool has_descriptors) {
        std::vector<Bytes> parts;
        for (const std::size_t shard : shards) {
            KVILT_TRY_ASSIGN(frame, (*readers_)[shard].peek(durable_[shard]));
            parts.push_back(frame->records);
            if (has_descriptors) pass(parts.back());
        }
        Batch records;
        while (add_until_erased_range(parts, records)) {
        }
        for (const std::size_t shard : shards) (*readers_)[shard].advance();
        return records;
    }

    // All parts of a batch have the ranges that it erases, and each stands for one change. What comes before it in one
    // part comes before it in the batch. Returns whether there was a range.
    static bool add_until_erased_range(std::span<Bytes> parts, Batch& to) {
        const LogRecord* range = nullptr;
        for (Bytes& part : parts) {
            while (!part.empty() && first(part).kind() != Kind::range_tombstone) {
                to.add(first(part).record());
                pass(part);
            }
            if (part.empty()) continue;
            range = &first(part);
            pass(part);
        }
        if (range != nullptr) to.add(range->record());
        return range != nullptr;
    }
    static const LogRecord& first(Bytes records) noexcept {
        return *reinterpret_cast<const LogRecord*>(records.data());
    }
    static void pass(Bytes& records) noexcept { records.remove_prefix(first(records).bytes()); }

    detail::BackendRef<Backend> backend_;
    std::size_t shards_;
    detail::Lease<Readers> readers_; // one for each shard; they keep WAL files open
    std::string position_{};
    std::vector<Sequence> durable_{}; // of each shard: up to here its commits may be shown
    std::size_t next_shard_ = 0;
    detail::CreatorProcess creator_{};
};

} // namespace kvilt
