// Sinks for a type's schema: one builds the text, and the other computes the hash that starts each stored value.
// docs/formats/typed.md
#pragma once

#include <kvilt/detail/core/namespaces.hpp>
#include <kvilt/detail/core/reflection/signatures.hpp>

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace kvilt::inline KVILT_ABI::detail::codec {

// A struct whose fields are being written.
struct OpenStruct {
    const char* type; // the address of its type_mark
    const OpenStruct* outer;
};

// The address of this variable identifies a type, even at compile time.
template <class T>
inline constexpr char type_mark = 0;

// The base class of both sinks. A recursive struct would have an infinite schema, so it uses back references: "^1" is
// the innermost struct being written, "^2" is the one that encloses it, and so on.
struct SchemaWriter {
    const OpenStruct* innermost = nullptr;
    bool contains_itself = false; // whether something refers to the outermost struct
    // Sets of ValuePart<Time>::tick_bit: those that occur, and those to describe as another standard library would.
    unsigned own_ticks = 0;
    unsigned foreign_ticks = 0;

    // Returns 0 if the type is not one of the structs being written.
    constexpr std::size_t levels_up_to(const char* type) noexcept {
        std::size_t levels = 1;
        for (const OpenStruct* at = innermost; at != nullptr; at = at->outer, ++levels) {
            if (!detail::is_same_address(at->type, type)) continue;
            if (at->outer == nullptr) contains_itself = true;
            return levels;
        }
        return 0;
    }
};

constexpr void append_decimal(auto& to, std::size_t number) {
    char digits[20];
    std::size_t at = sizeof digits;
    for (; number > 0 || at == sizeof digits; number /= 10) digits[--at] = static_cast<char>('0' + number % 10);
    to += std::string_view(digits + at, sizeof digits - at);
}

// 64-bit FNV-1a, folded to 32 bits. It is part of the on-disk format and must not depend on the compiler.
class SchemaHash : public SchemaWriter {
public:
    constexpr SchemaHash& operator+=(char c) noexcept {
        hash_ = mix(hash_, c);
        unnamed_ = mix(unnamed_, c);
        return *this;
    }
    constexpr SchemaHash& operator+=(std::string_view text) noexcept {
        for (const char c : text) *this += c;
        return *this;
    }
    // Appends part of the "Name=" that precedes a variant alternative.
    constexpr void append_name(std::string_view part) noexcept {
        for (const char c : part) hash_ = mix(hash_, c);
    }

    constexpr std::uint32_t value() const noexcept { return fold(hash_); }
    // Returns the hash as kvilt 0.6 computed it, which ignores the text passed to append_name().
    constexpr std::uint32_t unnamed_value() const noexcept { return fold(unnamed_); }

private:
    static constexpr std::uint64_t mix(std::uint64_t hash, char c) noexcept {
        return (hash ^ static_cast<std::uint8_t>(c)) * 0x100000001b3ULL;
    }
    static constexpr std::uint32_t fold(std::uint64_t hash) noexcept {
        return static_cast<std::uint32_t>(hash ^ (hash >> 32));
    }

    static constexpr std::uint64_t offset_basis = 0xcbf29ce484222325ULL;

    std::uint64_t hash_ = offset_basis;
    std::uint64_t unnamed_ = offset_basis;
};

// Builds the text of a schema. The append functions are not inlined, because every field needs several calls, and speed
// does not matter: only open() and error paths build the text.
struct SchemaText : SchemaWriter {
    std::string text{};

    [[KVILT_NOINLINE]] SchemaText& operator+=(char c) {
        text += c;
        return *this;
    }
    [[KVILT_NOINLINE]] SchemaText& operator+=(std::string_view more) {
        text += more;
        return *this;
    }
    void append_name(std::string_view part) { *this += part; }
};

} // namespace kvilt::inline KVILT_ABI::detail::codec
