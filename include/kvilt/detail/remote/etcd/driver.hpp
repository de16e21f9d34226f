// The kvilt::remote::ext::Driver for etcd. Versions are mod_revisions, and deadlines are lease IDs.
// docs/decisions/0039-talk-to-etcd-without-generated-code.md
#pragma once

#include <kvilt/detail/core/process/brief_scan.hpp>
#include <kvilt/detail/remote/driver/backend.hpp>
#include <kvilt/detail/remote/etcd/change_feed.hpp>
#include <kvilt/detail/remote/etcd/deadline_lease.hpp>
#include <kvilt/detail/remote/etcd/key_space.hpp>
#include <kvilt/detail/remote/etcd/store_leases.hpp>
#include <kvilt/detail/remote/etcd/time_key.hpp>
#include <kvilt/detail/remote/etcd/transaction_request.hpp>
#include <kvilt/detail/remote/time_limit.hpp>
#include <kvilt/remote/driver.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

class Driver {
public:
    using Options = etcd::Options;
    using Feed = ChangeFeed;
    static constexpr std::string_view name = "remote::Etcd";
    static constexpr bool removes_expired = true;

    // A snapshot is just a revision, which etcd keeps until it is compacted.
    struct Snapshot {
        Revision revision = 0; // 0 until it is pinned, which makes a request read the current revision

        // For every page of a reverse scan, etcd sorts the entire range. A scan that asks for the second page of a
        // large range therefore divides it first.
        std::mutex mutex{};
        std::string large_range_end{};
        std::set<std::string> dividers{};

        void pin(const Header& read) noexcept {
            if (revision == 0) revision = read.revision;
        }
    };

    static Result<std::unique_ptr<Driver>> open(const Options& options);
    Driver(const Options& options, std::unique_ptr<Client> client) : keys_(options, std::move(client)) {}

    static Limits limits() noexcept { return {.deadline_max = last_deadline}; }
    Deadline now() const { return keys_.now(); }
    Stats stats() const { return keys_.client().stats(); }

    // ---- reading

    Result<void> snapshot(Snapshot& at) const {
        const Result<Header> present = keys_.current_header();
        if (!present)
            return failure(present.error().code, "read snapshot",
                           "no server was reachable when the snapshot was taken");
        at.pin(*present);
        return {};
    }

    Result<Deadline> last_commit_time(Snapshot& at) const { return time_key_.read(at.revision); }

    Result<std::vector<Entry>> get_many(std::span<const Bytes> keys, Snapshot* at) const {
        constexpr std::size_t together_max = 128; // etcd's default limit on operations per transaction
        Snapshot latest;
        if (keys.size() == 1) return get(keys.front(), at != nullptr ? *at : latest, false);
        std::vector<Entry> entries;
        for (std::size_t done = 0; done < keys.size(); done += together_max) {
            const auto some = keys.subspan(done, std::min(together_max, keys.size() - done));
            KVILT_TRY(get_together(some, at != nullptr ? *at : latest, entries));
        }
        return entries;
    }

    // A serializable read, in etcd's terms: a single server answers.
    Result<std::vector<Entry>> get_stale(Bytes key) const {
        Snapshot latest;
        return get(key, latest, true);
    }

    Result<Page> scan_page(const PageRequest& request, Snapshot& at) const {
        Page page;
        // The loop repeats only if a page has nothing but the keys of other stores.
        for (auto rest = stored_part(keys_.prefix(), request.range); rest && page.entries.empty();) {
            StoredRange part = *rest;
            if (request.reverse) KVILT_TRY(narrow(part, at));
            const RangeOptions options{.limit = static_cast<std::int64_t>(request.entries_max),
                                       .revision = at.revision,
                                       .descending = request.reverse};
            std::string last;
            Result<bool> is_shown = true;
            KVILT_TRY_ASSIGN(read, keys_.read_page(part, options, [&](const KeyValue& one) {
                last = one.key;
                if (is_shown.ok() && (is_shown = keys_.shows(one)).value_or(false))
                    page.entries.push_back(entry_of(one));
            }));
            at.pin(read.header);
            if (detail::BriefScan::is_running()) leases_.remember(page.entries);
            if (page.entries.empty()) KVILT_TRY(is_shown); // otherwise the next page reports the error
            page.more = read.more || part.from != rest->from || !is_shown.ok();
            if (!page.more || !is_shown.ok()) break;
            if (request.reverse && read.count > 4 * divided_entries) {
                const std::lock_guard lock(at.mutex);
                at.large_range_end = last;
            }
            if (request.reverse) rest->end = read.more ? last : part.from;
            if (!request.reverse) rest->from = last + '\0';
            if (request.reverse && rest->end <= rest->from) return Page{std::move(page.entries)};
        }
        return page;
    }

    Result<Feed> subscribe(Bytes position, Snapshot& start) const {
        KVILT_TRY_ASSIGN(seen, position.empty() ? Feed::current_position(keys_) : Feed::decode(position));
        start.revision = seen.revision;
        return Feed::open(keys_, seen);
    }

    // ---- writing

    Result<bool> commit(const Guards& guards, Mutations writes, const Snapshot* at) const {
        for (const Mutation& write : writes.keys) KVILT_TRY(keys_.check_key(write.key));
        if (!guards.expired.empty()) KVILT_TRY(time_key_.raise()); // each expiry is a commit of its own
        for (const Deadline deadline : guards.expired) KVILT_TRY(DeadlineLease(keys_, deadline).expire());
        const TimeLimit::Clock::time_point begin = TimeLimit::Clock::now();
        KVILT_TRY(leases_.assign(guards, writes, begin));
        for (;;) {
            Result<bool> committed = commit_dated(guards, writes, at);
            // Errc::not_found means that a lease does not exist, and that nothing was written.
            if (committed.ok() || committed.error() != Errc::not_found) return committed;
            KVILT_TRY(leases_.grant_again(writes, begin));
        }
    }

private:
    static constexpr std::int64_t divided_entries = 1'000;

    Entry entry_of(const KeyValue& one) const {
        return {std::string(one.key.substr(keys_.prefix().size())), std::string(one.value), deadline_of(one.lease),
                static_cast<Version>(one.changed_at)};
    }

    Result<std::vector<Entry>> get(Bytes key, Snapshot& at, bool may_be_stale) const {
        KVILT_TRY(keys_.check_key(key));
        const auto write = [&](pbf_writer& to) {
            write_get(to, keys_.stored(key), {.revision = at.revision, .serializable = may_be_stale});
        };
        KVILT_TRY_ASSIGN(reply, keys_.send(Method::range, "get", write, false, !may_be_stale));
        std::vector<Entry> entries;
        KVILT_TRY_ASSIGN(header, parse(reply.bytes(), [&](pbf_reader message) {
                             return read_get_reply(message, keys_.stored(key),
                                                   [&](const KeyValue& one) { entries.push_back(entry_of(one)); });
                         }));
        at.pin(header);
        return entries;
    }

    Result<void> get_together(std::span<const Bytes> keys, Snapshot& at, std::vector<Entry>& entries) const {
        for (const Bytes key : keys) KVILT_TRY(keys_.check_key(key));
        const auto write = [&](pbf_writer& to) {
            for (const Bytes key : keys)
                add_operation(to, Operation::get,
                              [&](pbf_writer& one) { write_get(one, keys_.stored(key), {.revision = at.revision}); });
        };
        KVILT_TRY_ASSIGN(reply, keys_.send(Method::transaction, "get", write, false));
        KVILT_TRY(parse(reply.bytes(), [&](pbf_reader message) {
            at.pin(read_reply_header(message));
            return read_gets_reply(message, keys.size(), [&](std::size_t n, pbf_reader got) {
                read_get_reply(got, keys_.stored(keys[n]),
                               [&](const KeyValue& one) { entries.push_back(entry_of(one)); });
            });
        }));
        return {};
    }

    // Shortens the range of a reverse page to its last division. Dividing a range takes one pass over its keys.
    Result<void> narrow(StoredRange& range, Snapshot& at) const {
        const std::lock_guard lock(at.mutex);
        if (range.end == at.large_range_end) {
            at.large_range_end.clear();
            std::int64_t count = 0;
            const auto divide = [&](const KeyValue& one) {
                if (++count % divided_entries == 0) at.dividers.emplace(one.key);
                return Visit::more;
            };
            KVILT_TRY(
                keys_.for_each(range, {.limit = divided_entries, .revision = at.revision, .keys_only = true}, divide));
        }
        const auto after = range.end == no_end ? at.dividers.end() : at.dividers.lower_bound(range.end);
        if (after != at.dividers.begin()) range.from = std::max(range.from, *std::prev(after));
        return {};
    }

    static bool is_plain(const Guards& guards, const Mutations& writes) noexcept {
        return guards.keys.empty() && guards.ranges.empty() && writes.erased_ranges.empty() && writes.keys.size() == 1;
    }
    static Deadline first_deadline(const Mutations& writes) {
        Deadline first = no_deadline;
        for (const Mutation& write : writes.keys) first = std::min(first, write.deadline);
        return first;
    }

    // A commit that is refused because of the time key is sent again without it, if TimeKey's invariants allow that.
    Result<bool> commit_dated(const Guards& guards, const Mutations& writes, const Snapshot* at) const {
        const bool is_single = is_plain(guards, writes), has_ttl = first_deadline(writes) != no_deadline;
        const auto undated = [&] {
            return is_single ? write_alone(writes.keys.front()) : transact(guards, writes, at, false);
        };
        if (has_ttl) KVILT_TRY(time_key_.create(first_deadline(writes)));
        if ((writes.keys.empty() && writes.erased_ranges.empty()) || (!has_ttl && time_key_.may_ignore()))
            return undated();
        const bool only_erases = std::ranges::none_of(writes.keys, [](const Mutation& one) { return !!one.value; });
        if (is_single && only_erases) { // on a full cluster, a transaction could leave its outcome unknown
            KVILT_TRY(time_key_.raise());
            return undated();
        }
        Result<bool> committed = transact(guards, writes, at, true);
        if (committed.ok()) return committed;
        const Error& error = committed.error();
        const bool is_too_large = error == Errc::invalid_argument;
        KVILT_TRY(is_too_large || (error == Errc::full && only_erases) ? time_key_.raise() : time_key_.excuse(error));
        return undated();
    }

    // Unlike a transaction, a plain erase is accepted even if the cluster is full.
    Result<bool> write_alone(const Mutation& write) const {
        const auto put = [&](pbf_writer& to) {
            write_put(to, keys_.stored(write.key), *write.value, lease_of(write.deadline));
        };
        const auto erase = [&](pbf_writer& to) { write_erase(to, keys_.stored(write.key)); };
        KVILT_TRY(write.value ? keys_.send(Method::put, "put", put, true)
                              : keys_.send(Method::erase, "erase", erase, true));
        return true;
    }

    Result<bool> transact(const Guards& guards, const Mutations& writes, const Snapshot* at, bool is_dated) const {
        TransactionRequest request(keys_.prefix());
        for (const KeyGuard& guard : guards.keys) add_guard(request, guard, guards);
        for (const RangeGuard& guard : guards.ranges) {
            for (const KeyGuard& entry : guard.entries) add_guard(request, entry, guards); // finds changed keys
            for (const Range& part : TimeKey::around(guard.range))
                if (const auto range = stored_part(keys_.prefix(), part)) // finds inserted keys
                    request.compare(
                        [&](pbf_writer& to) { write_bound(to, *range, Target::changed_at, at->revision + 1); });
        }
        KVILT_TRY(add_writes(request, writes));
        const bool is_single = is_plain(guards, writes), has_ttl = first_deadline(writes) != no_deadline;
        if (is_dated) request.then(Operation::transaction, [&](pbf_writer& to) { time_key_.write_raise(to, has_ttl); });
        const char* const operation = is_single ? "put" : "commit";
        const TimeKey::Steady::time_point sent = TimeKey::Steady::now();
        Slice bytes(request.encode(is_dated ? TimeKey::operations : 0));
        auto reply = keys_.client().send({Method::transaction, operation, std::move(bytes), true});
        if (!reply && reply.error() == Errc::conflict) return false; // see TransactionRequest
        if (!reply) return std::unexpected(std::move(reply).error());
        const auto result = parse(reply->bytes(), [&](pbf_reader message) {
            return read_transaction_reply(message, [&](bool, std::size_t n, pbf_reader one) {
                if (is_single && !has_ttl && n == 1) time_key_.note_reply(one, sent);
            });
        });
        if (result) return result->succeeded;
        return unknown_outcome(operation, "the reply is malformed");
    }

    // DeadlineLease::expire() has erased the expired entries.
    void add_guard(TransactionRequest& request, const KeyGuard& guard, const Guards& all) const {
        const StoredKey key = keys_.stored(guard.key);
        const auto compare = [&](Target target, std::int64_t wanted) {
            request.compare([&](pbf_writer& to) { write_comparison(to, key, target, wanted); });
        };
        if (guard.wants == KeyGuard::Wants::absence || all.expired.contains(guard.deadline))
            return compare(Target::changed_at, 0);
        if (guard.wants == KeyGuard::Wants::version)
            return compare(Target::changed_at, static_cast<Revision>(guard.version));
        request.compare([&](pbf_writer& to) { write_comparison(to, key, guard.value); });
        compare(Target::lease, lease_of(guard.deadline));
    }

    Result<void> add_writes(TransactionRequest& request, const Mutations& writes) const {
        for (const Mutation& write : writes.keys) {
            const StoredKey key = keys_.stored(write.key);
            request.then(write.value ? Operation::put : Operation::erase, [&](pbf_writer& to) {
                if (!write.value) return write_erase(to, key);
                if (write.keeps_deadline) return write_put_in_lease(to, key, *write.value); // even another client's
                write_put(to, key, *write.value, lease_of(write.deadline));
            });
        }
        for (const Range& range : writes.erased_ranges) {
            KVILT_TRY_ASSIGN(parts, keys_.own_parts(range));
            for (const Range& own : parts)
                for (const Range& part : TimeKey::around(own))
                    if (const auto stored = stored_part(keys_.prefix(), part))
                        request.then(Operation::erase, [&](pbf_writer& to) { write_range(to, *stored); });
        }
        return {};
    }

    PrefixedKeys keys_;
    mutable StoreLeases leases_{keys_};
    mutable TimeKey time_key_{keys_};
};

inline Result<std::unique_ptr<Driver>> Driver::open(const Options& options) {
    KVILT_TRY(check_prefix(options.prefix));
    KVILT_TRY_ASSIGN(client, Client::open(options));
    auto driver = std::make_unique<Driver>(options, std::move(client));
    DriverBackend<Driver> backend(*driver);
    const auto list = [&](auto visit) { return driver->keys_.for_each_name(all(), visit); };
    const auto use = [&](KeyPrefix next) { driver->keys_.set_prefix(std::move(next)); };
    KVILT_TRY_ASSIGN(prefix, LayoutChooser(backend, list, use).choose(options.prefix, options.key_layout));
    use(std::move(prefix));
    return driver;
}

static_assert(HasFeed<Driver> && DatesCommits<Driver> && ReadsStale<Driver> &&
              kvilt::ext::Backend<DriverBackend<Driver>>);

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
