// Lets maps, scans, snapshots and other handles outlive their store safely.
// docs/decisions/0052-let-handles-outlive-their-store.md
//
// A store owns its backend through a BackendOwner. A handle refers to the backend through a BackendRef, and uses a
// Lease for any resource that must be returned to the backend, such as a cursor, a snapshot or unfinished files. All
// three share one Lifetime.
//
// Invariants:
//   1. The lifetime ends before the backend is closed or deleted. After that, a BackendRef cannot be dereferenced.
//   2. Ending the lifetime destroys the contents of every lease, newest first, while the backend still works. close()
//      therefore releases all files and memory immediately, even if handles remain.
//   3. Any thread may create and destroy leases. Ending the lifetime, like close(), needs exclusive access.
//   4. A forked child never destroys a lease that it inherited from its parent: see fork_guard.hpp.
//   5. In a forked child, an inherited owner and all its references and leases are closed. The exception is a store in
//      memory, of which the child has a private copy.
//   6. The lifetime of a type-erased store never ends, because other threads may be using its handles. Its backend is
//      only a shell, which stays until the last handle is gone. A CallGate closes the store and the resources behind
//      it.
#pragma once

#include <kvilt/core/policy.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/process/spin_lock.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/env/call_gate.hpp>
#include <kvilt/detail/env/fork_counter.hpp>
#include <kvilt/detail/env/fork_guard.hpp>

#include <atomic>
#include <concepts>
#include <cstdlib>
#include <memory>
#include <mutex>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> handle_is_closed();

[[noreturn, KVILT_COLD]] KVILT_DECL void throw_handle_is_closed();

[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> opened_by_other_build();

[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> closed_too_late();

// Whether the calls to a backend are checked with an AccessFlag.
template <class Backend>
concept HasAccessFlag =
    Backend::provides.has(Capability::transactions) && !Backend::provides.has(Trait::in_transaction);

// Tracks whether a backend is still open, and keeps the list of its leases.
class Lifetime {
public:
    struct Link {
        void (*release)(Link&) noexcept = nullptr;
        std::shared_ptr<Lifetime> lifetime{}; // null unless the link is in the list
        OpenFlag open{};
        Link* newer = nullptr;
        Link* older = nullptr;
    };

    // `watched` is the identity of a backend that has an AccessFlag, and otherwise null.
    KVILT_DECL static std::shared_ptr<Lifetime> make(bool ends_at_fork, const void* watched);

    bool is_open() const noexcept { return open_.is_open(); }
    const OpenFlag& flag() const noexcept { return open_; }
    const AccessFlag& access() const noexcept { return access_; }

    KVILT_DECL static void add(const std::shared_ptr<Lifetime>& lifetime, Link& link) noexcept;

    // Removes the link from its list and destroys its contents. Does nothing if it was already released.
    KVILT_DECL static void release(Link& link) noexcept;

    KVILT_DECL void end() noexcept;

    // Makes the leases report that they are closed, but leaves their contents. Thread-safe.
    KVILT_DECL void interrupt() noexcept;

    // Keeps `object` for as long as there are handles. `gate` belongs to a Database that owns this lifetime's store.
    void keep(std::shared_ptr<const void> object, CallGate* gate = nullptr) noexcept {
        kept_ = std::move(object);
        gate_ = gate;
    }
    CallGate* gate() const noexcept { return gate_; }

    // Ends the lifetime of a leaked backend without releasing its leases.
    void abandon() noexcept {
        access_.close();
        open_.close();
    }

private:
    AccessFlag access_{}; // must be first
    OpenFlag open_{};
    SpinLock list_lock_{};
    Link* newest_ = nullptr;
    std::shared_ptr<const void> kept_{};
    CallGate* gate_ = nullptr;
};

// A copyable backend pointer that tracks whether the backend is still open. Dereferencing it after the backend has
// closed throws kvilt::Exception, so a missing check() never causes a use after free.
template <class Backend>
class BackendRef {
public:
    BackendRef() = default;
    BackendRef(Backend* backend, std::shared_ptr<Lifetime> lifetime) noexcept
        : backend_(backend), lifetime_(std::move(lifetime)) {}
    // Lets a type-erased transaction stand in for its store.
    template <std::derived_from<Backend> Derived>
    BackendRef(BackendRef<Derived>&& other) noexcept // NOLINT: converts like a pointer
        : backend_(other.backend_), lifetime_(std::move(other.lifetime_)) {}

    // For a handle that lives only during one backend call. Avoids reference counting.
    static BackendRef during_call(Backend& backend) noexcept {
        static constinit Lifetime endless;
        return {&backend, std::shared_ptr<Lifetime>(std::shared_ptr<Lifetime>(), &endless)};
    }

    // Whether the pointer can be dereferenced. Unlike is_open(), this cannot change through another thread.
    bool has_backend() const noexcept { return lifetime_ != nullptr && lifetime_->is_open(); }
    bool is_open() const noexcept {
        if constexpr (Backend::provides.has(Trait::type_erased))
            return has_backend() && detail::gate_of(*backend_)->is_open();
        else
            return has_backend();
    }

    // For a call that reaches past the operations of a type-erased backend into its store.
    CallGate::Pass enter() const noexcept {
        if constexpr (Backend::provides.has(Trait::type_erased))
            return CallGate::Pass(has_backend() ? detail::gate_of(*backend_) : nullptr);
        else
            return CallGate::Pass(lifetime_ != nullptr ? lifetime_->gate() : nullptr);
    }
    Result<void> check(const CallGate::Pass& pass) const { return pass ? check() : pass.check(); }

    Result<void> check() const {
        if (is_open()) [[likely]]
            return {};
        return handle_is_closed();
    }

    // Also fails with Errc::invalid_argument if the call would bypass a transaction, and with Errc::incompatible if the
    // store belongs to another build of kvilt.
    [[KVILT_ALWAYS_INLINE]] Result<void> check(Access access) const {
        if (admits(access)) [[likely]]
            return {};
        return refusal(access);
    }
    // Throws the error of check(access), unless the backend will itself report that it is closed.
    Backend& checked(Access access) const {
        if (const Result<void> usable = check(access); !usable && (usable.error() != Errc::closed || !has_backend()))
            usable.value();
        return *backend_;
    }

    Backend* get() const {
        if (!has_backend()) [[unlikely]]
            throw_handle_is_closed();
        return backend_;
    }
    Backend& operator*() const { return *get(); }
    Backend* operator->() const { return get(); }
    // Requires is_open().
    Backend& unchecked() const noexcept { return *backend_; }

    BackendRef ref() const noexcept { return *this; }
    const std::shared_ptr<Lifetime>& lifetime() const noexcept { return lifetime_; }

private:
    template <class>
    friend class BackendRef;

    [[KVILT_ALWAYS_INLINE]] bool admits(Access access) const {
        if constexpr (HasAccessFlag<Backend>) {
            if (lifetime_ != nullptr && lifetime_->access().is_clear()) [[likely]]
                return true;
            return admits_exactly(access);
        } else { // a store without transactions still has migrations
            return is_open() && (access != Access::write || Backend::provides.has(Trait::in_transaction) ||
                                 RunningTransaction::admits(detail::identity_of(*backend_), access));
        }
    }
    [[KVILT_COLD, KVILT_NOINLINE]] std::unexpected<Error> refusal(Access access) const {
        if (lifetime_ != nullptr && !lifetime_->access().is_of_this_build()) return opened_by_other_build();
        return is_open() ? RunningTransaction::bypasses(access) : handle_is_closed();
    }
    [[KVILT_COLD, KVILT_NOINLINE]] bool admits_exactly(Access access) const {
        if (lifetime_ == nullptr || !lifetime_->access().is_of_this_build() || !is_open()) return false;
        if constexpr (Backend::provides.has(Trait::type_erased))
            if (backend_->any().actual.has(Trait::in_transaction)) return true;
        return RunningTransaction::admits(detail::identity_of(*backend_), access);
    }

    Backend* backend_ = nullptr;
    std::shared_ptr<Lifetime> lifetime_{};
};

// Owns a T that must be destroyed before a backend is closed. The T keeps its address when the lease is moved.
// Dereferencing an empty lease throws kvilt::Exception.
template <class T>
class Lease {
public:
    Lease() = default;

    // Holds the result of make(). If the lifetime is null or has ended, the lease is empty and `make` is not called.
    template <class Make>
    Lease(const std::shared_ptr<Lifetime>& lifetime, Make make) {
        if (lifetime == nullptr || !lifetime->is_open()) return;
        body_ = new Body(make);
        Lifetime::add(lifetime, *body_);
    }
    Lease(Lease&& other) noexcept : body_(std::exchange(other.body_, nullptr)) {}
    Lease& operator=(Lease other) noexcept {
        std::swap(body_, other.body_);
        return *this;
    }
    [[KVILT_NOINLINE]] ~Lease() {
        if (body_ == nullptr) return;
        if (!body_->creator.is_current()) {
            detail::leak(body_);
            return;
        }
        Lifetime::release(*body_);
        delete body_;
    }

    bool is_open() const noexcept { return body_ != nullptr && body_->open.is_open(); }
    // Unlike is_open(), this stays true after Lifetime::interrupt().
    bool has_value() const noexcept {
        return is_open() || (body_ != nullptr && body_->lifetime != nullptr && body_->lifetime->is_open());
    }

    Result<void> check() const {
        if (is_open()) [[likely]]
            return {};
        return handle_is_closed();
    }

    T& operator*() const {
        if (!has_value()) [[unlikely]]
            throw_handle_is_closed();
        return body_->value;
    }
    T* operator->() const { return std::addressof(**this); }

    // Calls step(T&) until it returns false or ends the lifetime. This is cheaper than calling is_open() and
    // unchecked() in a loop, because the compiler can keep the address in a register.
    template <class Step>
    [[KVILT_ALWAYS_INLINE]] void repeat(Step step) const {
        Body* const body = body_;
        if (body == nullptr) return;
        while (body->open.is_open() && step(body->value)) {
        }
    }

    // Requires is_open().
    T& unchecked() const noexcept { return body_->value; }

private:
    struct Body : Lifetime::Link {
        template <class Make>
        explicit Body(Make& make) : Link{.release = &destroy_value}, value(make()) {}
        ~Body() {} // NOLINT: destroy_value() has already destroyed the union member

        static void destroy_value(Link& link) noexcept { static_cast<Body&>(link).value.~T(); }

        CreatorProcess creator{};
        union {
            T value;
        };
    };

    Body* body_ = nullptr;
};

// A store's owning pointer to its backend. With `leaks_in_child`, a forked child leaks the backend instead of deleting
// it, and so does a process that is exiting and has lost its other threads.
template <class Backend, bool leaks_in_child = false>
class BackendOwner {
public:
    BackendOwner() noexcept { open_.close(); }
    explicit BackendOwner(std::unique_ptr<Backend> backend)
        : lifetime_(begin_lifetime(*backend)), open_(lifetime_->flag()), backend_(backend.release()) {
        if constexpr (is_gated()) lifetime_->keep(std::shared_ptr<const void>(backend_));
    }

    // Borrows a backend, which must outlive this object. Handles created from this owner are closed along with it.
    explicit BackendOwner(Backend& borrowed)
        : lifetime_(begin_lifetime(borrowed)), open_(lifetime_->flag()), backend_(&borrowed), owns_(false) {}

    BackendOwner(BackendOwner&& other) noexcept
        : lifetime_(std::move(other.lifetime_)), open_(other.open_), backend_(std::exchange(other.backend_, nullptr)),
          creator_(other.creator_), owns_(other.owns_) {
        other.open_.close();
        access_.take_over(other.access_);
    }
    BackendOwner& operator=(BackendOwner&& other) noexcept {
        if (this == &other) return *this;
        reset();
        lifetime_ = std::move(other.lifetime_);
        backend_ = std::exchange(other.backend_, nullptr);
        open_ = other.open_;
        other.open_.close();
        access_.take_over(other.access_);
        creator_ = other.creator_;
        owns_ = other.owns_;
        return *this;
    }
    ~BackendOwner() { reset(); }

    [[KVILT_ALWAYS_INLINE]] bool is_open() const noexcept {
        return leaks_in_child ? open_.is_open() : backend_ != nullptr;
    }

    // Fails with Errc::closed after close(), after a move, and in a forked child. If the store has transactions, also
    // fails as BackendRef::check(access) does.
    [[KVILT_ALWAYS_INLINE]] Result<void> check(Access access = Access::other) const {
        if (HasAccessFlag<Backend> ? access_.is_clear() : is_open()) [[likely]]
            return {};
        if constexpr (HasAccessFlag<Backend>)
            if (admits_exactly(access)) return {};
        return refusal(access);
    }

    // Null after a move and, unless the backend is type-erased, after close().
    Backend* get() const noexcept { return backend_; }
    Backend& operator*() const noexcept { return *backend_; }
    Backend* operator->() const noexcept { return backend_; }

    BackendRef<Backend> ref() const noexcept { return {backend_, lifetime_}; }
    const std::shared_ptr<Lifetime>& lifetime() const noexcept { return lifetime_; }
    const CreatorProcess& creator() const noexcept { return creator_; }

    // Closes and deletes the backend. Leases are released first, because releasing one may free a WAL segment, which
    // must not happen after the backend has listed its segments in the manifest.
    Result<void> close() {
        if constexpr (leaks_in_child)
            if (os::has_lost_threads()) return reset(), closed_too_late();
        end_lifetime();
        if constexpr (is_gated()) { // changes only atomics, because other threads may be using this object
            access_.close();
            open_.close();
            return backend_->close();
        } else {
            const BackendOwner closing = std::move(*this);
            return closing->close();
        }
    }

private:
    static constexpr bool is_gated() noexcept {
        return Backend::provides.has(Trait::type_erased) && !Backend::provides.has(Trait::in_transaction);
    }

    std::shared_ptr<Lifetime> begin_lifetime(const Backend& backend) {
        if constexpr (leaks_in_child) count_forks();
        const void* const watched = HasAccessFlag<Backend> ? detail::identity_of(backend) : nullptr;
        if (watched != nullptr) access_.open(watched);
        return Lifetime::make(leaks_in_child || Backend::provides.has(Trait::in_transaction), watched);
    }

    [[KVILT_COLD, KVILT_NOINLINE]] bool admits_exactly(Access access) const {
        return access_.is_of_this_build() && is_open() &&
               RunningTransaction::admits(detail::identity_of(*backend_), access);
    }
    [[KVILT_COLD, KVILT_NOINLINE]] std::unexpected<Error> refusal(Access access) const {
        if (!access_.is_of_this_build()) return opened_by_other_build();
        if (is_open()) return RunningTransaction::bypasses(access);
        return backend_ == nullptr || creator_.is_current() ? store_is_closed() : CreatorProcess::inherited();
    }

    void end_lifetime() noexcept {
        // Stop event delivery first. In a monitored backend, which may be hidden behind type erasure, another thread
        // may be running the event hook, and the hook may use handles.
        if constexpr (Backend::provides.has(Trait::monitored) || is_gated())
            if (owns_) backend_->stop_events();
        if (is_gated() && owns_) return lifetime_->interrupt();
        lifetime_->end();
    }

    // A callback that calls exit(), and so destroys a static Database, must not wait for itself.
    bool is_in_own_call() const noexcept {
        if constexpr (is_gated())
            return owns_ && is_open() && detail::gate_of(*backend_)->may_be_inside() &&
                   (RunningCallback::exists_for(backend_->identity()) || !backend_->check_may_close());
        else
            return false;
    }

    [[KVILT_NOINLINE]] void reset() noexcept {
        if (backend_ == nullptr) return;
        if (leaks_in_child && (!creator_.is_current() || os::has_lost_threads() || is_in_own_call())) {
            lifetime_->abandon();
            access_.close();
            open_.close();
            const Backend* const leaked = std::exchange(backend_, nullptr);
            if constexpr (is_gated())
                detail::leak(new (std::nothrow) std::shared_ptr<Lifetime>(lifetime_)); // which owns the backend
            detail::leak(leaked);
            return;
        }
        end_lifetime();
        access_.close();
        open_.close();
        Backend* const backend = std::exchange(backend_, nullptr);
        if (!owns_) return;
        if constexpr (is_gated())
            backend->owner().shut_down();
        else
            delete backend;
    }

    AccessFlag access_{}; // must be first
    std::shared_ptr<Lifetime> lifetime_{};
    OpenFlag open_{};
    Backend* backend_ = nullptr;
    CreatorProcess creator_{};
    bool owns_ = true;
};

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/lifetime.ipp>
#endif
