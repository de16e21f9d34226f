// The contract of an engine on other machines, which kvilt reaches through a client.
// docs/beyond_one_machine.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/consistency_level.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/write_options.hpp>

#include <concepts>
#include <memory>
#include <optional>
#include <string_view>

namespace kvilt::remote {

// The client behind a store. All its calls take bytes, and any thread may make them at any time.
// put() and erase() return Errc::unavailable if nothing was written, and Errc::unknown if the write may have happened
// or may still happen. compare_and_set() writes `desired`, or erases the key if it is empty, if the present value is
// `expected`, or the key is absent if that is empty. view() calls use(Bytes) with the value, and returns false if the
// key is absent. `collections_in_use()` is a place for what maps and tables keep; close() ends all connections.
template <class N, class PutOptions>
concept Backend =
    requires(N& backend, const N& reader, Bytes key, const PutOptions& put_options, const WriteOptions& options,
             std::optional<Bytes> value, std::optional<typename N::ReadPoint> at, void (*use)(Bytes)) {
        { backend.put(key, key, put_options) } -> std::same_as<Result<void>>;
        { backend.erase(key, options) } -> std::same_as<Result<void>>;
        { backend.compare_and_set(key, value, value, put_options) } -> std::same_as<Result<bool>>;
        { reader.view(key, at, use) } -> std::same_as<Result<bool>>;
        { reader.view_at(ConsistencyLevel::one, key, use) } -> std::same_as<Result<bool>>;
        { backend.collections_in_use() } -> std::same_as<std::shared_ptr<void>&>;
        { reader.opened_read_only() } -> std::same_as<bool>;
        { backend.close() } -> std::same_as<Result<void>>;
    };

// An engine is the one argument of kvilt::assemble, because it takes the place of all six policies.
// `provides` says what it promises, as for policies; a backend has the calls that belong to it:
//   ordered_keys, ordered_placement   ScanCursor scan(Range, std::optional<ReadPoint>, KeySpace) const
//   versions                          ReadPoint take_snapshot() const; void release_snapshot(const ReadPoint&)
//   expires                           ttl(Bytes) const, and PutOptions is ExpiringWriteOptions
// A backend that commits several keys together also has apply(const Batch&, const WriteOptions&).
template <class E>
concept Engine = requires(const typename E::Options& options) {
    { E::name } -> std::convertible_to<std::string_view>;
    { E::provides } -> std::convertible_to<Capabilities>;
    { E::Backend::open(options) } -> std::same_as<Result<std::unique_ptr<typename E::Backend>>>;
    requires Backend<typename E::Backend, typename E::PutOptions>;
    requires std::default_initializable<typename E::Options>;
};

} // namespace kvilt::remote
