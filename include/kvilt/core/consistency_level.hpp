// Consistency levels, which set how many replicas must respond to a request.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/reflection/enumerators.hpp>

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace kvilt::inline KVILT_ABI {

/// The number of replicas that must respond before a request succeeds. See docs/reference/consistency.md.
enum class ConsistencyLevel : std::uint8_t {
    standard, ///< The replication policy's default: R for reads and W for writes.
    one,      ///< Any one replica.
    two,      ///< Any two replicas.
    quorum,   ///< A majority of the replicas.
    all,      ///< Every replica.
    /// Like `standard`, but a read also writes back the value it returns, and a write first reads the latest version.
    linearizable
};

/// Returns the name of `level`, such as "quorum".
constexpr std::string_view name_of(ConsistencyLevel level) noexcept {
    return detail::reflection::enumerator_name(level);
}

namespace ext {

/// Returns how many of the `replication_factor` replicas must respond at `level`.
///
/// `standard` is the replication policy's own quorum size, which the standard and linearizable levels both use.
constexpr std::size_t required_answers(ConsistencyLevel level, std::size_t replication_factor,
                                       std::size_t standard) noexcept {
    switch (level) {
    case ConsistencyLevel::one:
        return 1;
    case ConsistencyLevel::two:
        return 2;
    case ConsistencyLevel::quorum:
        return replication_factor / 2 + 1;
    case ConsistencyLevel::all:
        return replication_factor;
    case ConsistencyLevel::standard:
    case ConsistencyLevel::linearizable:
        break;
    }
    return standard;
}

} // namespace ext

/// The options of a read from a replicated store.
struct ReadOptions {
    /// How many replicas must respond. Higher levels return fresher data, but add latency and tolerate fewer failures.
    ConsistencyLevel level = ConsistencyLevel::standard;
};

namespace level {
/// A consistency level as a type, so that a call such as `store.get(key, level::quorum)` is checked at compile time.
template <ConsistencyLevel L>
struct Tag {
    /// The level that this tag selects.
    static constexpr ConsistencyLevel value = L;
    /// Lets the tag stand in an option, as in `{.level = level::one}`. That level is checked at run time.
    constexpr operator ConsistencyLevel() const noexcept { return L; }
};

/// Waits for any one replica.
inline constexpr Tag<ConsistencyLevel::one> one{};
/// Waits for any two replicas.
inline constexpr Tag<ConsistencyLevel::two> two{};
/// Waits for a majority of the replicas.
inline constexpr Tag<ConsistencyLevel::quorum> quorum{};
/// Waits for every replica.
inline constexpr Tag<ConsistencyLevel::all> all{};
/// Makes the request linearizable. See ConsistencyLevel::linearizable.
inline constexpr Tag<ConsistencyLevel::linearizable> linearizable{};
} // namespace level

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
