// The backend for a store on etcd.
// docs/guides/etcd_and_redis.md
#pragma once

#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/backend/operations.hpp>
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

class Committer;

// A kvilt::Backend: see docs/design/backend.md. Thread-safe.
class Backend {
public:
    using ReadPoint = etcd::ReadPoint;
    using PutOptions = ExpiringWriteOptions;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    using ScanCursor = Scan;
    using Transaction = detail::TransactionBackend<Backend>;
    using Committer = etcd::Committer;
    static constexpr Capabilities provides{Capability::ordered_keys,
                                           Capability::ordered_placement,
                                           Capability::snapshots,
                                           Capability::total_order,
                                           Capability::threads_many,
                                           Capability::linearizable,
                                           Capability::reads_see_writes,
                                           Capability::survives_process,
                                           Capability::durable,
                                           Capability::syncs,
                                           Capability::expires,
                                           Capability::deadlines,
                                           Capability::conditional_writes,
                                           Capability::fences,
                                           Capability::batches,
                                           Capability::conditional_batches,
                                           Capability::range_erase,
                                           Capability::multi_get,
                                           Capability::consistency_levels,
                                           Capability::transactions,
                                           Capability::remote};

    static Result<std::unique_ptr<Backend>> open(const Options& options) {
        KVILT_TRY(check_prefix(options.prefix));
        KVILT_TRY_ASSIGN(client, Client::open(options));
        auto backend = std::make_unique<Backend>(options, std::move(client));
        const auto list = [&](auto visit) { return backend->keys_.for_each_name(all(), visit); };
        const auto use = [&](KeyPrefix next) { backend->keys_.set_prefix(std::move(next)); };
        KVILT_TRY_ASSIGN(prefix, LayoutChooser(*backend, list, use).choose(options.prefix, options.key_layout));
        use(std::move(prefix));
        return backend;
    }
    Backend(const Options& options, std::unique_ptr<Client> client) : keys_(options, std::move(client)) {}

    // ---- writing

    template <class Options = PutOptions>
    Result<void> write(Bytes key, std::optional<Bytes> value, Always, const Options& options) {
        return value ? put(key, *value, kvilt::detail::as_put_options<PutOptions>(options)) : erase(key);
    }
    // The fence is checked by a comparison in the same etcd transaction.
    template <class Options = PutOptions>
    Result<void> write(Bytes key, std::optional<Bytes> value, Always, const Options& options,
                       const detail::Fence& fence) {
        KVILT_TRY(keys_.check_key(key));
        KVILT_TRY_ASSIGN(deadline, deadline_of(kvilt::detail::as_put_options<PutOptions>(options)));
        const DeadlineStamp stamp(deadline);
        Batch batch;
        batch.require(fence);
        batch.add({.key = key,
                   .cell = value ? Cell{.stamp = stamp.bytes(), .value = *value} : Cell{.kind = Kind::tombstone}});
        return commit(batch, Always(), {});
    }
    template <class Options = PutOptions, std::same_as<detail::Fence>... Fences>
    Result<bool> write(Bytes key, std::optional<Bytes> desired, const Equals& expected, const Options& given,
                       const Fences&... fences) {
        const PutOptions& options = kvilt::detail::as_put_options<PutOptions>(given);
        Batch fenced;
        (fenced.require(fences), ...);
        KVILT_TRY(keys_.check_key(key));
        const std::array<std::pair<Bytes, std::optional<Bytes>>, 1> condition{{{key, expected.value}}};
        const std::optional<Deadline> deadline =
            options.has_deadline() ? std::optional(options.deadline(now())) : std::nullopt;
        return retry_if_lease_expired([&]() -> Result<bool> {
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

    Result<void> commit(const Batch& batch, Always, const WriteOptions&) {
        KVILT_TRY_ASSIGN(committed, keys_.commit_batch(batch, [](TransactionRequest&) {}));
        return committed ? Result<void>() : detail::Fence::stale(); // the only comparisons are fences
    }

    Result<bool> commit(const Batch& batch, const AllEqual& condition, const WriteOptions&) {
        if (condition.first_deadline <= now()) return false; // the first key has expired
        const BatchOperations operations(batch);
        return retry_if_lease_expired([&] {
            return keys_.commit_if(
                condition.values, condition.first_deadline, batch,
                [&](TransactionRequest& request, std::int64_t) { return keys_.add_writes(request, operations); });
        });
    }

    Result<void> erase_ranges(const Batch& ranges, const WriteOptions& options) {
        return commit(ranges, Always(), options);
    }

    Result<Deadline> deadline_of(const PutOptions& options) const {
        if (!options.has_deadline()) return no_deadline;
        const Deadline deadline = options.deadline(now());
        return deadline > last_deadline ? no_deadline : deadline;
    }

    // ---- reading

    Deadline now() const { return keys_.now(); }
    std::chrono::microseconds time_until(Deadline deadline) const { return conflict::Expiring::ttl(deadline, now()); }

    static constexpr bool offers(ConsistencyLevel level) noexcept {
        return level != ConsistencyLevel::two && level != ConsistencyLevel::all;
    }

    // ConsistencyLevel::one is a serializable read: a single server answers, which is faster but may be stale.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        KVILT_TRY(check_level(at.level));
        const kvilt::detail::RunningCallback running(this);
        return keys_.find(key, {.serializable = at.level == ConsistencyLevel::one}, snapshot_of(at),
                          [&](const KeyValue& one) {
                              const DeadlineStamp stamp(etcd::deadline_of(one.lease));
                              use(Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = one.value}});
                          });
    }

    // Reads up to 128 keys per request. These reads are linearizable at every consistency level.
    template <class Use>
    Result<void> read_many(std::span<const Bytes> keys, ReadAt<ReadPoint> read_at, Use&& use) const {
        KVILT_TRY(check_level(read_at.level));
        const kvilt::detail::RunningCallback running(this);
        const ReadPoint* const at = read_at.snapshot;
        constexpr std::size_t together_max = 128; // etcd's default limit on operations per transaction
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
                    const Header header = read_get_reply(got, keys_.stored(some[n]), [&](const KeyValue& one) {
                        const Deadline deadline = etcd::deadline_of(one.lease);
                        if (at) at->note(one, some[n], deadline);
                        const DeadlineStamp stamp(deadline);
                        if (deadline > (at ? at->now : now()))
                            use(done + n, Record{.key = some[n], .cell = {.stamp = stamp.bytes(), .value = one.value}});
                    });
                    if (at) at->note(header.revision);
                });
            }));
        }
        return {};
    }

    // Scans are linearizable at every consistency level.
    ScanCursor cursor(const Range& range, ReadAt<ReadPoint> at, KeySpace keys) const {
        return ScanCursor(keys_, range, snapshot_of(at), keys);
    }

    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const {
        RemainingTtl left;
        KVILT_TRY(read(key, at, [&](const Record& record) {
            left = conflict::Expiring::ttl(DeadlineStamp::read(record.cell),
                                           at.snapshot != nullptr ? at.snapshot->now : now());
        }));
        return left;
    }

    // A snapshot is just a revision, which etcd keeps until it is compacted. If no server responds, the error is
    // reported when the snapshot is read.
    ReadPoint take_snapshot() const {
        ReadPoint mark{.now = now()};
        if (const auto present = keys_.current_header())
            mark.revision = present->revision;
        else
            mark.failure = present.error().code;
        return mark;
    }
    void release_snapshot(const ReadPoint&) const noexcept {}

    // ---- maintenance

    const PrefixedKeys& keys() const noexcept { return keys_; }
    std::shared_ptr<void>& collections_in_use() noexcept { return collections_in_use_; }
    Stats stats() const { return keys_.client().stats(); }
    Result<void> sync() const { return {}; }  // acknowledged writes are already durable on a majority
    Result<void> close() const { return {}; } // the destructor closes the connections

private:
    // Retries commit() if a lease expired between its requests, in which case nothing was written.
    template <class Commit>
    static Result<bool> retry_if_lease_expired(Commit commit) {
        for (;;) {
            Result<bool> committed = commit();
            if (committed || committed.error() != Errc::not_found) return committed;
        }
    }

    static std::optional<ReadPoint> snapshot_of(ReadAt<ReadPoint> at) {
        return at.snapshot != nullptr ? std::optional(*at.snapshot) : std::nullopt;
    }

    static Result<void> check_level(ConsistencyLevel level) {
        if (offers(level)) return {};
        return failure(
            Errc::invalid_argument, "get",
            "etcd reads from either one server or a quorum: use ConsistencyLevel::one or ConsistencyLevel::quorum");
    }

    Result<void> put(Bytes key, Bytes value, const PutOptions& options) {
        KVILT_TRY(keys_.check_key(key));
        if (!options.has_deadline()) [[likely]]
            return put_with(key, value, 0);
        const Deadline deadline = options.deadline(now());
        for (;;) {
            if (deadline <= now()) return erase(key);
            KVILT_TRY_ASSIGN(lease, keys_.grant_lease(deadline));
            auto written = put_with(key, value, lease);
            if (written || written.error() != Errc::not_found) return written; // retry if the lease has expired
        }
    }

    Result<void> erase(Bytes key) {
        KVILT_TRY(keys_.check_key(key));
        const auto write = [&](pbf_writer& to) { write_erase(to, keys_.stored(key)); };
        KVILT_TRY(keys_.send(Method::erase, "erase", write, true));
        return {};
    }

    Result<void> put_with(Bytes key, Bytes value, std::int64_t lease) {
        const auto write = [&](pbf_writer& to) { write_put(to, keys_.stored(key), value, lease); };
        KVILT_TRY(keys_.send(Method::put, "put", write, true));
        return {};
    }

    PrefixedKeys keys_;
    std::shared_ptr<void> collections_in_use_{};
};

static_assert(kvilt::Backend<Backend>);

} // namespace kvilt::remote::etcd
