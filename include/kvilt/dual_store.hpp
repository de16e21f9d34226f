// Online migration by dual writes, for source stores that have no change feed. <kvilt/kvilt.hpp> does not include this
// header.
//
//     auto both = kvilt::write_to_both(ring, cluster).value();
//     both.put("k", "v").value();   // all threads write through `both`, or through collections opened on it
//     both.copy().value();          // backfills the existing data; run it in a separate thread
//     ...                           // the program pauses its writes
//     both.finish().value();        // the program switches to `cluster`
//
// docs/guides/moving_data.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/transfer/dual_backend.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/front/writes.hpp>

#include <memory>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// Migrates data between two stores by sending each write to both, while copy() backfills the existing data. Obtain one
/// from write_to_both().
///
/// It supports the operations of Reads and the single-key operations of Writes. Reads go to the first store, and a
/// write succeeds if the first store accepts it. If the second store is unreachable, the key is remembered, and copy()
/// and finish() retry it.
///
/// If both stores are thread-safe, any number of threads can read and write while one thread runs copy(). The stores
/// may be moved, but once either is closed or destroyed, calls fail with Errc::closed.
template <class From, class To>
class DualStore : detail::collections::CanWriteToBoth<From, To>,
                  public Reads<DualStore<From, To>>,
                  public Writes<DualStore<From, To>> {
    using Backend = detail::collections::DualBackend<From, To>;

public:
    /// The first store's options for put().
    using PutOptions = typename From::PutOptions;
    /// The first store's options for erase().
    using EraseOptions = typename From::EraseOptions;
    /// The first store's result type for put() and erase().
    using WriteResult = typename From::WriteResult;

    // ---- moving

    /// Backfills the second store so that it matches the first, even while writes continue.
    ///
    /// After an error, call it again; only in a ring does that rewrite matching entries. You must also call it again
    /// after a restart, because the process may have died after writing a key to the first store but not to the second.
    ///
    /// The progress counts only entries that the second store lacked, and `on_progress` is called less and less often
    /// for the others. A callback that sleeps therefore throttles the backfill, but does not make it trail new keys.
    ///
    /// @retval Errc::exists The move is finished.
    /// @retval Errc::incompatible The second store does not support a feature that the data uses, such as TTLs or
    ///     indexes.
    /// @retval Errc::invalid_argument An entry exceeds the size limits of the second store.
    /// @retval Errc::closed One of the stores is closed.
    /// @retval other An error from either store: Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::siblings, Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<CopyProgress> copy(const CopyOptions& options = {}) {
        KVILT_TRY(check_usable());
        return backend_->copy(options);
    }

    /// Retries any writes that the second store missed, and completes the move. Stop all writes before calling it.
    ///
    /// Afterwards, use the second store directly. Writes through any DualStore fail with Errc::exists.
    ///
    /// @retval Errc::invalid_argument The second store may be incomplete. Call copy() until it succeeds.
    /// @retval Errc::closed One of the stores is closed.
    /// @retval other An error from either store: Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<void> finish() {
        KVILT_TRY(check_usable());
        return backend_->finish();
    }

    /// Returns the number of keys whose writes failed to reach the second store and still need to be retried.
    [[nodiscard]] std::size_t missed() const { return backend_->missed(); }

private:
    friend struct detail::BackendAccess; // for <kvilt/map.hpp>
    template <class A, class B>
    friend Result<DualStore<A, B>> write_to_both(A& from, B& to);

    // When its store is closed, invalidates the handles that were obtained from this store.
    struct EndsHandles {
        std::shared_ptr<detail::Lifetime> lifetime;
        detail::CallGate::Resource resource;
    };

    DualStore(detail::Lease<From> from, detail::Lease<To> to, std::unique_ptr<Backend> backend)
        : from_(std::move(from)), to_(std::move(to)), backend_(std::move(backend)), ends_with_from_(ends_with(*from_)),
          ends_with_to_(ends_with(*to_)) {}

    template <class S>
    detail::Lease<EndsHandles> ends_with(S& store) const {
        constexpr auto end = [](void* erased) noexcept {
            auto& lifetime = *static_cast<detail::Lifetime*>(erased);
            if (!detail::collections::Has<S, ext::Trait::type_erased>) return lifetime.end();
            lifetime.abandon(); // other threads may be using the leases, and the gate releases what they hold
            lifetime.interrupt();
        };
        const auto backend = detail::BackendAccess::ref(store);
        detail::Lease<EndsHandles> ends(
            backend.lifetime(), [&] { return EndsHandles{backend_.lifetime(), {backend_.lifetime().get(), end}}; });
        if (const auto pass = backend.enter()) ends->resource.attach(detail::gate_of(*backend));
        return ends;
    }

    Result<void> check_usable() const {
        KVILT_TRY(from_.check());
        KVILT_TRY(to_.check());
        KVILT_TRY(backend_.check());
        return backend_->check();
    }

    detail::Lease<From> from_; // backend_ refers to from_ and to_
    detail::Lease<To> to_;
    detail::BackendOwner<Backend, true> backend_;
    detail::Lease<EndsHandles> ends_with_from_;
    detail::Lease<EndsHandles> ends_with_to_;
};

/// Starts a dual-write migration from `from` to `to`.
///
/// From this point on, every thread and process that writes to `from` must do so through a DualStore. `to` must be
/// empty, or contain only data from an earlier, unfinished migration of this kind.
///
/// @retval Errc::exists `to` contains unrelated keys or a finished copy.
/// @retval Errc::incompatible `to` is a ring, and `from` has a table with indexes.
/// @retval Errc::invalid_argument `from` is a Database that wraps a remote store. Pass the remote store itself.
/// @retval Errc::closed The store is closed.
/// @retval other An error of the underlying store (see Writes): Errc::read_only, Errc::full, Errc::io,
///     Errc::corruption, Errc::unavailable, Errc::outcome_unknown.
template <class From, class To>
[[nodiscard]] Result<DualStore<From, To>> write_to_both(From& from, To& to) {
    KVILT_TRY(detail::BackendAccess::check(from));
    KVILT_TRY(detail::BackendAccess::check(to));
    auto first = detail::BackendAccess::borrow(from);
    auto second = detail::BackendAccess::borrow(to);
    KVILT_TRY_ASSIGN(backend, (detail::collections::DualBackend<From, To>::open(*first, *second)));
    return DualStore<From, To>(std::move(first), std::move(second), std::move(backend));
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
