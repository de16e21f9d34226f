// What a store on etcd forwards its calls to.
// docs/beyond_one_machine.md
#pragma once

#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/remote/etcd/key_space.hpp>
#include <kvilt/detail/remote/etcd/scan.hpp>

#include <algorithm>
#include <array>
#include <concepts>
#include <memory>
#include <optional>
#include <span>
#include <utility>

namespace kvilt::remote::etcd {

// Any thread may make any call. It has the calls of an engine whose values may expire.
class Backend {
public:
    using PutOptions = ExpiringWriteOptions;
    using TimeLeft = std::chrono::microseconds;
    using ReadPoint = etcd::ReadPoint;
    using ScanCursor = Scan;
    static constexpr bool expires = true;

    static Result<std::unique_ptr<Backend>> open(const Options& options) {
        KVILT_TRY(check_prefix(options.prefix));
        KVILT_TRY_ASSIGN(client, Client::open(options));
        auto backend = std::make_unique<Backend>(options, std::move(client));
        const auto list = [&](auto visit) { return backend->keys_.for_each_name(all(), visit); };
        KVILT_TRY_ASSIGN(prefix, LayoutChooser(*backend, list).choose(options.prefix, options.key_layout));
        backend->keys_.set_prefix(std::move(prefix));
        return backend;
    }
    Backend(const Options& options, std::unique_ptr<Client> client) : keys_(options, std::move(client)) {}

    // ---- writing

    Result<void> put(Bytes key, Bytes value, const PutOptions& options) {
        KVILT_TRY(keys_.check_key(key));
        if (!options.has_deadline()) [[likely]]
            return put_with(key, value, 0);
        const Deadline deadline = options.deadline(now());
        for (;;) {
            if (deadline <= now()) return erase(key, {});
            KVILT_TRY_ASSIGN(lease, keys_.grant_lease(deadline));
            auto written = put_with(key, value, lease);
            if (written || written.error() != Errc::not_found) return written; // else the lease has ended
        }
    }
    Result<void> put(Bytes key, Bytes value, const WriteOptions&) { return put(key, value, PutOptions{}); }

    Result<void> erase(Bytes key, const WriteOptions&) {
        KVILT_TRY(keys_.check_key(key));
        const auto write = [&](pbf_writer& to) { write_erase(to, keys_.stored(key)); };
        KVILT_TRY(keys_.send(Method::erase, "erase", write, true));
        return {};
    }

    // Without a deadline in `options` the value keeps the one that it has.
    template <std::same_as<Fence>... Fences>
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const PutOptions& options, const Fences&... fences) {
        Batch fenced;
        (fenced.require(fences), ...);
        KVILT_TRY(keys_.check_key(key));
        const std::array<std::pair<Bytes, std::optional<Bytes>>, 1> condition{{{key, expected}}};
        const std::optional<Deadline> deadline =
            options.has_deadline() ? std::optional(options.deadline(now())) : std::nullopt;
        return repeat_without_lease([&]() -> Result<bool> {
            std::optional<std::int64_t> lease;
            if (deadline) {
                if (*deadline <= now()) desired.reset();
                KVILT_TRY_ASSIGN(granted, desired ? keys_.grant_lease(*deadline) : Result<std::int64_t>(0));
                lease = granted;
            }
            return keys_.commit_if(condition, std::nullopt, fenced,
                                   [&](TransactionRequest& request, std::int64_t present) -> Result<void> {
                                       keys_.add_write(request, key, desired, lease.value_or(present));
                                       return {};
                                   });
        });
    }
    template <std::same_as<Fence>... Fences>
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const WriteOptions&, const Fences&... fences) {
        return compare_and_set(key, expected, desired, PutOptions{}, fences...);
    }

    // For maps and tables. Each is one request. Errc::conflict: the fence does not hold.
    Result<void> put(Bytes key, Bytes value, const PutOptions& options, const Fence& fence) {
        KVILT_TRY_ASSIGN(deadline, deadline_of(options));
        return write_fenced({.key = key, .cell = {.stamp = DeadlineStamp(deadline).bytes(), .value = value}}, fence);
    }
    Result<void> put(Bytes key, Bytes value, const WriteOptions&, const Fence& fence) {
        return put(key, value, PutOptions{}, fence);
    }
    Result<void> erase(Bytes key, const WriteOptions&, const Fence& fence) {
        return write_fenced({.key = key, .cell = {.kind = Kind::tombstone}}, fence);
    }

    Result<void> apply(const Batch& batch, const WriteOptions&) {
        KVILT_TRY_ASSIGN(committed, keys_.commit_batch(batch, [](TransactionRequest&) {}));
        return committed ? Result<void>() : Fence::stale(); // fences are its only comparisons
    }

    // Erases all keys in the range tombstones of which `ranges` consists.
    Result<void> erase_ranges(const Batch& ranges, const WriteOptions& options) { return apply(ranges, options); }

    // Adds a put to a batch that this backend will apply. Its time counts from now on.
    Result<void> add_to(Batch& batch, Bytes key, Bytes value, const PutOptions& options) {
        KVILT_TRY_ASSIGN(deadline, deadline_of(options));
        batch.add_row({.key = key, .cell = {.stamp = DeadlineStamp(deadline).bytes(), .value = value}}, this);
        return {};
    }

    // Applies the batch if these keys have the expected values, and the first one this deadline. Returns whether it
    // did. An element of `expected` has a key, and a value or nothing.
    template <class List>
    Result<bool> apply_if(const List& expected, Deadline first, const Batch& batch, const WriteOptions&) {
        if (first <= now()) return false; // it is absent by now
        const BatchOperations operations(batch);
        return repeat_without_lease([&] {
            return keys_.commit_if(expected, first, batch, [&](TransactionRequest& request, std::int64_t) {
                return keys_.add_writes(request, operations);
            });
        });
    }

    Result<Deadline> deadline_of(const PutOptions& options) const {
        if (!options.has_deadline()) return no_deadline;
        const Deadline deadline = options.deadline(now());
        return deadline > last_deadline ? no_deadline : deadline;
    }

    // ---- reading

    Deadline now() const { return keys_.now(); }
    TimeLeft time_until(Deadline deadline) const { return conflict::Expiring::ttl(deadline, now()); }

    template <class Use>
    Result<bool> view(Bytes key, const std::optional<ReadPoint>& at, Use&& use) const {
        const kvilt::detail::RunningCallback running(this); // a Snapshot calls this directly
        return keys_.find(key, {}, at, [&](const KeyValue& one) { use(one.value); });
    }
    // The same with the whole record, whose stamp is its deadline.
    template <class Use>
    Result<bool> view_record(Bytes key, const std::optional<ReadPoint>& at, Use&& use) const {
        return keys_.find(key, {}, at, [&](const KeyValue& one) {
            const DeadlineStamp stamp(etcd::deadline_of(one.lease));
            use(Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = one.value}});
        });
    }

    static constexpr bool offers(ConsistencyLevel level) noexcept {
        return level != ConsistencyLevel::two && level != ConsistencyLevel::all;
    }

    // ConsistencyLevel::one: one server answers alone, which is faster, and may return an older value.
    template <class Use>
    Result<bool> view_at(ConsistencyLevel level, Bytes key, Use&& use) const {
        if (!offers(level))
            return failure(Errc::invalid_argument, "get",
                           "etcd reads from one server, or from most of them: use ConsistencyLevel::one or "
                           "ConsistencyLevel::quorum");
        return keys_.find(key, {.serializable = level == ConsistencyLevel::one}, std::nullopt,
                          [&](const KeyValue& one) { use(one.value); });
    }

    // Calls use(n, Bytes) with the value of each key that is present. Asks for many keys with one request.
    template <class Use>
    Result<void> view_many(std::span<const Bytes> keys, Use&& use) const {
        return view_many(keys, {}, std::forward<Use>(use));
    }
    template <class Use>
    Result<void> view_many(std::span<const Bytes> keys, const std::optional<ReadPoint>& at, Use&& use) const {
        constexpr std::size_t together_max = 128; // the servers take no more
        for (std::size_t done = 0; done < keys.size(); done += together_max) {
            const auto some = keys.subspan(done, std::min(together_max, keys.size() - done));
            for (const Bytes key : some) KVILT_TRY(keys_.check_key(key));
            KVILT_TRY_ASSIGN(revision, at ? at->revision_to_read() : Result<Revision>(0));
            const auto write = [&](pbf_writer& to) {
                for (const Bytes key : some)
                    add_operation(to, Operation::get,
                                  [&](pbf_writer& get) { write_get(get, keys_.stored(key), {.revision = revision}); });
            };
            KVILT_TRY_ASSIGN(reply, keys_.send(Method::transaction, "get", write, false));
            KVILT_TRY(parse(reply.bytes(), [&](pbf_reader message) {
                return read_gets_reply(message, some.size(), [&](std::size_t n, pbf_reader got) {
                    read_get_reply(got, keys_.stored(some[n]), [&](const KeyValue& one) {
                        if (etcd::deadline_of(one.lease) > (at ? at->now : now())) use(done + n, one.value);
                    });
                });
            }));
        }
        return {};
    }

    ScanCursor scan(const Range& range, const std::optional<ReadPoint>& at, KeySpace rows = KeySpace::all) const {
        return ScanCursor(keys_, range, at, rows);
    }

    // Returns microseconds, or `forever`; or an empty optional if the key is absent.
    Result<std::optional<TimeLeft>> ttl(Bytes key) const {
        std::optional<TimeLeft> left;
        KVILT_TRY(keys_.find(key, {}, std::nullopt,
                             [&](const KeyValue& one) { left = time_until(etcd::deadline_of(one.lease)); }));
        return left;
    }

    // etcd keeps each revision until it is compacted. If no server answers, reading from the snapshot says so.
    ReadPoint take_snapshot() const {
        ReadPoint mark{.now = now()};
        if (const auto present = keys_.present())
            mark.revision = present->revision;
        else
            mark.failure = present.error().code;
        return mark;
    }
    void release_snapshot(const ReadPoint&) const noexcept {}

    // ---- upkeep

    const PrefixedKeys& keys() const noexcept { return keys_; }
    bool opened_read_only() const noexcept { return false; }
    std::shared_ptr<void>& collections_in_use() noexcept { return collections_in_use_; }
    Stats stats() const { return keys_.client().stats(); }
    Result<void> close() const { return {}; } // its destructor ends the connections

private:
    // Calls commit() again if a lease has ended between its requests. Nothing was written then.
    template <class Commit>
    static Result<bool> repeat_without_lease(Commit commit) {
        for (;;) {
            Result<bool> committed = commit();
            if (committed || committed.error() != Errc::not_found) return committed;
        }
    }

    Result<void> write_fenced(const Record& record, const Fence& fence) {
        KVILT_TRY(keys_.check_key(record.key));
        Batch batch;
        batch.require(fence);
        batch.add(record);
        return apply(batch, {});
    }

    Result<void> put_with(Bytes key, Bytes value, std::int64_t lease) {
        const auto write = [&](pbf_writer& to) { write_put(to, keys_.stored(key), value, lease); };
        KVILT_TRY(keys_.send(Method::put, "put", write, true));
        return {};
    }

    PrefixedKeys keys_;
    std::shared_ptr<void> collections_in_use_{};
};

} // namespace kvilt::remote::etcd
