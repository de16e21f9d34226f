// ChangeFeed reads each shard's commits in order from the WAL and reassembles batches that span shards.
// docs/decisions/0036-serve-change-feeds-from-the-wal-and-its-archived-segments.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/commit.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/detail/backend/clock_shift.hpp>
#include <kvilt/detail/engine/any_engines.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/shards/batch_parts.hpp>
#include <kvilt/detail/shards/feed_positions.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// A stream of the commits made to a store. Obtain one from subscribe() or copy_and_subscribe().
///
/// A feed can be moved, and only one thread at a time may use it. It remains valid if the store is moved. Once the
/// store is closed or destroyed, next() fails with Errc::closed, but position() still works.
template <class Backend>
class ChangeFeed {
public:
    /// @cond
    using Positions = std::vector<detail::engine::HistoryPosition>;

    static Result<ChangeFeed> open(detail::BackendRef<Backend> backend,
                                   std::unique_ptr<detail::engine::AnyHistory> history, const Positions& positions,
                                   std::vector<std::string> entries = {}) {
        const auto pass = backend.enter();
        KVILT_TRY(backend.check(pass));
        ChangeFeed feed(std::move(backend), std::move(history));
        for (std::size_t shard = 0; shard < feed.shards_; ++shard) {
            KVILT_TRY_ASSIGN(reader, feed.history_->read_from(shard, positions[shard]));
            feed.readers_->push_back(std::move(reader));
            feed.durable_.push_back(positions[shard].seen);
        }
        feed.note_position();
        feed.link_ = {.follows = {detail::shards::encode_positions(positions), feed.position_},
                      .entries = std::move(entries)};
        if (std::ranges::max(feed.durable_) == 0) feed.link_.follows.emplace_back();
        for (std::size_t shard = 0; shard < feed.shards_; ++shard)
            (*feed.readers_)[shard]->add_timelines(feed.link_.timelines);
        return feed;
    }
    /// @endcond

    /// Returns the next commit without waiting, or an empty optional if the feed has caught up.
    ///
    /// The commit is made durable before it is returned, so a power loss can never leave the subscriber ahead of the
    /// store.
    ///
    /// @retval Errc::history_unavailable The next changes have been discarded or are damaged, or were made by a bulk
    ///     load. Use copy_and_subscribe() to start over.
    /// @retval Errc::read_only The log could not be synced because an earlier write failed.
    /// @retval Errc::io The log could not be read or synced.
    /// @retval Errc::full The disk filled up while the log was being synced.
    /// @retval Errc::not_found The store's files were deleted while it was open.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<std::optional<Commit>> next() {
        const auto pass = backend_.enter();
        KVILT_TRY(backend_.check(pass));
        if (!history_->is_on())
            return detail::engine::history_gap(
                "discard_history() has turned the change feed off, so first reopen the store "
                "with {.change_feed = true}");
        if (!has_backlog()) KVILT_TRY(make_durable());
        if (!has_backlog()) return std::optional<Commit>();
        Result<Batch> taken = take_from(choose_shard());
        for (const auto& reader : *readers_) reader->pause();
        KVILT_TRY_ASSIGN(records, std::move(taken));
        records.shift_deadlines(-detail::clock_shift(*backend_));
        KVILT_TRY(backend_.check()); // a closed store has no clock
        Commit commit(std::move(records));
        note_position();
        commit.set_position(position_);
        commit.set_link(std::exchange(link_, {.follows = {position_}}));
        return std::optional(std::move(commit));
    }

    /// Returns the next commit, waiting up to `wait_at_most` for one to arrive. Requires threads::Many.
    ///
    /// The calling thread sleeps between polls, for at most 2 ms at a time.
    ///
    /// @return The commit, or an empty optional if the wait timed out.
    /// @retval other The same codes as next(): Errc::history_unavailable, Errc::read_only, Errc::io, Errc::full,
    ///     Errc::not_found, Errc::closed.
    [[nodiscard]] Result<std::optional<Commit>> next(Duration wait_at_most) {
        static_assert(ext::Provides<Backend, Capability::threads_many>,
                      "kvilt: this store is single-threaded, so no commit can arrive while next() "
                      "waits. Call next() without a timeout, or use threads::Many.");
        constexpr std::uint64_t pause_us_max = 2'000;
        KVILT_TRY(backend_.check());
        Clock& clock = *clock_;
        const std::uint64_t begin_us = detail::to_us(clock.monotonic_time());
        for (std::uint64_t pause_us = 50;; pause_us = std::min(2 * pause_us, pause_us_max)) {
            auto commit = next();
            if (!commit.ok() || *commit) return commit;
            const std::uint64_t waited_us = detail::to_us(clock.monotonic_time()) - begin_us;
            const auto limit_us = static_cast<std::uint64_t>(std::max<std::int64_t>(0, wait_at_most.count()));
            if (waited_us >= limit_us) return commit;
            clock.sleep_for(detail::from_us(std::min(pause_us, limit_us - waited_us)));
        }
    }

    /// Returns true if next() has yet to return some of the commits that the feed already knows about.
    ///
    /// These commits are the feed's backlog. next() looks for newer commits only when the backlog is empty. On a busy
    /// store, next() might never run out of commits, so use has_more() to drain the backlog and then stop.
    [[nodiscard]] bool has_more() const noexcept {
        const auto pass = backend_.enter();
        return pass && readers_.is_open() && has_backlog();
    }

    /// Returns the position after the last commit that next() returned.
    ///
    /// The position is a short byte string that any subscriber can pass to subscribe() on the same store.
    [[nodiscard]] std::string position() const { return position_; }

private:
    struct Readers : std::vector<std::unique_ptr<detail::engine::AnyCommitReader>> {
        static void release(void* self) noexcept { static_cast<Readers*>(self)->clear(); }
        detail::CallGate::Resource resource{this, &release};
    };

    ChangeFeed(detail::BackendRef<Backend> backend, std::unique_ptr<detail::engine::AnyHistory> history)
        : backend_(std::move(backend)), history_(std::move(history)), clock_(&history_->clock()),
          shards_(history_->shards()), readers_(backend_.lifetime(), [] { return Readers(); }) {
        readers_->resource.attach(detail::gate_of(*backend_));
    }

    bool has_backlog() const noexcept {
        for (std::size_t shard = 0; shard < shards_; ++shard)
            if (has_backlog(shard)) return true;
        return false;
    }
    bool has_backlog(std::size_t shard) const noexcept { return (*readers_)[shard]->seen() < durable_[shard]; }

    // Requires has_more(). The catalogue's shard goes first, so that the drop of a collection is delivered before the
    // rows of its successor. The backlog is a consistent cut and does not grow until it is empty, so no shard starves.
    std::size_t choose_shard() {
        if (const std::size_t catalogue = history_->shard_index(detail::map_catalogue_key); has_backlog(catalogue))
            return catalogue;
        do next_shard_ = (next_shard_ + 1) % shards_;
        while (!has_backlog(next_shard_));
        return next_shard_;
    }

    void note_position() {
        Positions positions;
        for (const auto& reader : *readers_) positions.push_back(reader->position());
        position_ = detail::shards::encode_positions(positions);
    }

    // Records each shard's published sequence number at a point when no cross-shard batch is half written, then syncs.
    // After that, a power loss cannot undo any commit up to those numbers.
    Result<void> make_durable() {
        std::vector<Sequence> published = history_->last_sequences();
        if (published == durable_) return {};
        KVILT_TRY(backend_->sync());
        durable_ = std::move(published);
        return {};
    }

    // Returns the next commit of `shard`. If that commit depends on an undelivered commit in another shard, follows the
    // dependency and returns the earlier commit instead. Dependencies cannot form a cycle, so a search that takes more
    // steps than there are shards means that the history is damaged.
    Result<Batch> take_from(std::size_t shard) {
        for (std::size_t visited = 0; visited < shards_; ++visited) {
            KVILT_TRY_ASSIGN(frame, (*readers_)[shard]->peek(durable_[shard]));
            if (frame->kind != ext::FrameKind::part) return take({&shard, 1}, false);
            const Bytes parts = descriptor_of(*frame);
            KVILT_TRY_ASSIGN(before, find_shard_to_read_first(parts));
            if (!before) return join(parts, shard);
            shard = *before;
        }
        return damaged_batch();
    }

    static std::unexpected<Error> damaged_batch() {
        return detail::engine::history_gap("a batch that spans shards is damaged");
    }

    static Bytes descriptor_of(const ext::Frame& part) noexcept { return first(part.records).value(); }

    // Returns a shard from which earlier commits must be delivered before this cross-shard batch, or nothing if the
    // batch is ready.
    //
    // `parts` is the batch's descriptor, which says how far each shard's reader must have advanced. It lists the first
    // sequence number of each part of the batch. For a transaction, it also lists the last sequence number that the
    // transaction read in each other shard.
    Result<std::optional<std::size_t>> find_shard_to_read_first(Bytes parts) {
        std::optional<std::size_t> late;
        std::optional<Error> error;
        const auto descriptor = detail::shards::BatchParts::parse(parts);
        if (!descriptor || !descriptor->shard_count_fits(shards_)) return damaged_batch();
        descriptor->all_of([&](std::size_t shard, Sequence needed) {
            if ((*readers_)[shard]->seen() >= needed) return true;
            const auto frame = (*readers_)[shard]->peek(needed);
            if (!frame.ok())
                error = frame.error();
            else if ((*frame)->kind != ext::FrameKind::part || descriptor_of(**frame) != parts)
                late = shard;
            return !error && !late;
        });
        if (error) return std::unexpected(std::move(*error));
        return late;
    }

    // Reassembles a cross-shard batch from its per-shard parts. Every shard's reader must have reached its part.
    // `origin` is the shard from which `descriptor` was read.
    Result<Batch> join(Bytes descriptor, std::size_t origin) {
        const auto parts = detail::shards::BatchParts::parse(descriptor);
        std::vector<std::size_t> shards;
        parts->all_of([&](std::size_t shard, Sequence first) {
            if ((*readers_)[shard]->seen() < first) shards.push_back(shard);
            return true;
        });
        // If a shard were missing or listed twice, the feed would get stuck at this part or deliver a part twice.
        const auto occurs_once = [&](std::size_t shard) { return std::ranges::count(shards, shard) == 1; };
        if (!occurs_once(origin) || !std::ranges::all_of(shards, occurs_once)) return damaged_batch();
        return take(shards, true);
    }

    // Copies the records of the frames that peek() returned for these shards, and advances past them.
    Result<Batch> take(std::span<const std::size_t> shards, bool has_descriptors) {
        std::vector<Bytes> parts;
        for (const std::size_t shard : shards) {
            KVILT_TRY_ASSIGN(frame, (*readers_)[shard]->peek(durable_[shard]));
            parts.push_back(frame->records);
            if (has_descriptors) skip(parts.back());
        }
        Batch records;
        while (add_until_erased_range(parts, records)) {
        }
        for (const std::size_t shard : shards) (*readers_)[shard]->advance();
        return records;
    }

    // Copies the records of every part to `to`, up to the next range tombstone, and then copies that tombstone. Returns
    // false if there was no tombstone left.
    //
    // A range tombstone is repeated in every part of a batch, but it must be delivered only once, and only after all
    // the records that precede it.
    static bool add_until_erased_range(std::span<Bytes> parts, Batch& to) {
        const ext::LogRecord* range = nullptr;
        for (Bytes& part : parts) {
            while (!part.empty() && first(part).kind() != RecordKind::range_tombstone) {
                to.add(first(part).record());
                skip(part);
            }
            if (part.empty()) continue;
            range = &first(part);
            skip(part);
        }
        if (range != nullptr) to.add(range->record());
        return range != nullptr;
    }
    static const ext::LogRecord& first(Bytes records) noexcept {
        return *reinterpret_cast<const ext::LogRecord*>(records.data());
    }
    static void skip(Bytes& records) noexcept { records.remove_prefix(first(records).bytes()); }

    detail::BackendRef<Backend> backend_;
    std::unique_ptr<detail::engine::AnyHistory> history_; // usable only while the backend is open
    Clock* clock_;
    std::size_t shards_;
    detail::Lease<Readers> readers_; // one for each shard; they keep history files open
    std::string position_{};
    detail::CommitLink link_{};       // for the next commit
    std::vector<Sequence> durable_{}; // per shard, the last sequence number that may be delivered
    std::size_t next_shard_ = 0;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
