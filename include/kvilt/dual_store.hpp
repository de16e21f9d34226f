// Moves a program's data to another store while the program writes, if the old one has no change feed: the program
// writes to both. <kvilt/kvilt.hpp> does not include this.
//
//     auto both = kvilt::write_to_both(ring, cluster).value();
//     both.put("k", "v").value();   // in all threads, also through maps and tables that are opened in `both`
//     both.copy().value();          // in a thread of its own
//     ...                           // now the program stops writing for a moment
//     both.finish().value();        // the program goes on with `cluster`
//
// docs/guides/moving_data.md
#pragma once

#include <kvilt/detail/transfer/dual_backend.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/front/writes.hpp>

#include <memory>
#include <utility>

namespace kvilt {

// Writes to two stores, and copies to the second one what was there before. Reads come from the first one.
// A write succeeds if the first store has it. If the second one cannot be reached, copy() and finish() write again.
// It has the operations of Reads, and those of Writes for single keys.
// Threads: any thread may read and write, if both stores allow that, while one calls copy().
// Both stores may be moved. Once one is closed or destroyed, calls fail with Errc::closed.
template <class From, class To>
class DualStore : collections::CanWriteToBoth<From, To>,
                  public Reads<DualStore<From, To>>,
                  public Writes<DualStore<From, To>> {
    using Backend = collections::DualBackend<From, To>;

public:
    using PutOptions = typename From::PutOptions;
    using EraseOptions = typename From::EraseOptions;
    using PutResult = typename From::PutResult;
    static constexpr Capabilities provides = Backend::provides;
    template <Capability one>
    static constexpr bool has = provides.has(one);

    // ---- moving

    // Makes the second store equal to the first one, whatever is written meanwhile. After an error, call it again; what
    // is equal is not written again. After a restart, call it from the beginning: the process may have ended between
    // the two writes of a key.
    [[nodiscard]] Result<CopyProgress> copy(const CopyOptions& options = {}) {
        KVILT_TRY(check_not_forked());
        return backend_->copy(options);
    }

    // Call it when nobody writes any more. Writes again what the second store has missed; then go on with that. No
    // DualStore can write to it from then on. Errc::invalid_argument: copy() has not succeeded.
    [[nodiscard]] Result<void> finish() {
        KVILT_TRY(check_not_forked());
        return backend_->finish();
    }

    // How many keys the second store has missed, because it could not be reached.
    [[nodiscard]] std::size_t missed() const { return backend_->missed(); }

private:
    friend struct detail::BackendAccess; // for <kvilt/map.hpp>
    template <class A, class B>
    friend Result<DualStore<A, B>> write_to_both(A& from, B& to);

    // Ends the lifetime of this store's handles when it is destroyed.
    struct EndsHandles {
        std::shared_ptr<detail::Lifetime> lifetime;
        ~EndsHandles() { lifetime->end(); }
    };

    DualStore(detail::Lease<From> from, detail::Lease<To> to, std::unique_ptr<Backend> backend)
        : from_(std::move(from)), to_(std::move(to)), backend_(std::move(backend)), ends_with_from_(ends_with(*from_)),
          ends_with_to_(ends_with(*to_)) {}

    template <class S>
    detail::Lease<EndsHandles> ends_with(S& store) const {
        return {detail::BackendAccess::ref(store).lifetime(), [this] { return EndsHandles{backend_.lifetime()}; }};
    }

    Result<void> check_usable() const { return check_not_forked(); }
    Result<void> check_not_forked() const {
        KVILT_TRY(from_.check());
        KVILT_TRY(to_.check());
        return backend_->check();
    }

    detail::Lease<From> from_; // the backend refers to these two
    detail::Lease<To> to_;
    detail::BackendOwner<Backend> backend_;
    detail::Lease<EndsHandles> ends_with_from_;
    detail::Lease<EndsHandles> ends_with_to_;
};

// From now on, write only through the returned object: in all threads and programs that write to `from`. `to` must be
// empty, or have been written by such an object. Errc::exists: it has other keys.
// Errc::invalid_argument: `from` is a Database that holds a remote store.
template <class From, class To>
[[nodiscard]] Result<DualStore<From, To>> write_to_both(From& from, To& to) {
    KVILT_TRY(detail::BackendAccess::check(from));
    KVILT_TRY(detail::BackendAccess::check(to));
    auto first = detail::BackendAccess::borrow(from);
    auto second = detail::BackendAccess::borrow(to);
    KVILT_TRY_ASSIGN(backend, (collections::DualBackend<From, To>::open(*first, *second)));
    return DualStore<From, To>(std::move(first), std::move(second), std::move(backend));
}

} // namespace kvilt
