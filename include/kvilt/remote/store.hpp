// A store whose data is on other machines. <kvilt/etcd.hpp> and <kvilt/redis.hpp> have the engines.
// docs/guides/etcd_and_redis.md
#pragma once

#include <kvilt/compose/assemble.hpp>
#include <kvilt/detail/env/fork_counter.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/detail/remote/forked.hpp>
#include <kvilt/front/batch_writer.hpp>
#include <kvilt/front/maintenance.hpp>
#include <kvilt/front/snapshot.hpp>
#include <kvilt/front/writes.hpp>
#include <kvilt/remote/concept.hpp>
#include <kvilt/remote/options.hpp>

#include <memory>
#include <utility>

namespace kvilt {

// Has the calls of kvilt::Store, and an existing distributed engine answers them: assemble<remote::Etcd>, for example.
// Keys, values, types, maps and tables are those of a store on this machine. Move-only.
// Lifetime: calls keep no references to their arguments. Maps, tables, scans, snapshots and other handles stay valid
// when the store is moved. They may outlive it: their calls then fail with Errc::closed.
// Threads: any thread may call any member, except close(), moves and the destructor.
// Errors: Errc::unavailable: no server could be reached in time, and nothing was written. Errc::unknown: a write may
// have happened or may still happen. docs/reference/errors.md has the others.
template <remote::Engine E>
class RemoteStore : public Reads<RemoteStore<E>>, public Writes<RemoteStore<E>>, public Maintenance<RemoteStore<E>> {
    using Backend = typename E::Backend;

public:
    using Engine = E;
    using Options = typename E::Options;
    using PutOptions = typename Backend::PutOptions;
    using EraseOptions = WriteOptions;
    using PutResult = Result<void>;
    static constexpr Capabilities provides = Backend::provides;
    template <Capability one>
    static constexpr bool has = provides.has(one);

    // Connects to the servers in `options`. Errc: invalid_option (also: the endpoints belong to different clusters),
    // unavailable, io (with os_code EACCES: the servers refuse the user; with ENOTSUP: a forked child cannot use etcd).
    [[nodiscard]] static Result<RemoteStore> open(const Options& options = {}) {
        detail::count_forks();
        KVILT_TRY_ASSIGN(backend, Backend::open(options));
        return RemoteStore(Owner(std::move(backend)));
    }

    // What this client has done: requests, retries, errors, time.
    [[nodiscard]] auto stats() const { return backend_.get() ? backend_->stats() : decltype(backend_->stats())(); }

private:
    friend struct detail::BackendAccess; // for <kvilt/map.hpp>

    using Owner = detail::BackendOwner<Backend, true>;

    explicit RemoteStore(Owner backend) : backend_(std::move(backend)) {}

    Result<void> check_usable() const { return check_not_forked(); }
    Result<void> check_not_forked() const {
        KVILT_TRY(remote::check_connected_here(backend_.creator()));
        if (backend_.get() != nullptr) [[likely]]
            return {};
        return detail::store_is_closed();
    }

    Owner backend_;
};

namespace compose {
template <remote::Engine E>
struct Assembled<E> {
    using type = RemoteStore<E>;
};
} // namespace compose

} // namespace kvilt
