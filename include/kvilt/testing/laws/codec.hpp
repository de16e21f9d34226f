// Conformance tests for key and value codecs.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/codec.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <memory>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws {

namespace detail {

// Decodes from a heap block of exactly this size, so that AddressSanitizer detects a read beyond its end.
template <class Codec>
auto decode_exactly(Bytes bytes) {
    const auto block = std::make_unique<char[]>(bytes.size());
    if (!bytes.empty()) std::memcpy(block.get(), bytes.data(), bytes.size());
    return Codec::decode({block.get(), bytes.size()});
}

// Calls visit(damaged) with every truncation, every single-bit flip, and every prefix followed by random bytes.
template <class Visitor>
std::string for_each_damage(const std::string& good, std::uint64_t seed, Visitor visit) {
    for (std::size_t size = 0; size < good.size(); ++size)
        if (std::string violation = visit(Bytes(good).substr(0, size)); !violation.empty()) return violation;
    for (std::size_t bit = 0; bit < 8 * good.size(); ++bit) {
        std::string flipped = good;
        flipped[bit / 8] = static_cast<char>(flipped[bit / 8] ^ (1 << bit % 8));
        if (std::string violation = visit(flipped); !violation.empty()) return violation;
    }
    for (std::size_t keep = 0; keep <= good.size(); ++keep) {
        std::string random = good.substr(0, keep);
        const std::size_t size = keep + mix(seed, keep) % 24;
        while (random.size() < size) random.push_back(static_cast<char>(mix(seed, 64 * keep + random.size())));
        if (std::string violation = visit(random); !violation.empty()) return violation;
    }
    return {};
}

} // namespace detail

/// Checks that `KeyCodec<T>` is a correct, order-preserving encoding.
///
/// Encoded keys must sort in the same order as the keys, and decoding must return the original key. Corrupted bytes
/// must either fail to decode or be the exact encoding of another key.
///
/// @param samples The keys to test. Every pair is compared, so the cost is quadratic.
/// @param seed Seeds the random corruptions.
/// @param less The order that the encoding must preserve.
/// @return An empty string on success; otherwise the violated law.
template <detail::CodableKey T, class Less = std::less<T>>
std::string check_key_codec(const std::vector<T>& samples, std::uint64_t seed = 1, Less less = {}) {
    using Codec = KeyCodec<T>;
    std::vector<std::string> encoded;
    for (const T& sample : samples) Codec::append(encoded.emplace_back(), sample);
    const auto violation = [](std::string law, std::size_t a, std::size_t b) {
        return law + " (samples " + std::to_string(a) + " and " + std::to_string(b) + ")";
    };
    for (std::size_t a = 0; a < samples.size(); ++a) {
        const auto decoded = detail::decode_exactly<Codec>(encoded[a]);
        if (!decoded.ok()) return violation("an encoded key fails to decode: " + decoded.error().message(), a, a);
        if (less(*decoded, samples[a]) || less(samples[a], *decoded))
            return violation("a key changes in an encode/decode round trip", a, a);
        for (std::size_t b = 0; b < samples.size(); ++b)
            if (less(samples[a], samples[b]) != (encoded[a] < encoded[b]))
                return violation("the encoding does not preserve the order of keys", a, b);
        std::string damage = detail::for_each_damage(encoded[a], mix(seed, a), [](Bytes damaged) -> std::string {
            const auto other = detail::decode_exactly<Codec>(damaged);
            if (!other.ok()) return {};
            std::string again;
            Codec::append(again, *other);
            return again == damaged ? "" : "the decoder accepts bytes that are not the canonical encoding of a key";
        });
        if (!damage.empty()) return violation(std::move(damage), a, a);
    }
    return {};
}

/// Checks that `ValueCodec<T>` round-trips `samples` and handles corrupted input safely.
///
/// Corrupted bytes must either fail with Errc::corruption or Errc::incompatible, or decode to a value that can be
/// encoded again. `seed` determines the random corruptions.
///
/// @return An empty string on success; otherwise the violated law.
template <detail::CodableValue T>
std::string check_value_codec(const std::vector<T>& samples, std::uint64_t seed = 1) {
    using Codec = ValueCodec<T>;
    for (std::size_t i = 0; i < samples.size(); ++i) {
        const auto violation = [i](const std::string& law) { return law + " (sample " + std::to_string(i) + ")"; };
        std::string encoded;
        Codec::append(encoded, samples[i]);
        const auto decoded = detail::decode_exactly<Codec>(encoded);
        if (!decoded.ok()) return violation("an encoded value fails to decode: " + decoded.error().message());
        if (!(*decoded == samples[i])) return violation("a value changes in an encode/decode round trip");
        std::string damage = detail::for_each_damage(encoded, mix(seed, i), [](Bytes damaged) -> std::string {
            const auto other = detail::decode_exactly<Codec>(damaged);
            if (!other.ok() && (other.error() == Errc::corruption || other.error() == Errc::incompatible)) return {};
            if (!other.ok())
                return "corrupt input must be reported as corruption or incompatible, not as " +
                       std::string(name_of(other.error().code));
            std::string again;
            Codec::append(again, *other);
            return detail::decode_exactly<Codec>(again).ok() ? ""
                                                             : "a value decoded from corrupt input fails a round trip";
        });
        if (!damage.empty()) return violation(damage);
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
