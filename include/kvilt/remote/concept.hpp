// The contract for remote engines, such as the client of Redis.
// See docs/guides/drivers.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/backend/backend.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <concepts>
#include <memory>
#include <string_view>

namespace kvilt::inline KVILT_ABI::remote::ext {

/// The client of a storage system that runs on other machines. `RemoteStore<E>` is the store for the engine `E`.
///
/// If the system has ordered keys, snapshots and conditional commits, an ext::Driver is much less work.
///
/// An engine defines a `name`, a default-constructible `Options` type, and a client class `Backend` that satisfies
/// kvilt::ext::Backend and is safe to call from any thread. `Backend::open(options)` connects to the servers, and
/// `close()` closes all connections. A failed write may return `Errc::unavailable` only if nothing was written. If the
/// write may have been applied, or may still be applied later, it must return `Errc::outcome_unknown`.
template <class E>
concept Engine = requires(const typename E::Options& options, typename E::Backend& backend) {
    { E::name } -> std::convertible_to<std::string_view>;
    { E::Backend::open(options) } -> std::same_as<Result<std::unique_ptr<typename E::Backend>>>;
    requires kvilt::ext::Backend<typename E::Backend>;
    { backend.close() } -> std::same_as<Result<void>>;
    requires std::default_initializable<typename E::Options>;
};

} // namespace kvilt::inline KVILT_ABI::remote::ext

#include <kvilt/detail/core/restore_macros.def>
