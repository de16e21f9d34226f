// Encodes the fields of a row that make up its key, and describes them for the catalogue.
// docs/formats/maps.md
#pragma once

#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/codec/schema_text.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <array>
#include <memory>
#include <string>
#include <tuple>

namespace kvilt::inline KVILT_ABI::detail::collections {

template <class Pointer>
struct MemberOf;
template <class Row, class Type>
struct MemberOf<Type Row::*> {
    using type = Type;
};

// The type of the field that a member pointer such as &Order::user refers to.
template <auto member>
using TypeOf = typename MemberOf<decltype(member)>::type;

template <class Row, auto... members>
inline constexpr bool members_of = (requires(const Row& row) { row.*members; } && ...);

// A type-erased argument that is encoded as the T with the same value: 7 as std::uint64_t{7}, or a literal as a
// std::string. It holds a pointer to the argument, so it is valid only for the duration of the call.
template <class T>
class KeyArgument {
public:
    template <class Argument>
    KeyArgument(const Argument& argument) noexcept : argument_(std::addressof(argument)), append_(append<Argument>) {}

    // Returns false if the value is out of range for T.
    bool append_to(std::string& key) const { return append_(key, argument_); }

private:
    template <class Argument>
    static bool append(std::string& to, const void* argument) {
        return codec::append_part_as<T>(to, *static_cast<const Argument*>(argument));
    }

    const void* argument_;
    bool (*append_)(std::string&, const void*);
};

// Appends a row's key fields to `to`, which holds the table prefix. Returns false if a field is out of range.
template <class Partition, class... Sort>
bool append_row_key(std::string& to, const KeyArgument<Partition>& partition, const KeyArgument<Sort>&... sort) {
    if (!partition.append_to(to)) return false;
    const std::size_t placed = to.size();
    if (!(sort.append_to(to) && ...)) return false;
    append_placed_bytes(to, placed);
    return true;
}

// Appends a field's name and type in the syntax of a struct schema. Returns false if the field is not stored.
// A multi-valued index passes the type of the field's elements, and a suffix for its name.
template <class Row, auto member, class Type = TypeOf<member>>
bool append_member_schema(std::string& to, const char* suffix = "") {
    constexpr auto names = codec::with_members<Row>([](auto... members) { return std::array{members.name...}; });
    const Row row{};
    const auto address = [](const auto& object) { return static_cast<const void*>(std::addressof(object)); };
    std::size_t count = 0;
    std::size_t found = names.size();
    codec::for_each_member(row, [&](const auto& each) {
        if (address(each) == address(row.*member)) found = count;
        ++count;
    });
    if (found == names.size()) return false;
    to.append(names[found]).append(suffix).append(":").append(codec::key_schema_text_of<Type>()).append(",");
    return true;
}

template <class Row, auto... members>
bool append_members_schema(std::string& to) {
    to += '{';
    const bool stored = (append_member_schema<Row, members>(to) && ...);
    to += '}';
    return stored;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
