// Versions of the same stored types, before and after an edit.
#pragma once

#include <kvilt/codec/enumerators.hpp>

#include <cstdint>
#include <optional>
#include <string>
#include <variant>
#include <vector>

namespace edited_types {

struct OnlyId {
    int id = 0;
};
struct Named {
    int id = 0;
    std::string name{};
};
struct Cents {
    int id = 0;
    std::string name{};
    std::int32_t cents = 0;
};
struct Balance { // renames, moves and widens `cents`
    std::int64_t balance = 0;
    int id = 0;
    std::string name{};
};

inline int ticks_so_far = 0;
template <bool initializer>
struct Profile {
    int id = 0;
    std::string name{};
    bool is_public = initializer;
    int created = ++ticks_so_far;
};

template <class T>
struct Holder {
    int id = 0;
    T value{};
};

template <class T>
using Nest = std::variant<int, Holder<std::vector<std::optional<T>>>>;
template <class T>
Nest<T> nest(const T& value) {
    return Holder<std::vector<std::optional<T>>>{1, {value}};
}
template <class T>
T inside(const Nest<T>& nested) {
    return std::get<1>(nested).value.at(0).value();
}

enum class Role : std::uint8_t { guest, banned };
enum class Inserted : std::uint8_t { guest, admin, banned };
enum class Replaced : std::uint8_t { guest, admin };
enum class Counted : std::uint8_t { guest, banned, count };
enum class Explained : std::uint8_t { guest, blocked, admin, count };

} // namespace edited_types

template <>
inline constexpr std::string_view kvilt::renamed_enumerators<edited_types::Explained> = "banned=blocked";
template <>
inline constexpr std::string_view kvilt::unstored_enumerators<edited_types::Explained> = "count";
