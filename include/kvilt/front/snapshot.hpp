// Snapshots: consistent point-in-time views of a store.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/collection_access.hpp>
#include <kvilt/front/reads.hpp>

#include <memory>
#include <utility>

namespace kvilt::inline KVILT_ABI {

namespace detail {

/// @cond
// Keeps a snapshot registered with a backend, which must outlive the guard. For internal reads; users get a Snapshot.
template <class Backend>
class SnapshotGuard {
public:
    explicit SnapshotGuard(const Backend& backend) : backend_(&backend), at_(backend.take_snapshot()) {}
    SnapshotGuard(SnapshotGuard&& other) noexcept
        : backend_(std::exchange(other.backend_, nullptr)), at_(std::move(other.at_)), creator_(other.creator_) {}
    SnapshotGuard& operator=(SnapshotGuard&& other) noexcept {
        std::swap(backend_, other.backend_);
        std::swap(at_, other.at_);
        std::swap(creator_, other.creator_);
        return *this;
    }
    ~SnapshotGuard() {
        if (backend_ != nullptr && creator_.is_current()) backend_->release_snapshot(at_);
    }

    const typename Backend::ReadPoint& mark() const noexcept { return at_; }
    // Valid until this object is moved or destroyed.
    ReadAtOf<Backend> at() const noexcept { return {&at_}; }

private:
    const Backend* backend_;
    typename Backend::ReadPoint at_;
    detail::CreatorProcess creator_{};
};
/// @endcond

} // namespace detail

/// A consistent, read-only view of a store at a point in time (MVCC). Obtain one from Reads::snapshot().
///
/// A snapshot sees every commit made before it was taken and none made after. Its read operations are inherited from
/// Reads. The store retains the versions that the snapshot can see until its last copy is destroyed or the store is
/// closed, so a long-lived snapshot delays space reclamation.
///
/// Snapshots are cheap to copy, and can be shared between threads if the store itself can. A snapshot may outlive its
/// store. Reads fail with Errc::closed once the store is closed or the snapshot has been moved from.
template <class Backend>
class Snapshot : public Reads<Snapshot<Backend>> {
public:
    /// @cond
    using ReadsLazily = void;
    /// @endcond

    /// Takes a snapshot of `backend`. Applications call Reads::snapshot() instead.
    explicit Snapshot(detail::BackendRef<Backend> backend)
        : backend_(std::move(backend)), at_(std::make_shared<const Guard>(backend_.lifetime(), [this] {
              return detail::SnapshotGuard<Backend>(*backend_);
          })) {}

    /// Returns a read-only view of a map or table as of this snapshot: `snapshot.in(links).get("k3x")`.
    ///
    /// The view and its queries keep the snapshot alive. Querying an index that was created after the snapshot was
    /// taken fails with Errc::incompatible.
    ///
    /// @throws Exception With Errc::invalid_argument if the collection belongs to a different store.
    template <class Collection>
    [[nodiscard]] auto in(const Collection& collection) const {
        return detail::CollectionAccess::in_snapshot(collection, backend_, at_);
    }

    /// Returns a copy of this snapshot, so that generic code that calls `snapshot()` keeps seeing the same state.
    [[nodiscard]] Snapshot snapshot() const { return *this; }

private:
    friend struct detail::BackendAccess;
    friend class Reads<Snapshot>;

    using Guard = detail::Lease<detail::SnapshotGuard<Backend>>;

    // A snapshot that was taken before transact() may be read inside it, like any other value from that time.
    Result<void> check_usable(detail::Access = {}) const { return backend_.check(); }
    const auto* read_point() const { return &(*at_)->mark(); }

    detail::BackendRef<Backend> backend_;
    std::shared_ptr<const Guard> at_;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
