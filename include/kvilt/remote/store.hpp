// A store backed by remote servers. Include <kvilt/etcd.hpp> or <kvilt/redis.hpp> to use it.
// See docs/guides/etcd_and_redis.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/compose/assemble.hpp>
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

/// A store backed by an external system such as etcd or Redis. For example, `assemble<remote::Etcd>` uses etcd.
///
/// It has the same interface as kvilt::Store, including typed keys and values, maps and tables, as far as the engine
/// supports each operation.
///
/// **Lifetime.** The store is move-only, and operations keep no references to their arguments. Maps, tables, scans,
/// snapshots and other handles remain valid when the store is moved. They may also outlive it, in which case their
/// operations fail with `Errc::closed`.
///
/// **Thread safety.** Any thread may call any operation at any time, except for `close()`, moves and the destructor.
///
/// **Errors.** In addition to its own errors, any operation can fail with `Errc::unavailable`, which means that no
/// server could be reached in time and nothing was written. A write can also fail with `Errc::unknown`, which means
/// that it may have been applied, or may still be applied later.
template <remote::Engine E>
class RemoteStore : public Reads<RemoteStore<E>>, public Writes<RemoteStore<E>>, public Maintenance<RemoteStore<E>> {
    using Backend = typename E::Backend;

public:
    using Engine = E;                                ///< The remote system, such as remote::Etcd.
    using Options = typename E::Options;             ///< The connection options for open().
    using PutOptions = typename Backend::PutOptions; ///< The options of `put()`.
    using EraseOptions = WriteOptions;               ///< The options of `erase()`.
    using PutResult = Result<void>;                  ///< The result of `put()`.

    /// The capabilities of the engine, which determine the operations that are available.
    static constexpr Capabilities provides = Backend::provides;
    /// Whether the engine provides the capability `one`.
    template <Capability one>
    static constexpr bool has = provides.has(one);

    /// Connects to the servers listed in `options`.
    ///
    /// @retval Errc::invalid_option An option is invalid, a TLS file cannot be read, or the endpoints belong to
    ///   different clusters.
    /// @retval Errc::unavailable No server could be reached in time.
    /// @retval Errc::incompatible The store has a key layout that is unknown or must be set in `key_layout`, or a
    ///   Redis server evicts keys and `allow_eviction` is not set.
    /// @retval Errc::io The servers rejected the connection. `os_code` is `EACCES` if they rejected the credentials,
    ///   and `ENOTSUP` if a forked child process tried to use etcd.
    [[nodiscard]] static Result<RemoteStore> open(const Options& options = {}) {
        KVILT_TRY_ASSIGN(backend, Backend::open(options));
        return RemoteStore(Owner(std::move(backend)));
    }

    /// Returns this client's request, retry and error counts and its total wait time, as a remote::etcd::Stats or
    /// remote::redis::Stats. All counters are zero once the store has been closed.
    [[nodiscard]] auto stats() const { return backend_.is_open() ? backend_->stats() : decltype(backend_->stats())(); }

private:
    friend struct detail::BackendAccess; // for <kvilt/map.hpp>

    using Owner = detail::BackendOwner<Backend, true>;

    explicit RemoteStore(Owner backend) : backend_(std::move(backend)) {}

    Result<void> check_usable(detail::Access access = {}) const {
        KVILT_TRY(remote::check_connected_here(backend_.creator()));
        return backend_.check(access);
    }

    Owner backend_;
};

/// @cond
namespace compose {
template <remote::Engine E>
struct Assembled<E> {
    using type = RemoteStore<E>;
};
} // namespace compose
/// @endcond

} // namespace kvilt

#include <kvilt/detail/core/restore_macros.def>
