// The contract of an engine on other machines, which kvilt reaches through a client.
// docs/guides/etcd_and_redis.md
#pragma once

#include <kvilt/backend/backend.hpp>

#include <concepts>
#include <memory>
#include <string_view>

namespace kvilt::remote {

/// A storage system on other machines. It is the one argument of kvilt::assemble, because it takes the place of all six
/// policies.
///
/// `E::Backend` is its client, a kvilt::Backend that any thread may call at any time. A write returns
/// Errc::unavailable if nothing was written, and Errc::unknown if it may have happened or may still happen. close()
/// ends all connections.
template <class E>
concept Engine = requires(const typename E::Options& options, typename E::Backend& backend) {
    { E::name } -> std::convertible_to<std::string_view>;
    { E::Backend::open(options) } -> std::same_as<Result<std::unique_ptr<typename E::Backend>>>;
    requires kvilt::Backend<typename E::Backend>;
    { backend.close() } -> std::same_as<Result<void>>;
    requires std::default_initializable<typename E::Options>;
};

} // namespace kvilt::remote
