// Keys and values of the workloads. They are computed from numbers, so that every value that is read can be checked.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>

#include "engine.hpp"
#include <array>
#include <bit>
#include <cstring>

namespace bench {

inline constexpr std::size_t key_bytes = 16;

// The 16 decimal digits of a number, so that keys sort like their numbers.
class Key {
public:
    Key() = default;
    explicit Key(std::uint64_t number) { set(number); }

    void set(std::uint64_t number) noexcept {
        for (std::size_t at = key_bytes; at != 0; at -= 2) {
            std::memcpy(digits_.data() + at - 2, &pairs[number % 100 * 2], 2);
            number /= 100;
        }
    }
    // Sets a key between those of `number` and the next number. No workload ever puts such a key.
    void set_missing(std::uint64_t number) noexcept {
        set(number);
        digits_.back() = static_cast<char>(digits_.back() - '0' + 'a');
    }
    Bytes bytes() const noexcept { return {digits_.data(), digits_.size()}; }

private:
    static constexpr std::array<char, 200> pairs = [] {
        std::array<char, 200> all{};
        for (std::size_t n = 0; n < 100; ++n) {
            all[n * 2] = static_cast<char>('0' + n / 10);
            all[n * 2 + 1] = static_cast<char>('0' + n % 10);
        }
        return all;
    }();

    std::array<char, key_bytes> digits_{};
};

// Values are parts of a pool that fits into the processor's cache. An overwrite puts the next version of a key's value.
class Values {
public:
    // In compressible values, each 100 bytes consist of 50 random bytes, repeated once.
    Values(std::size_t bytes, bool compressible)
        : bytes_(bytes), step_(compressible ? 2 * piece_bytes : 1),
          steps_((compressible ? span_compressible : span) / step_) {
        std::string piece;
        for (std::uint64_t n = 0; pool_.size() < steps_ * step_ + bytes; ++n) {
            kvilt::detail::coding::append(piece, kvilt::ext::mix(3, n));
            if (piece.size() < piece_bytes) continue;
            piece.resize(piece_bytes);
            pool_ += piece;
            if (compressible) pool_ += piece;
            piece.clear();
        }
    }

    std::size_t bytes() const noexcept { return bytes_; }
    Bytes of(std::uint64_t number, std::uint64_t version) const noexcept {
        return Bytes(pool_).substr(kvilt::ext::mix(number, version) % steps_ * step_, bytes_);
    }
    // Compares the size, the first 8 and the last 8 bytes: is_any() with all versions up to `versions_max`, is() with
    // one version.
    bool is(Bytes value, std::uint64_t number, std::uint64_t version) const noexcept {
        if (value.size() != bytes_) return false;
        const Bytes right = of(number, version);
        return word(value.data()) == word(right.data()) &&
               word(value.data() + bytes_ - 8) == word(right.data() + bytes_ - 8);
    }
    bool is_any(Bytes value, std::uint64_t number, std::uint64_t versions_max) const noexcept {
        for (std::uint64_t version = 0; version <= versions_max; ++version)
            if (is(value, number, version)) return true;
        return false;
    }

private:
    static constexpr std::size_t span = 256 << 10;
    static constexpr std::size_t span_compressible =
        1'000'000; // large enough that a block rarely contains a value twice
    static constexpr std::size_t piece_bytes = 50;

    static std::uint64_t word(const char* at) noexcept {
        std::uint64_t value;
        std::memcpy(&value, at, sizeof value);
        return value;
    }

    std::size_t bytes_;
    std::size_t step_; // values begin at multiples of step_, below steps_ * step_
    std::size_t steps_;
    std::string pool_{};
};

} // namespace bench
