// The change feed of etcd's driver, built on a watch stream.
//
// A cluster that is restored from a backup may keep its ID while reusing revisions for different changes. A position
// therefore includes a digest: the sum of the hashes of all the store's entries at that revision.
//
// Invariants:
//   1. Each event updates the digest, using the new and previous versions of its key.
//   2. Before opening a stream, the feed recomputes the digest from the server's contents at its revision. A mismatch
//      means that the subscriber's state is not part of this cluster's history, and is reported as
//      Errc::history_unavailable.
//   3. A restore ends every stream, so no event from a different history reaches the subscriber unchecked.
// docs/guides/change_feed.md
// docs/decisions/0057-verify-server-identity.md
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/remote/etcd/key_space.hpp>
#include <kvilt/remote/driver.hpp>

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

// A point in a store's history. See docs/formats/remote.md.
struct Position {
    std::uint64_t cluster = 0;
    Revision revision = 0;
    std::optional<std::uint64_t> digest{}; // absent if not yet computed, or from kvilt 0.6.0
};

// See ext::HasFeed.
class ChangeFeed {
public:
    // Opens a feed that delivers the commits after `seen`.
    static Result<ChangeFeed> open(const PrefixedKeys& keys, const Position& seen) {
        ChangeFeed feed(keys, seen);
        KVILT_TRY(feed.open_stream());
        feed.shown_ = feed.seen_; // open_stream() has added the digest to seen_
        return feed;
    }

    // If other programs have written to the cluster, proving that no commit is left takes two small writes (see
    // catch_up()). After a lost connection, the feed reads the whole store once, as open() does.
    Result<std::optional<FeedCommit>> next(Duration wait_at_most) {
        if (wait_at_most.count() <= 0) {
            if (ready_.empty()) KVILT_TRY(receive(gpr_time_0(GPR_CLOCK_MONOTONIC)));
            if (ready_.empty()) KVILT_TRY(catch_up());
            return take();
        }
        const gpr_timespec wait = gpr_time_from_micros(wait_at_most.count(), GPR_TIMESPAN);
        const gpr_timespec end = gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), wait);
        while (ready_.empty() && gpr_time_cmp(gpr_now(GPR_CLOCK_MONOTONIC), end) < 0) KVILT_TRY(receive(end));
        return take();
    }

    std::string position() const { return ready_.empty() ? encode(seen_) : encode(shown_); }

    Result<std::string> current_end() const {
        KVILT_TRY_ASSIGN(present, current_position(*keys_));
        return encode(present);
    }

    bool has_reached(Bytes end) const {
        const Result<Position> here = decode(position());
        const Result<Position> there = decode(end);
        return here && there && here->revision >= there->revision;
    }

    static std::string encode(const Position& seen) {
        std::string text(1, seen.digest ? version_with_digest : version_without_digest);
        coding::append(text, seen.cluster);
        coding::append(text, static_cast<std::uint64_t>(seen.revision));
        if (seen.digest) coding::append(text, *seen.digest);
        return text;
    }
    static Result<Position> decode(Bytes text) {
        const auto number = [&](std::size_t n) { return coding::load<std::uint64_t>(text.data() + 1 + 8 * n); };
        const bool has_digest = text.size() == 25 && text.front() == version_with_digest;
        const bool has_none = text.size() == 17 && text.front() == version_without_digest;
        if ((!has_digest && !has_none) || static_cast<Revision>(number(1)) < 1)
            return failure(Errc::invalid_argument, "subscribe",
                           "the bytes are not a change feed position for a store on etcd");
        return Position{number(0), static_cast<Revision>(number(1)),
                        has_digest ? std::optional(number(2)) : std::nullopt};
    }

    // Returns the position after the latest change, without a digest.
    static Result<Position> current_position(const PrefixedKeys& keys) {
        KVILT_TRY_ASSIGN(present, keys.current_header());
        return Position{present.cluster, present.revision};
    }

private:
    static constexpr char version_without_digest = 1;
    static constexpr char version_with_digest = 2;

    ChangeFeed(const PrefixedKeys& keys, const Position& seen) : keys_(&keys), seen_(seen), shown_(seen) {
        marker_ = marker_prefix;
        coding::append(marker_, keys_->now());
    }

    static std::uint64_t hash_of(const KeyValue& one) noexcept {
        return checksum64(one.value, checksum64(one.key, static_cast<std::uint64_t>(one.changed_at)));
    }

    // Returns the store's digest at a revision. It includes entries that have expired but have not yet been erased.
    Result<std::uint64_t> read_digest(Revision revision) const {
        std::uint64_t digest = 0;
        Result<bool> is_shown = true;
        const auto add = [&](const KeyValue& one) {
            is_shown = keys_->shows(one);
            if (is_shown.value_or(false)) digest += hash_of(one);
            return is_shown.ok() ? Visit::more : Visit::stop;
        };
        KVILT_TRY(keys_->for_each(stored_range(keys_->prefix(), {}), {.limit = 64, .revision = revision}, add));
        KVILT_TRY(is_shown);
        return digest;
    }

    std::optional<FeedCommit> take() {
        if (ready_.empty()) return std::nullopt;
        FeedCommit next = std::move(ready_.front());
        ready_.pop_front();
        shown_ = decode(next.position).value();
        return next;
    }

    static std::unexpected<Error> gap(const char* why) { return failure(Errc::history_unavailable, "subscribe", why); }
    static std::unexpected<Error> compacted() {
        return gap("etcd has compacted the next changes: call copy_and_subscribe(), and have the servers retain "
                   "changes for longer (--auto-compaction-retention)");
    }

    // Fails with Errc::history_unavailable if the server's history no longer continues from our position. It also fails
    // if etcd has compacted the last revision that we saw. In that case etcd may have dropped the event of the very
    // next change, if that was an erase, and many etcd versions do not report the loss (etcd-io/etcd#18089).
    Result<void> check_history() {
        KVILT_TRY_ASSIGN(present, current_header());
        if (present.cluster != seen_.cluster || present.revision < seen_.revision)
            return gap("the position belongs to another cluster, or to a newer state of this one: call "
                       "copy_and_subscribe()");
        const auto digest = read_digest(seen_.revision);
        if (!digest.ok())
            return digest.error() == Errc::history_unavailable ? compacted() : std::unexpected(digest.error());
        if (seen_.digest.value_or(*digest) != *digest)
            return gap("the store's contents differ at this position, so either etcd was restored from a backup or the "
                       "position belongs to another store: call copy_and_subscribe()");
        seen_.digest = *digest;
        return {};
    }
    Result<Header> current_header() const {
        Result<Header> present = keys_->current_header();
        if (present || present.error() != Errc::incompatible) return present;
        return gap("the endpoints now lead to another etcd cluster: reopen the store, then call copy_and_subscribe()");
    }

    // Receives changes, waiting until `until` for the first commit and then taking only those already buffered.
    Result<void> receive(gpr_timespec until) {
        if (stream_ == nullptr) KVILT_TRY(open_stream());
        while (auto message = stream_->next(until)) {
            const Result<Header> header = parse(message->bytes(), read_reply_header);
            if (!header || !keys_->client().is_own(*header)) return end_stream();
            KVILT_TRY_ASSIGN(reply, read(message->bytes()));
            if (reply.canceled) {
                stream_ = {}; // so that the next call fails too, instead of waiting on a dead stream
                if (reply.compacted != 0) return compacted();
                if (outcome_of(GRPC_STATUS_UNKNOWN, reply.reason) == Outcome::refused)
                    return rejection("subscribe", reply.reason);
                return end_stream();
            }
            if (!ready_.empty()) until = gpr_time_0(GPR_CLOCK_MONOTONIC);
        }
        return stream_->ended() ? end_stream() : Result<void>();
    }

    Result<void> open_stream() {
        KVILT_TRY(check_history()); // also re-authenticates if necessary
        std::string bytes;
        {
            pbf_writer message(bytes);
            pbf_writer create(message, 1);
            const StoredRange range = stored_range(keys_->prefix(), {});
            create.add_bytes(1, range.from);
            create.add_bytes(2, range.end);
            create.add_int64(3, seen_.revision + 1);
            create.add_bool(4, true); // progress_notify: report the revision periodically while idle
            create.add_bool(6, true); // prev_kv: the digest needs each key's previous version
        }
        KVILT_TRY_ASSIGN(stream, keys_->client().watch(bytes));
        stream_ = std::move(stream);
        return {};
    }
    // Closes the stream, so that the next call tries another server.
    Result<void> end_stream() {
        stream_ = {};
        keys_->client().leave_server();
        gpr_sleep_until(gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_millis(10, GPR_TIMESPAN)));
        return {};
    }

    // Groups a message's events into commits. On failure it rolls back, so the next call requests the same events
    // again.
    Result<WatchReply> read(Bytes message) {
        struct Attempt {
            ChangeFeed& feed;
            const Position seen = feed.seen_;
            const std::size_t ready = feed.ready_.size();
            bool succeeded = false;
            ~Attempt() {
                if (succeeded) return;
                feed.seen_ = seen;
                while (feed.ready_.size() > ready) feed.ready_.pop_back();
                feed.stream_ = {};
            }
        } attempt{*this};
        std::vector<FeedChange> changes;
        bool has_changes = false;
        bool lacks_previous = false;
        const auto end_commit = [&] {
            if (!changes.empty()) ready_.push_back({std::exchange(changes, {}), encode(seen_)});
        };
        const auto take_event = [&](const WatchEvent& event) {
            has_changes = true;
            if (event.pair.changed_at != seen_.revision) end_commit();
            seen_.revision = event.pair.changed_at;
            const Bytes key = event.pair.key.substr(keys_->prefix().size());
            if (key.starts_with(marker_prefix) || !keys_->owns(key)) return;
            changes.push_back({std::string(key), std::nullopt, deadline_of(event.pair.lease)});
            if (!event.erased) changes.back().value = event.pair.value;
            if (event.previous) *seen_.digest -= hash_of(*event.previous);
            if (!event.erased) *seen_.digest += hash_of(event.pair);
            lacks_previous = lacks_previous || (!event.previous && (event.erased || event.pair.version > 1));
        };
        KVILT_TRY_ASSIGN(reply, parse(message, [&](pbf_reader reader) {
                             return read_watch_reply(reader, keys_->prefix(), seen_.revision, take_event);
                         }));
        if (lacks_previous) return compacted();
        end_commit();
        // A message without events is a progress notification.
        if (!has_changes && !reply.created && !reply.canceled)
            seen_.revision = std::max(seen_.revision, reply.header.revision);
        attempt.succeeded = true;
        return reply;
    }

    // Waits until every change made before this call has arrived. A newer cluster revision may be due to this store's
    // changes, which are still in flight, or to other stores' changes, which the stream never delivers. We cannot tell
    // which, so we write a marker key and wait for its event. A client that cannot write waits until it has seen the
    // current contents instead. That may postpone only the commits of a key that was created and erased again.
    Result<void> catch_up() {
        KVILT_TRY_ASSIGN(present, current_header());
        // An unchanged revision does not prove that the feed is up to date, because a cluster restored from a backup
        // may reuse revisions. Restoring ends the watch stream, however, so also check that the stream is still open.
        if (present.revision <= seen_.revision) {
            KVILT_TRY(receive(gpr_time_0(GPR_CLOCK_MONOTONIC)));
            return stream_ != nullptr ? Result<void>() : open_stream();
        }
        const Result<Revision> marked = change_marker();
        std::optional<std::uint64_t> contents;
        if (!marked.ok()) {
            if (marked.error() != Errc::full && marked.error().os_code != os::access_denied) KVILT_TRY(marked);
            KVILT_TRY_ASSIGN(digest, read_digest(present.revision));
            contents = digest;
        }
        const auto is_behind = [&] {
            return seen_.revision < marked.value_or(present.revision) && seen_.digest != contents;
        };
        const gpr_timespec end = keys_->client().time_limit();
        while (is_behind()) {
            KVILT_TRY(receive(gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_millis(100, GPR_TIMESPAN))));
            if (gpr_time_cmp(gpr_now(GPR_CLOCK_MONOTONIC), end) >= 0 && is_behind())
                return failure(Errc::unavailable, "subscribe", "timed out waiting for the servers to send the changes");
        }
        return {};
    }

    // Writes and then erases this feed's marker key. Returns the revision of the erase.
    Result<Revision> change_marker() {
        const StoredKey marker = keys_->stored(marker_);
        const auto put = [&](pbf_writer& to) { write_put(to, marker, {}, 0); };
        const auto erase = [&](pbf_writer& to) { write_erase(to, marker); };
        for (;;) {
            KVILT_TRY(keys_->send(Method::put, "subscribe", put, false));
            KVILT_TRY_ASSIGN(reply, keys_->send(Method::erase, "subscribe", erase, false));
            KVILT_TRY_ASSIGN(header, parse(reply.bytes(), read_reply_header));
            KVILT_TRY_ASSIGN(count, parse(reply.bytes(), read_erased_count));
            // A count of 0 means that the erase succeeded but was then sent again. Its revision is unknown, so start
            // over.
            if (count != 0) return header.revision;
        }
    }

    const PrefixedKeys* keys_;
    std::unique_ptr<WatchStream> stream_{};
    Position seen_;  // the last revision received
    Position shown_; // the last revision returned by next()
    std::deque<FeedCommit> ready_{};
    std::string marker_{}; // a key that only this feed writes
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
