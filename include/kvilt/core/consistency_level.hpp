// How many replicas must answer a request: the consistency level, as a value and as a type.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace kvilt {

// `standard` is what the replication policy sets (R and W). A `linearizable` read writes the value that it returns back
// to the replicas; a `linearizable` write first reads the newest version.
enum class ConsistencyLevel : std::uint8_t { standard, one, two, quorum, all, linearizable };

constexpr std::string_view name_of(ConsistencyLevel level) noexcept {
    constexpr std::string_view names[] = {"standard", "one", "two", "quorum", "all", "linearizable"};
    return names[static_cast<std::size_t>(level)];
}

// How many of `replication_factor` replicas must answer at a level. `standard` is the number of the replication policy;
// linearizable requests use it too.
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

/// Options of a read from a store with replicas.
struct ReadOptions {
    ConsistencyLevel level = ConsistencyLevel::standard; ///< How many replicas must answer.
};

// The levels as types, so that the compiler checks store.get(key, level::quorum).
template <ConsistencyLevel L>
struct LevelTag {
    static constexpr ConsistencyLevel value = L;
};

namespace level {
inline constexpr LevelTag<ConsistencyLevel::one> one{};
inline constexpr LevelTag<ConsistencyLevel::two> two{};
inline constexpr LevelTag<ConsistencyLevel::quorum> quorum{};
inline constexpr LevelTag<ConsistencyLevel::all> all{};
inline constexpr LevelTag<ConsistencyLevel::linearizable> linearizable{};
} // namespace level

} // namespace kvilt
