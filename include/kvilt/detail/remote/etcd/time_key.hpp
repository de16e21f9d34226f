// Dates a store's commits, because etcd does not date its revisions. See DriverReadPoint::pinning() for the purpose.
//
// A hidden key holds the latest time at which a commit began. Each commit raises it in a nested transaction.
//
// Invariants:
//   1. A revision that has a commit has at least that commit's time, and no time that was still to come. The key may
//      therefore also be raised by an earlier request.
//   2. Only a write with a deadline creates the key at first, so a store without TTLs writes nothing extra. It also
//      leaves a permanent marker, from which on every commit creates the key if it is missing.
//   3. The key is lowered only if it is `lead_max_us` ahead, so that a wrong clock does no lasting harm.
//   4. A client that has found neither may ignore them for `grace`. No value expires that soon after the key was
//      created, unless it is also written later.
//   5. Otherwise, a commit that cannot raise the key fails or first erases it. Without the key, the time is unknown.
// docs/formats/remote.md
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/remote/etcd/key_space.hpp>
#include <kvilt/detail/remote/time_limit.hpp>

#include <array>
#include <atomic>
#include <string>
#include <thread>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

// Thread-safe.
class TimeKey {
public:
    using Steady = TimeLimit::Clock;

    // The share of etcd's limit on operations that write_raise() takes.
    static constexpr std::size_t operations = 3;

    explicit TimeKey(const PrefixedKeys& keys) : keys_(keys) {}

    // Returns the parts of a range on either side of the two keys, which no commit may guard or erase. They may be
    // empty.
    static std::array<Range, 2> around(const Range& range) {
        return {detail::remainder(range, detail::Direction::backward, key),
                detail::remainder(range, detail::Direction::forward, end)};
    }

    // Returns 0 if only earlier releases have written TTLs. Errc::unavailable: see invariant 5.
    Result<Deadline> read(Revision revision) const {
        KVILT_TRY_ASSIGN(time, find(key, revision, "read snapshot"));
        if (time) return *time;
        KVILT_TRY_ASSIGN(has_ttls, find(marker, revision, "read snapshot"));
        if (!has_ttls) return 0;
        return failure(Errc::unavailable, "read snapshot",
                       "a value expired while the snapshot was being taken, and the last erases have no time, because "
                       "the cluster was full: try again, or free space and write again");
    }

    bool may_ignore() const { return !is_created() && Steady::now() < absent_until_.load(); }
    // Call with the reply to write_raise() without `creates`, and the time before it was sent.
    void note_reply(pbf_reader reply, Steady::time_point sent) {
        if (read_transaction_reply(reply, [](bool, std::size_t, pbf_reader) {}).succeeded) absent_until_ = sent + grace;
    }

    // Writes a transaction that raises the key to the current time.
    void write_raise(pbf_writer& to, bool creates) const {
        if (!creates) {
            const StoredRange both = stored_range(keys_.prefix(), range(key, end));
            add_comparison(to, [&](pbf_writer& one) { write_bound(one, both, Target::created_at, 1); });
            return add_otherwise(to, Operation::transaction, [&](pbf_writer& nested) { write_raise(nested, true); });
        }
        const Deadline now = keys_.now();
        const auto compare = [&](Relation relation, Deadline time) {
            add_comparison(to,
                           [&](pbf_writer& one) { write_comparison(one, keys_.stored(key), encode(time), relation); });
        };
        compare(Relation::greater, now);
        compare(Relation::less, now + lead_max_us);
        add_otherwise(to, Operation::put, [&](pbf_writer& put) { write_put(put, keys_.stored(key), encode(now), 0); });
    }

    // Raises the key in a request of its own, if the store has TTLs. A full cluster still accepts erases (invariant 5).
    Result<void> raise() {
        const Steady::time_point sent = Steady::now();
        const auto write = [&](pbf_writer& to) { write_raise(to, false); };
        Result<Slice> reply = keys_.send(Method::transaction, "commit", write, false);
        if (reply)
            KVILT_TRY(parse(reply->bytes(), [&](pbf_reader message) { return note_reply(message, sent), true; }));
        const auto erase = [&](pbf_writer& to) { write_erase(to, keys_.stored(key)); };
        if (!reply && reply.error() == Errc::full) reply = keys_.send(Method::erase, "commit", erase, false);
        return reply ? Result<void>() : excuse(reply.error());
    }

    // Call if a request that writes the key was refused. A user who may not write it can still use a store without
    // TTLs.
    Result<void> excuse(const Error& error) const {
        if (error.os_code != os::access_denied) return std::unexpected(error);
        for (const Bytes name : {marker, key}) {
            KVILT_TRY_ASSIGN(found, find(name, 0, "commit"));
            if (found) return std::unexpected(error);
        }
        return {};
    }

    // Must precede a write with this deadline. Otherwise, the commits that overtake the store's first such write would
    // find no key to raise.
    Result<void> create(Deadline deadline) {
        if (!is_created()) {
            const auto write = [&](pbf_writer& to) {
                add_operation(to, Operation::put,
                              [&](pbf_writer& put) { write_put(put, keys_.stored(marker), {}, 0); });
                add_operation(to, Operation::transaction, [&](pbf_writer& nested) { write_raise(nested, true); });
            };
            KVILT_TRY(keys_.send(Method::transaction, "commit", write, false));
            known_from_ = Steady::now() + grace;
        }
        if (deadline < keys_.now() + to_us(grace)) std::this_thread::sleep_until(known_from_.load()); // invariant 4
        return {};
    }

private:
    // Starts with `marker_prefix`, so scans and change feeds skip it, also in earlier releases.
    static constexpr Bytes key{"\xffkvilt:m\xff"
                               "ftime"};
    static constexpr Bytes marker{"\xffkvilt:m\xff"
                                  "ftime+"};
    static constexpr Bytes end{"\xffkvilt:m\xff"
                               "ftime,"}; // of the range of these two
    static_assert(key.starts_with(marker_prefix) && key < marker && marker < end);
    static constexpr Deadline lead_max_us = 60'000'000;
    static constexpr std::chrono::milliseconds grace{20};

    bool is_created() const { return known_from_.load() != Steady::time_point(); }

    // Revision 0 is the latest.
    Result<std::optional<Deadline>> find(Bytes name, Revision revision, const char* operation) const {
        const auto get = [&](pbf_writer& to) { write_get(to, keys_.stored(name), {.revision = revision}); };
        KVILT_TRY_ASSIGN(reply, keys_.send(Method::range, operation, get, false));
        return parse(reply.bytes(), [&](pbf_reader message) {
            std::optional<Deadline> time;
            read_get_reply(message, keys_.stored(name), [&](const KeyValue& one) { time = coding::head(one.value); });
            return time;
        });
    }

    // Big-endian, because etcd compares values as bytes.
    static std::string encode(Deadline time) {
        std::string bytes;
        coding::append(bytes, coding::byte_swap(time));
        return bytes;
    }

    const PrefixedKeys& keys_;
    std::atomic<Steady::time_point> absent_until_{};
    std::atomic<Steady::time_point> known_from_{}; // when all clients know of the key; zero until create()
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
