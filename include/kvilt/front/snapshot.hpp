// A snapshot: the store as it was at one moment.
#pragma once

#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/collection_access.hpp>
#include <kvilt/front/reads.hpp>

#include <memory>
#include <utility>

namespace kvilt {

// Keeps a snapshot registered with a backend, which must outlive it. For the library's own reads; users get a Snapshot.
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

/// A consistent read-only view (MVCC): reads see exactly the commits before the snapshot was taken.
///
/// It inherits its operations from Reads. The store keeps what the snapshot sees until the snapshot and its copies are
/// destroyed or the store is closed. Several threads may read from it if the store allows several threads. It may
/// outlive the store.
///
/// @retval Errc::closed The store was closed or destroyed, or the snapshot was moved from.
template <class Backend>
class Snapshot : public Reads<Snapshot<Backend>> {
public:
    explicit Snapshot(detail::BackendRef<Backend> backend)
        : backend_(std::move(backend)), at_(std::make_shared<const Guard>(backend_.lifetime(), [this] {
              return SnapshotGuard<Backend>(*backend_);
          })) {}

    /// Returns the map or table as of this snapshot, with all its reads: `snapshot.in(links).get("k3x")`.
    ///
    /// The result and its queries keep the snapshot alive. Throws kvilt::Exception if the collection belongs to another
    /// store. A query by an index that is newer than the snapshot fails with Errc::incompatible.
    template <class Collection>
    [[nodiscard]] auto in(const Collection& collection) const {
        return detail::CollectionAccess::in_snapshot(collection, backend_, at_);
    }

    /// Returns a copy, so that code which takes a snapshot of any front end stays at this one's state.
    [[nodiscard]] Snapshot snapshot() const { return *this; }

private:
    friend struct detail::BackendAccess;
    friend class Reads<Snapshot>;

    using Guard = detail::Lease<SnapshotGuard<Backend>>;

    Result<void> check_usable() const { return backend_.check(); }
    const auto* read_point() const { return &(*at_)->mark(); }

    detail::BackendRef<Backend> backend_;
    std::shared_ptr<const Guard> at_;
};

} // namespace kvilt
