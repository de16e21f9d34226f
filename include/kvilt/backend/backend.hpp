// The interface between the typed front end and the layer that stores bytes: an engine, a set of shards, a ring, a
// transaction or a remote server. It does not include the engine, so maps, tables and transactions compile without it.
// docs/design/backend.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/backend/conditions.hpp>
#include <kvilt/core/batch.hpp>
#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/core/schema_check.hpp>
#include <kvilt/detail/env/os/chrono.hpp>

#include <concepts>
#include <memory>
#include <optional>
#include <span>
#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// A front end, which is recognized by its `has<>`, hides the traits of its backend and so would deny all of them.
template <class B>
struct DeclaresTraits : std::true_type {
    static_assert(
        !requires { B::template has<Capability::scans>; },
        "kvilt: only a backend has an ext::Trait, and this is a front end. Ask its backend, or test a Capability.");
};

} // namespace kvilt::inline KVILT_ABI::detail

namespace kvilt::inline KVILT_ABI::ext {

// ---- reads

/// Selects the state that a read sees. `{}` selects the newest state at the backend's default consistency level.
template <class ReadPoint>
struct ReadAt {
    /// The result of `take_snapshot()`, or null for the latest state. Cursors make their own copy, so it only has to
    /// stay valid during the call.
    const ReadPoint* snapshot = nullptr;
    /// The consistency level. Backends without ext::Trait::consistency_levels ignore it.
    ConsistencyLevel level = ConsistencyLevel::standard;
};

/// The `ReadPoint` of a backend without Capability::snapshots.
struct NoReadPoint {};

/// The ReadAt type that backend `B` accepts.
template <class B>
using ReadAtOf = ReadAt<typename B::ReadPoint>;

/// The remaining TTL of a value: `forever` if it never expires, or an empty optional if the key is absent.
using RemainingTtl = std::optional<std::chrono::microseconds>;

// ---- capabilities

/// Satisfied if `B::provides` contains all of `wanted`. Only a backend has Trait values, so asking a front end for
/// one is a compile-time error.
template <class B, auto... wanted>
concept Provides = ((std::same_as<decltype(wanted), Capability> && ...) || detail::DeclaresTraits<B>::value) &&
                   B::provides.has(Capabilities{wanted...});

/// Satisfied by write options that can set a TTL.
template <class Options>
concept TtlOptions = requires(const Options& options) { options.has_deadline(); };

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

// Each concept below checks the members that certain capabilities require. It holds trivially if `B` does not declare
// those capabilities.

template <class T, class Value>
concept ResultOf = std::same_as<T, Result<Value>>;

using UseRecord = void (*)(const Record&);
using UseNthRecord = void (*)(std::size_t, const Record&);

template <class B, class Options>
concept WritesWith =
    requires(B& b, Bytes key, std::optional<Bytes> value, const Options& options, const SchemaCheck& schema_check) {
        { b.write(key, value, Always(), options) } -> std::same_as<typename B::WriteResult>;
        requires !Provides<B, Capability::conditional_writes> || requires {
            { b.write(key, value, Equals(), options) } -> ResultOf<bool>;
        };
        requires !Provides<B, ext::Trait::schema_checks> || requires {
            { b.write(key, value, Always(), options, schema_check) } -> std::same_as<typename B::WriteResult>;
            { b.write(key, value, Equals(), options, schema_check) } -> ResultOf<bool>;
        };
    };

template <class B>
concept KeepsBatchPromises = requires(B& b, const Batch& batch, const WriteOptions& options) {
    requires !Provides<B, Capability::batches> || requires {
        { b.commit(batch, Always(), options) } -> ResultOf<void>;
    };
    requires !Provides<B, ext::Trait::conditional_batches> || requires {
        { b.commit(batch, AllEqual(), options) } -> ResultOf<bool>;
    };
    requires !Provides<B, Capability::range_erase> || requires {
        { b.erase_ranges(batch, options) } -> ResultOf<void>;
    };
    requires !Provides<B, Capability::range_erase, Capability::sharded> || requires {
        { b.erase_ranges_in_shard(std::size_t(), batch, options) } -> ResultOf<void>;
    };
    requires !Provides<B, Capability::transactions> || requires { typename B::Transaction; };
};

template <class B>
concept KeepsReadPromises = requires(const B& b, Bytes key, ReadAtOf<B> at) {
    requires !Provides<B, ext::Trait::multi_get> || requires(std::span<const Bytes> keys) {
        { b.read_many(keys, at, UseNthRecord()) } -> ResultOf<void>;
    };
    requires !Provides<B, Capability::scans> || requires {
        { b.cursor(Range(), at, KeySpace::all) } -> std::same_as<typename B::ScanCursor>;
        requires Cursor<typename B::ScanCursor>;
    };
    requires !Provides<B, Capability::ordered_keys, Capability::sharded> || requires {
        { b.shard_count() } -> std::same_as<std::size_t>;
        { b.shard_index(key) } -> std::same_as<std::size_t>;
        { b.shard_cursor(std::size_t(), Range(), at) } -> std::same_as<typename B::ShardCursor>;
        requires Cursor<typename B::ShardCursor>;
    };
    requires !Provides<B, Capability::snapshots> || requires {
        { b.take_snapshot() } -> std::same_as<typename B::ReadPoint>;
        b.release_snapshot(*at.snapshot);
    };
    requires !Provides<B, ext::Trait::consistency_levels> || requires {
        { B::offers(at.level) } -> std::same_as<bool>;
    };
    requires !Provides<B, Capability::replicated> || requires(void (*use)(Bytes)) {
        { b.read_siblings(key, at, use) } -> ResultOf<std::string>;
    };
    requires !Provides<B, Capability::expires> || requires {
        { b.ttl(key, at) } -> ResultOf<RemainingTtl>;
    };
};

template <class B>
concept KeepsMaintenancePromises = requires(B& b, const B& reader) {
    requires !Provides<B, Capability::syncs> || requires {
        { b.sync() } -> ResultOf<void>;
    };
    requires !Provides<B, Capability::sstables> || requires {
        { b.flush() } -> ResultOf<void>;
    };
    requires !Provides<B, ext::Trait::embedded> || requires {
        { b.compact() } -> ResultOf<void>;
        { b.compact_range(Range()) } -> ResultOf<void>;
        { reader.check_may_close() } -> ResultOf<void>;
        reader.stats();
    };
    requires !Provides<B, ext::Trait::embedded, Capability::ordered_keys> || requires {
        { reader.approximate_size(Range()) } -> ResultOf<std::uint64_t>;
    };
    requires !Provides<B, ext::Trait::files> || requires {
        { reader.verify() } -> ResultOf<std::uint64_t>;
        { b.resume() } -> ResultOf<void>;
    };
    requires !Provides<B, Capability::checkpoints> || requires {
        { b.checkpoint(std::string()) } -> ResultOf<void>;
    };
};

// Checks the members required by the capabilities that only monitored stores, type-erased handles and Redis have.
template <class B>
concept KeepsSpecialPromises = requires(B& b, Bytes key, const Batch& batch, const typename B::PutOptions& options) {
    requires !Provides<B, ext::Trait::monitored> || requires { b.stop_events(); };
    requires !Provides<B, ext::Trait::type_erased> || requires {
        { b.identity() } -> std::same_as<const void*>;
    };
    requires !Provides<B, ext::Trait::lists_keys> || requires(Visit (*visit)(Bytes)) {
        { b.for_each_key(visit) } -> ResultOf<void>;
    };
    requires !Provides<B, ext::Trait::pipelining> || requires(std::span<const Bytes> keys) {
        { b.write_each(batch) } -> ResultOf<void>;
        { b.read_each(keys, UseNthRecord()) } -> ResultOf<void>;
    };
    requires !Provides<B, ext::Trait::schema_guard> || requires {
        { b.put_over_same_tag(key, key, options) } -> ResultOf<bool>;
    };
};

} // namespace kvilt::inline KVILT_ABI::detail

namespace kvilt::inline KVILT_ABI::ext {

/// A store of byte-string keys and values, on which the typed front end, maps, tables and transactions are built.
///
/// Every backend has `write()` and `read()`. Each other operation belongs to a capability in `provides`, and this
/// concept checks that the backend implements the capabilities it declares. Callers test for an operation with Provides
/// rather than by detecting the member, so that a misspelled or hidden member cannot silently select a fallback.
/// docs/design/backend.md describes each operation.
template <class B>
concept Backend = requires(B& backend, const B& reader, Bytes key, ReadAtOf<B> at) {
    { B::provides } -> std::convertible_to<Capabilities>;
    requires detail::WritesWith<B, typename B::PutOptions> && detail::WritesWith<B, typename B::EraseOptions>;
    { reader.read(key, at, detail::UseRecord()) } -> detail::ResultOf<bool>;
    requires detail::KeepsBatchPromises<B> && detail::KeepsReadPromises<B> && detail::KeepsMaintenancePromises<B>;
    requires detail::KeepsSpecialPromises<B>;
    requires !Provides<B, ext::Trait::deadlines> || requires(const typename B::PutOptions& options) {
        { backend.deadline_of(options) } -> detail::ResultOf<Deadline>;
    };
    requires Provides<B, ext::Trait::in_transaction> || requires {
        { backend.collections_in_use() } -> std::same_as<std::shared_ptr<void>&>;
    };
};

// The `Transaction` type of engines, routers and drivers. Each of those stores includes the definition in its own
// header.

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

template <class Store>
class TransactionBackend;

// Whether the backend can pass over entries that others are taking: see remote::detail::DriverBackend.
template <class B>
concept TakesFirst = requires(B& backend, const Range& range, const SchemaCheck& check, bool (*accept)(const Record&)) {
    backend.take_first(range, check, accept);
};

} // namespace kvilt::inline KVILT_ABI::detail

namespace kvilt::inline KVILT_ABI::ext {

/// The backend for one attempt of a transaction on `Store`. It buffers writes until `try_commit()`.
template <class T, class Store>
concept TransactionOf = Backend<T> && Provides<T, ext::Trait::in_transaction> && std::constructible_from<T, Store&> &&
                        requires(T& transaction, std::chrono::steady_clock::duration expected) {
                            { transaction.store() } -> std::same_as<const void*>;
                            transaction.hold_back_writers(expected);
                            { transaction.try_commit(WriteOptions()) } -> detail::ResultOf<bool>;
                        };

} // namespace kvilt::inline KVILT_ABI::ext

#include <kvilt/detail/core/restore_macros.def>
