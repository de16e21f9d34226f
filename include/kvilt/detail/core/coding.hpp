// Integer encodings: little-endian integers and LEB128 varints for files, and big-endian for order-preserving keys.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <bit>
#include <cstring>
#include <string>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail::coding {

template <class Integer>
    requires std::is_integral_v<Integer>
Integer load(const void* from) noexcept {
    Integer value;
    std::memcpy(&value, from, sizeof value);
    return value;
}

template <class Integer>
    requires std::is_integral_v<Integer>
void store(void* to, Integer value) noexcept {
    std::memcpy(to, &value, sizeof value);
}

template <class Integer>
    requires std::is_integral_v<Integer>
void append(auto& to, Integer value) {
    to.append(reinterpret_cast<const char*>(&value), sizeof value);
}

// Cheaper than to.assign(from), because it assumes that the two do not overlap.
inline void assign(std::string& to, Bytes from) {
    if (to.size() != from.size()) {
        to.clear();
        to.append(from);
    } else {
        from.copy(to.data(), from.size());
    }
}

constexpr std::uint64_t byte_swap(std::uint64_t value) noexcept { return std::byteswap(value); }

// Returns a key's head: its first eight bytes as a big-endian number, padded with zeros. Heads sort like their keys,
// except that keys with the same first eight bytes have equal heads.
[[KVILT_ALWAYS_INLINE]] inline std::uint64_t head(Bytes key) noexcept {
    if (key.size() >= 8) [[likely]]
        return byte_swap(load<std::uint64_t>(key.data()));
    std::uint64_t value = 0;
    if (!key.empty()) std::memcpy(&value, key.data(), key.size()); // empty input may be a null pointer
    return byte_swap(value);
}

// Equivalent to a == b, with an inline fast path for keys of 8 to 16 bytes, the most common sizes.
[[KVILT_ALWAYS_INLINE]] inline bool equal(Bytes a, Bytes b) noexcept {
    if (a.size() != b.size()) return false;
    if (a.size() < 8 || a.size() > 16) return a == b;
    const std::size_t last = a.size() - 8;
    return load<std::uint64_t>(a.data()) == load<std::uint64_t>(b.data()) &&
           load<std::uint64_t>(a.data() + last) == load<std::uint64_t>(b.data() + last);
}

// Equivalent to a.compare(b), with an inline fast path for keys of at least 16 bytes that differ in their first 32. The
// rows of a table have more than 16 bytes in common.
[[KVILT_ALWAYS_INLINE]] inline int compare_keys(Bytes a, Bytes b) noexcept {
    const std::size_t shorter = a.size() < b.size() ? a.size() : b.size();
    const std::size_t end = shorter < 32 ? shorter : 32;
    std::uint64_t left = 0, right = 0;
    const auto differ = [&](std::size_t at) KVILT_INLINE_LAMBDA {
        left = load<std::uint64_t>(a.data() + at);
        right = load<std::uint64_t>(b.data() + at);
        return left != right;
    };
    if (shorter >= 16 && (differ(0) || differ(8) || differ(end - 16) || differ(end - 8)))
        return byte_swap(left) < byte_swap(right) ? -1 : 1;
    return a.compare(b);
}

inline constexpr std::size_t varint_bytes_max = 10;

inline char* put_varint(char* to, std::uint64_t value) noexcept {
    while (value >= 0x80) {
        *to++ = static_cast<char>(value | 0x80);
        value >>= 7;
    }
    *to++ = static_cast<char>(value);
    return to;
}

inline void append_varint(auto& to, std::uint64_t value) {
    char buffer[varint_bytes_max];
    to.append(buffer, static_cast<std::size_t>(put_varint(buffer, value) - buffer));
}

// Decodes untrusted bytes. Errors are sticky: after the first failed read, ok() is false and every read returns zero or
// empty bytes, so a decoder needs to check only once, at the end.
class Reader {
public:
    explicit Reader(Bytes from) noexcept : rest_(from) {}

    template <class Integer>
    Integer fixed() noexcept {
        if (rest_.size() < sizeof(Integer)) return fail<Integer>();
        const auto value = load<Integer>(rest_.data());
        rest_.remove_prefix(sizeof(Integer));
        return value;
    }

    std::uint64_t varint() noexcept {
        std::uint64_t value = 0;
        for (unsigned shift = 0; shift < 64 && !rest_.empty(); shift += 7) {
            const auto byte = static_cast<std::uint8_t>(rest_.front());
            rest_.remove_prefix(1);
            if (shift == 63 && byte > 1) break;
            value |= static_cast<std::uint64_t>(byte & 0x7f) << shift;
            if (byte < 0x80) return value;
        }
        return fail<std::uint64_t>();
    }

    Bytes bytes(std::size_t count) noexcept {
        if (rest_.size() < count) return fail<Bytes>();
        const Bytes taken(rest_.data(), count);
        rest_.remove_prefix(count);
        return taken;
    }

    Bytes length_prefixed() noexcept { return bytes(varint()); }

    bool ok() const noexcept { return ok_; }
    bool done() const noexcept { return ok_ && rest_.empty(); }
    Bytes rest() const noexcept { return rest_; }

private:
    template <class T>
    T fail() noexcept {
        ok_ = false;
        rest_ = {};
        return T{};
    }

    Bytes rest_;
    bool ok_ = true;
};

inline void append_length_prefixed(auto& to, Bytes bytes) {
    append_varint(to, bytes.size());
    to.append(bytes.data(), bytes.size());
}

} // namespace kvilt::inline KVILT_ABI::detail::coding
