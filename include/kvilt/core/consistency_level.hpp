// How many replicas must answer a request: the consistency level, as a value and as a type.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string_view>

namespace kvilt {

// `standard` is what the replication policy sets (R and W). A `linearizable` read writes the value that it returns back
// to the replicas; a `linearizable` write first reads the newest version.
enum class Level : std::uint8_t { standard, one, two, quorum, all, linearizable };

constexpr std::string_view name_of(Level level) noexcept {
    constexpr std::string_view names[] = {"standard", "one", "two", "quorum", "all", "linearizable"};
    return names[static_cast<std::size_t>(level)];
}

// How many of `copies` replicas must answer at a level. `standard` is the number of the replication policy;
// linearizable requests use it too.
constexpr std::size_t required_answers(Level level, std::size_t copies, std::size_t standard) noexcept {
    switch (level) {
    case Level::one:
        return 1;
    case Level::two:
        return 2;
    case Level::quorum:
        return copies / 2 + 1;
    case Level::all:
        return copies;
    case Level::standard:
    case Level::linearizable:
        break;
    }
    return standard;
}

// The levels as types, so that the compiler checks store.get(key, level::quorum).
template <Level L>
struct LevelTag {
    static constexpr Level value = L;
};

namespace level {
inline constexpr LevelTag<Level::one> one{};
inline constexpr LevelTag<Level::two> two{};
inline constexpr LevelTag<Level::quorum> quorum{};
inline constexpr LevelTag<Level::all> all{};
inline constexpr LevelTag<Level::linearizable> linearizable{};
} // namespace level

} // namespace kvilt
