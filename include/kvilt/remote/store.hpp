// A store backed by remote servers. Include <kvilt/postgres.hpp>, <kvilt/etcd.hpp> or <kvilt/redis.hpp> to use it.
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

#include <concepts>
#include <memory>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI {

/// A store backed by an external system. remote::Postgres, remote::Etcd and remote::Redis are instances of it.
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
/// server could be reached in time and nothing was written. A write can also fail with `Errc::outcome_unknown`, which
/// means that it may have been applied, or may still be applied later. A read cannot rule out the latter: see
/// docs/reference/errors.md for how to retry safely.
template <remote::ext::Engine E>
class RemoteStore : public Reads<RemoteStore<E>>, public Writes<RemoteStore<E>>, public Maintenance<RemoteStore<E>> {
    using Backend = typename E::Backend;

public:
    using Engine = E;                                ///< The client of the remote system.
    using Options = typename E::Options;             ///< The connection options for open().
    using PutOptions = typename Backend::PutOptions; ///< The options of `put()`.
    using EraseOptions = WriteOptions;               ///< The options of `erase()`.
    using WriteResult = Result<void>;                ///< The result of `put()`.

    /// Connects to the servers listed in `options`.
    ///
    /// @retval Errc::invalid_option An option is invalid, a TLS file cannot be read, or the endpoints belong to
    ///   different clusters.
    /// @retval Errc::unavailable No server could be reached in time, or the PostgreSQL tables are being restored.
    /// @retval Errc::incompatible The store has a key layout that is unknown or must be set in `key_layout`, a Redis
    ///   server evicts keys and `allow_eviction` is not set, or a PostgreSQL server or table is not supported.
    /// @retval Errc::read_only Only PostgreSQL standbys could be reached, and `read_only` is not set.
    /// @retval Errc::not_found The PostgreSQL database does not exist, or has no such store and may not get one.
    /// @retval Errc::io The servers rejected the connection. `os_code` is `EACCES` if they rejected the credentials or
    ///   the user lacks a permission, and `ENOTSUP` if a forked child process tried to use etcd.
    [[nodiscard]] static Result<RemoteStore> open(const Options& options = {}) {
        KVILT_TRY_ASSIGN(backend, Backend::open(options));
        return RemoteStore(Owner(std::move(backend)));
    }

    /// Connects with default options to the servers in a URI. Available if `Options` has a `uri`, as for PostgreSQL.
    template <std::convertible_to<Bytes> Uri>
        requires requires(Options options) { options.uri; }
    [[nodiscard]] static Result<RemoteStore> open(const Uri& uri) {
        Options options;
        if constexpr (std::is_pointer_v<Uri>) // such as the result of getenv()
            if (uri == nullptr) return failure(Errc::invalid_option, "open store", "the URI is a null pointer");
        options.uri = Bytes(uri);
        return open(options);
    }

    /// Returns this client's request, retry and error counts and its total wait time, as a remote::postgres::Stats,
    /// remote::etcd::Stats or remote::redis::Stats. All counters are zero once the store has been closed.
    [[nodiscard]] auto stats() const { return backend_.is_open() ? backend_->stats() : decltype(backend_->stats())(); }

private:
    friend struct detail::BackendAccess; // for <kvilt/map.hpp>

    using Owner = detail::BackendOwner<Backend, true>;

    explicit RemoteStore(Owner backend) : backend_(std::move(backend)) {}

    Result<void> check_usable(detail::Access access = {}) const {
        KVILT_TRY(remote::detail::check_connected_here(backend_.creator()));
        return backend_.check(access);
    }

    Owner backend_;
};

/// @cond

namespace compose::detail {

template <remote::ext::Engine E>
struct Assembled<E> {
    using type = RemoteStore<E>;
};
template <class E>
struct Assembled<RemoteStore<E>> {
    using type = RemoteStore<E>;
};

} // namespace compose::detail

/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
