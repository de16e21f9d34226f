// The store-dependent types that Map and Table need in their declarations.
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/database/erased_backend.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/front/snapshot.hpp>

#include <memory>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI {

class Database;
template <class S>
class Transaction;

namespace detail::collections {

// ---- read points: at() returns the read point for one backend read, and pin() holds one steady for several reads

template <class Backend>
struct AtNewest {
    static constexpr auto at() noexcept { return ReadAtOf<Backend>(); }
    static auto pin(const Backend& backend) { return SnapshotGuard<Backend>(backend); }
};

// Reads from a ring at the consistency level chosen by Map::at() or Table::at().
template <class Backend>
struct AtLevel {
    ReadAtOf<Backend> at() const noexcept { return {.level = level}; }
    static auto pin(const Backend& backend) { return SnapshotGuard<Backend>(backend); } // stronger than any level
    ConsistencyLevel level = ConsistencyLevel::standard;
};

// Shares ownership of a snapshot, so that collections and queries may outlive the Snapshot object.
template <class Backend>
struct AtSnapshot {
    auto at() const { return (*guard)->at(); }
    AtSnapshot pin(const Backend&) const { return *this; }
    std::shared_ptr<const detail::Lease<SnapshotGuard<Backend>>> guard{};
};

// ---- stores

template <class S>
struct StoreTraits {
    using Backend = std::remove_reference_t<decltype(detail::BackendAccess::backend(std::declval<S&>()))>;
    using PutOptions = typename Backend::PutOptions;
    using EraseOptions = typename Backend::EraseOptions;
    using WriteResult = typename Backend::WriteResult;
    using At = std::conditional_t<Provides<Backend, Capability::replicated>, AtLevel<Backend>, AtNewest<Backend>>;
    static constexpr Capabilities provides = Backend::provides;
};

// Map<K, V>::open(store) instantiates Map<K, V, Database> for any store type, even if database.hpp is not included.
// These traits are spelled out here so that the class is the same with and without that header.
template <>
struct StoreTraits<Database> {
    using Backend = detail::DatabaseBackend;
    using PutOptions = ExpiringWriteOptions;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    using At = AtNewest<Backend>;
    static constexpr Capabilities provides = Backend::provides;
};

// A store's engine, router or other backend. Its address does not change when the store is moved.
template <class S>
using BackendOf = typename StoreTraits<S>::Backend;

// Whether the backend behind `S` has all of `wanted`. Unlike `S::has`, this sees traits, and capabilities whose calls
// `S` does not offer.
template <class S, auto... wanted>
concept Has = Provides<StoreTraits<S>, wanted...>;

// Stands in for the store type in a collection that reads from a snapshot.
template <class S>
struct SnapshotOf {};
template <class S>
struct StoreTraits<SnapshotOf<S>> : StoreTraits<S> {
    using At = AtSnapshot<BackendOf<S>>;
    static constexpr Capabilities provides = BackendOf<S>::provides - Capability::replicated; // it takes no level
};

template <class S>
inline constexpr bool is_snapshot = false;
template <class S>
inline constexpr bool is_snapshot<SnapshotOf<S>> = true;

template <class S>
inline constexpr bool is_transaction = false;
template <class S>
inline constexpr bool is_transaction<Transaction<S>> = true;

// The store type of a collection in the transaction `T`. Behind type erasure it is the same as outside.
template <class T>
struct ScopeOf;
template <class S>
struct ScopeOf<Transaction<S>> : std::conditional<Has<S, Trait::type_erased>, S, Transaction<S>> {};

// Tells a store from a Result or a pointer that holds one, and from its collections, snapshots and transactions.
template <class S>
concept IsStore = !is_transaction<S> && requires {
    S::template has<Capability::durable>;
    typename S::WriteResult;
};

} // namespace detail::collections

} // namespace kvilt::inline KVILT_ABI
