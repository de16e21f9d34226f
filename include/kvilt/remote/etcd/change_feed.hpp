// Follows what is written to a store on etcd, as <kvilt/changes.hpp> does for others.
// docs/changes.md
#pragma once

#include <kvilt/core/coding.hpp>
#include <kvilt/core/commit.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/env/lifetime.hpp>
#include <kvilt/remote/etcd/node.hpp>

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::remote::etcd {

// Returned by follow(). Movable, for one thread at a time. Once the store is closed or destroyed, next() fails
// with Errc::closed, and position() still works.
class ChangeFeed {
public:
    // Shows what comes after `seen`.
    static Result<ChangeFeed> open(kvilt::detail::NodeRef<Node> node, const Header& seen) {
        KVILT_TRY(node.check());
        ChangeFeed feed(std::move(node), seen);
        KVILT_TRY(feed.check_history());
        return feed;
    }

    // Returns the next commit, or nothing if this feed has shown all that were made before the call. If other programs
    // have used the cluster since then, this takes two small writes: the feed shows all changes before them.
    // Errc::gap: etcd has compacted the next changes.
    [[nodiscard]] Result<std::optional<Commit>> next() {
        KVILT_TRY(node_.check());
        if (ready_.empty()) KVILT_TRY(receive(gpr_time_0(GPR_CLOCK_MONOTONIC)));
        if (ready_.empty()) KVILT_TRY(catch_up());
        return take();
    }

    // The same, but waits for the next commit, at most so long. The thread sleeps meanwhile.
    [[nodiscard]] Result<std::optional<Commit>> next(Saturated<std::chrono::microseconds> wait_at_most) {
        KVILT_TRY(node_.check());
        if (wait_at_most.count() <= 0) return next();
        const gpr_timespec wait = gpr_time_from_micros(wait_at_most.count(), GPR_TIMESPAN);
        const gpr_timespec end = gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), wait);
        while (ready_.empty() && gpr_time_cmp(gpr_now(GPR_CLOCK_MONOTONIC), end) < 0) KVILT_TRY(receive(end));
        return take();
    }

    // Where follow() goes on after the last commit that next() has returned: a few bytes, for any follower of this
    // store.
    [[nodiscard]] std::string position() const { return ready_.empty() ? encode(seen_) : encode(shown_); }

    // Whether next() has returned all that was written before another feed began at this position.
    [[nodiscard]] bool has_reached(Bytes end) const {
        const Result<Header> here = decode(position());
        const Result<Header> there = decode(end);
        return here && there && here->revision >= there->revision;
    }

    // A version, then u64 number of the cluster | u64 revision.
    static std::string encode(const Header& seen) {
        std::string text(1, position_version);
        coding::append(text, seen.cluster);
        coding::append(text, static_cast<std::uint64_t>(seen.revision));
        return text;
    }
    static Result<Header> decode(Bytes text) {
        if (text.size() != 17 || text.front() != position_version)
            return failure(Errc::invalid_argument, "follow store",
                           "these bytes are no position in the changes of a store on etcd");
        return Header{coding::load<std::uint64_t>(text.data() + 1),
                      static_cast<Revision>(coding::load<std::uint64_t>(text.data() + 9))};
    }

private:
    static constexpr char position_version = 1;

    ChangeFeed(kvilt::detail::NodeRef<Node> node, const Header& seen)
        : node_(std::move(node)), keys_(&node_->keys()), seen_(seen), shown_(seen) {
        marker_ = marker_prefix;
        coding::append(marker_, keys_->now());
    }

    std::optional<Commit> take() {
        if (ready_.empty()) return std::nullopt;
        Commit next = std::move(ready_.front());
        ready_.pop_front();
        shown_ = decode(next.position()).value();
        return next;
    }

    static std::unexpected<Error> gap(const char* why) { return failure(Errc::gap, "follow store", why); }
    static std::unexpected<Error> compacted() {
        return gap("etcd has compacted the next changes: call copy_and_follow(), and let the servers keep changes for "
                   "longer (--auto-compaction-retention)");
    }

    // Finds a gap at once. It is also one if etcd has compacted the last change that was seen: then it no longer has
    // the next one if that erased a key, and many versions do not say so (issue 18089).
    Result<void> check_history() const {
        KVILT_TRY_ASSIGN(present, keys_->present());
        if (present.cluster != seen_.cluster || present.revision < seen_.revision)
            return gap("the position belongs to another cluster, or to a newer state of this one: call "
                       "copy_and_follow()");
        if (present.revision == seen_.revision) return {};
        const SnapshotMark seen{.revision = seen_.revision};
        const auto read = keys_->find(marker_, {.keys_only = true}, seen, [](const KeyValue&) {});
        if (!read && read.error() == Errc::gap) return compacted();
        KVILT_TRY(read);
        return {};
    }

    // Reads the changes that come until then, or those that are there already.
    Result<void> receive(gpr_timespec until) {
        if (!stream_.is_open()) KVILT_TRY(open_stream());
        while (auto message = (*stream_)->next(until)) {
            KVILT_TRY_ASSIGN(reply, read(message->bytes()));
            if (reply.canceled) {
                if (reply.compacted != 0) return compacted();
                if (outcome_of(GRPC_STATUS_UNKNOWN, reply.reason) == Outcome::refused)
                    return refusal("follow store", reply.reason);
                return end_stream();
            }
            if (!ready_.empty()) until = gpr_time_0(GPR_CLOCK_MONOTONIC);
        }
        return (*stream_)->ended() ? end_stream() : Result<void>();
    }

    Result<void> open_stream() {
        KVILT_TRY(check_history()); // this also logs in again if it must
        std::string bytes;
        {
            pbf_writer message(bytes);
            pbf_writer create(message, 1);
            const StoredRange range = stored_range(keys_->prefix(), {});
            create.add_bytes(1, range.from);
            create.add_bytes(2, range.end);
            create.add_int64(3, seen_.revision + 1);
            create.add_bool(4, true); // tells now and then how far it is, if nothing changes
        }
        KVILT_TRY_ASSIGN(stream, keys_->client().watch(bytes));
        stream_ = {node_.lifetime(), [&] { return std::move(stream); }};
        return {};
    }
    // The next call asks another server.
    Result<void> end_stream() {
        stream_ = {};
        keys_->client().leave_server();
        gpr_sleep_until(gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_millis(10, GPR_TIMESPAN)));
        return {};
    }

    // Makes commits of the changes in a message. If that fails, the next call asks for the same changes again.
    Result<WatchReply> read(Bytes message) {
        struct Attempt {
            ChangeFeed& feed;
            const Header seen = feed.seen_;
            const std::size_t ready = feed.ready_.size();
            bool succeeded = false;
            ~Attempt() {
                if (succeeded) return;
                feed.seen_ = seen;
                while (feed.ready_.size() > ready) feed.ready_.pop_back();
                feed.stream_ = {};
            }
        } attempt{*this};
        Batch records;
        bool has_changes = false;
        const auto end_commit = [&] {
            if (records.empty()) return;
            ready_.emplace_back(std::exchange(records, Batch())).set_position(encode(seen_));
        };
        KVILT_TRY_ASSIGN(reply, parse(message, [&](pbf_reader reader) {
                             return read_watch_reply(reader, [&](const KeyValue& one, bool erased) {
                                 has_changes = true;
                                 if (one.changed_at != seen_.revision) end_commit();
                                 seen_.revision = one.changed_at;
                                 const Bytes key = one.key.substr(keys_->prefix().size());
                                 if (!key.starts_with(marker_prefix)) add(records, key, one, erased);
                             });
                         }));
        end_commit();
        // Else it only says how far the stream is.
        if (!has_changes && !reply.created && !reply.canceled)
            seen_.revision = std::max(seen_.revision, reply.header.revision);
        attempt.succeeded = true;
        return reply;
    }

    static void add(Batch& records, Bytes key, const KeyValue& one, bool erased) {
        const DeadlineStamp stamp(erased ? no_deadline : deadline_of(one.lease));
        const Kind kind = erased ? Kind::tombstone : Kind::put;
        records.add({.key = key, .cell = {.kind = kind, .stamp = stamp.bytes(), .value = one.value}});
    }

    // Waits until all changes are here that were made before the call. The stream has no changes of other keys, so if
    // the cluster has a newer revision, only a change of ours tells that nothing is on its way any more.
    Result<void> catch_up() {
        KVILT_TRY_ASSIGN(present, keys_->present());
        if (present.revision <= seen_.revision) return {};
        KVILT_TRY_ASSIGN(target, change_marker());
        const gpr_timespec end = keys_->client().time_limit();
        while (seen_.revision < target) {
            KVILT_TRY(receive(gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_millis(100, GPR_TIMESPAN))));
            if (gpr_time_cmp(gpr_now(GPR_CLOCK_MONOTONIC), end) >= 0 && seen_.revision < target)
                return failure(Errc::unavailable, "follow store", "the servers do not send the changes in time");
        }
        return {};
    }

    // Writes and erases a key. Returns the revision of the last change.
    Result<Revision> change_marker() {
        const StoredKey marker = keys_->stored(marker_);
        const auto put = [&](pbf_writer& to) { write_put(to, marker, {}, 0); };
        const auto erase = [&](pbf_writer& to) { write_erase(to, marker); };
        for (;;) {
            KVILT_TRY(keys_->send(Method::put, "follow store", put, false));
            KVILT_TRY_ASSIGN(reply, keys_->send(Method::erase, "follow store", erase, false));
            Revision revision = 0;
            KVILT_TRY_ASSIGN(count, parse(reply.bytes(), [&](pbf_reader message) {
                                 std::int64_t erased = 0;
                                 while (message.next()) {
                                     if (message.tag_and_type() == text(1))
                                         revision = read_header(message.get_message()).revision;
                                     else if (message.tag_and_type() == integer(2))
                                         erased = message.get_int64();
                                     else
                                         message.skip();
                                 }
                                 return erased;
                             }));
            if (count != 0) return revision; // else the request was sent twice, and only the first one erased it
        }
    }

    // Begins the keys that feeds write. No row has such a key: eight bytes would follow FF.
    static constexpr Bytes marker_prefix{"\xffkvilt:m\xff"
                                         "f"};

    kvilt::detail::NodeRef<Node> node_;
    const KeySpace* keys_; // valid while node_ is open
    kvilt::detail::Lease<std::unique_ptr<WatchStream>> stream_{};
    Header seen_;  // the last revision that was received
    Header shown_; // that next() has returned
    std::deque<Commit> ready_{};
    std::string marker_{}; // a key that only this feed writes
};

} // namespace kvilt::remote::etcd
