// Generic operations, implemented once in terms of the Backend concept.
// docs/design/backend.md
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/detail/core/running_transaction.hpp>

#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// Returns Errc::invalid_argument if this thread is inside a callback or transaction of the store.
template <class B>
Result<void> check_may_close(const B& backend) {
    if (RunningTransaction::exists_for(detail::identity_of(backend))) // on any fiber
        return RunningTransaction::bypasses("close store", "close it later");
    if constexpr (Provides<B, Trait::embedded>) KVILT_TRY(backend.check_may_close());
    if (RunningCallback::exists_for(detail::identity_of(backend))) return closed_by_callback();
    return {};
}

// ---- reading

// Adapts a callback that takes a value to one that takes a Record.
template <class Use>
struct UseValue {
    [[KVILT_ALWAYS_INLINE]] void operator()(const Record& record) const { use(record.cell.value); }
    Use& use;
};

// Calls use(Bytes value) and returns true if the key exists.
template <class B, class Use>
[[KVILT_ALWAYS_INLINE]] inline Result<bool> view_value(const B& backend, Bytes key, ReadAtOf<B> at, Use&& use) {
    return backend.read(key, at, UseValue<std::remove_reference_t<Use>>{use});
}

// The next three helpers have fixed callbacks, so that many callers share one instantiation of the backend's read path.

// Copies the newest value into `value` if the key exists.
template <class B>
[[KVILT_ALWAYS_INLINE]] inline Result<void> copy_value(const B& backend, Bytes key, std::optional<std::string>& value) {
    KVILT_TRY(backend.read(key, {}, [&](const Record& record) { value = record.cell.value; }));
    return {};
}

struct StoredValue {
    std::string value{};
    Deadline deadline = no_deadline;
};

// Copies the value and its deadline into `stored` and returns true if the key exists.
template <class B>
[[KVILT_ALWAYS_INLINE]] inline Result<bool> read_stored(const B& backend, Bytes key, ReadAtOf<B> at,
                                                        StoredValue& stored) {
    return backend.read(key, at, [&](const Record& record) {
        stored.value = record.cell.value;
        if constexpr (Provides<B, Trait::deadlines>) stored.deadline = DeadlineStamp::read(record.cell);
    });
}

// Compares the newest value of a key with an expected one.
struct Comparison {
    const std::optional<Bytes>& expected; // empty if the key must be absent
    bool equal = !expected;
    Deadline deadline = no_deadline; // the deadline of the value that was found

    template <class B>
    [[KVILT_ALWAYS_INLINE]] Result<bool> read(const B& backend, Bytes key) {
        return backend.read(key, {}, [this](const Record& record) {
            equal = expected && *expected == record.cell.value;
            if constexpr (Provides<B, Trait::deadlines>) deadline = DeadlineStamp::read(record.cell);
        });
    }
};

// Both functions call use(n, const Record&) in order for each keys[n] that exists.
template <class B, class Use>
Result<void> read_one_by_one(const B& backend, std::span<const Bytes> keys, ReadAtOf<B> at, Use& use) {
    for (std::size_t n = 0; n < keys.size(); ++n)
        KVILT_TRY(backend.read(keys[n], at, [&](const Record& record) { use(n, record); }));
    return {};
}
template <class B, class Use>
Result<void> read_many(const B& backend, std::span<const Bytes> keys, ReadAtOf<B> at, Use&& use) {
    if constexpr (Provides<B, Trait::multi_get>)
        return backend.read_many(keys, at, use);
    else
        return detail::read_one_by_one(backend, keys, at, use);
}

// Copies the value and deadline of each keys[n] that exists into found[n].
template <class B>
Result<void> read_many_stored(const B& backend, std::span<const Bytes> keys, ReadAtOf<B> at,
                              std::optional<StoredValue>* found) {
    const auto keep = [found](std::size_t n, const Record& record) {
        found[n] = {std::string(record.cell.value)};
        if constexpr (Provides<B, Trait::deadlines>) found[n]->deadline = DeadlineStamp::read(record.cell);
    };
    if (keys.size() <= 1) return detail::read_one_by_one(backend, keys, at, keep);
    return detail::read_many(backend, keys, at, keep);
}

// Evaluates a condition against the latest state. The caller must exclude other writers.
template <class B>
Result<bool> all_equal(const B& backend, const AllEqual& condition) {
    for (const ExpectedValue& one : condition.values) {
        Comparison found{one.value};
        KVILT_TRY(found.read(backend, one.key));
        if (!found.equal || (&one == &condition.values.front() && found.deadline != condition.first_deadline))
            return false;
    }
    return true;
}

// Estimates the bytes that the keys in `range` take, for stores, maps and tables.
template <class B>
Result<std::uint64_t> approximate_size([[maybe_unused]] const B& backend, [[maybe_unused]] const Range& range) {
    constexpr bool estimates = Provides<B, Trait::embedded, Capability::ordered_keys>;
    static_assert(estimates, "kvilt: approximate_size() needs a local store with ordered keys, such as memtable::Art, "
                             "and cannot be called through a transaction or a DualStore.");
    if constexpr (estimates)
        if (!range.empty()) return backend.approximate_size(range);
    return 0;
}

// ---- shards (an unsharded backend counts as one shard)

template <class B>
std::size_t shard_count([[maybe_unused]] const B& backend) {
    if constexpr (Provides<B, Capability::sharded>)
        return backend.shard_count();
    else
        return 1;
}

// Returns the shard that owns `key`.
template <class B>
std::size_t shard_index([[maybe_unused]] const B& backend, [[maybe_unused]] Bytes key) {
    if constexpr (Provides<B, Capability::sharded>)
        return backend.shard_index(key);
    else
        return 0;
}

template <class B>
auto shard_cursor(const B& backend, [[maybe_unused]] std::size_t shard, Range range, ReadAtOf<B> at = {}) {
    if constexpr (Provides<B, Capability::sharded>)
        return backend.shard_cursor(shard, std::move(range), at);
    else
        return backend.cursor(std::move(range), at, KeySpace::all);
}

template <class B>
struct ShardCursorType {
    using type = typename B::ScanCursor;
};
template <Provides<Capability::sharded> B>
struct ShardCursorType<B> {
    using type = typename B::ShardCursor;
};
// The return type of shard_cursor().
template <class B>
using ShardCursorOf = typename ShardCursorType<B>::type;

template <class B>
Result<void> erase_ranges_in_shard(B& backend, [[maybe_unused]] std::size_t shard, const Batch& ranges,
                                   const WriteOptions& options) {
    if constexpr (Provides<B, Capability::sharded>)
        return backend.erase_ranges_in_shard(shard, ranges, options);
    else
        return backend.erase_ranges(ranges, options);
}

// ---- writing

[[KVILT_COLD]] inline std::unexpected<Error> no_log_to_sync() {
    return failure(Errc::invalid_option, "write", "{.sync = true} requires a durable log, such as log::Written");
}

// Completes a call with {.sync = true} that has found nothing to write. The backend makes the earlier writes durable,
// or refuses the option, exactly as it would for a write. `unused_key` is any valid key, and keeps its value.
template <class B>
[[KVILT_COLD, KVILT_NOINLINE]] Result<void> sync_unwritten([[maybe_unused]] B& backend,
                                                           [[maybe_unused]] Bytes unused_key) {
    if constexpr (Provides<B, Capability::batches>) {
        return backend.commit(Batch(), Always(), {.sync = true});
    } else if constexpr (Provides<B, Capability::syncs>) {
        return backend.sync();
    } else if constexpr (Provides<B, Capability::conditional_writes>) { // only a write can tell whether it syncs
        KVILT_TRY(backend.write(unused_key, Bytes(""), Equals{Bytes("")}, WriteOptions{.sync = true}));
        return {};
    } else {
        return no_log_to_sync();
    }
}

// Adds a put to a batch that `backend` will commit. The TTL is measured from this call.
template <class B>
Result<void> add_put(B& backend, Batch& batch, Bytes key, Bytes value, const typename B::PutOptions& options) {
    KVILT_TRY_ASSIGN(deadline, backend.deadline_of(options));
    const DeadlineStamp stamp(deadline);
    batch.add_row({.key = key, .cell = {.stamp = stamp.bytes(), .value = value}}, detail::identity_of(backend));
    return {};
}

// Commits a batch that has a BatchCompletion.
template <class B>
[[KVILT_COLD, KVILT_NOINLINE]] Result<void> commit_completed([[maybe_unused]] B& backend,
                                                             [[maybe_unused]] const Batch& batch,
                                                             [[maybe_unused]] const WriteOptions& options) {
    if constexpr (Provides<B, Trait::conditional_batches>) {
        const auto read = [&](Bytes key, StoredValue& value) { return detail::read_stored(backend, key, {}, value); };
        const auto commit = [&](const Batch& completed, const AllEqual& unchanged, Bytes) {
            return backend.commit(completed, unchanged, options);
        };
        return batch.completion()(batch, {read, commit});
    } else {
        return failure(Errc::incompatible, "apply batch",
                       "a collection has fields that this program does not declare, and this store's batches cannot "
                       "preserve them: use put(), or drop those fields with a migration");
    }
}

// Converts erase options to put options, for a backend that handles both operations in one function.
template <class PutOptions, class Options>
decltype(auto) as_put_options(const Options& options) {
    if constexpr (std::same_as<Options, PutOptions>)
        return (options);
    else
        return PutOptions{.sync = options.sync};
}

} // namespace kvilt::inline KVILT_ABI::detail
