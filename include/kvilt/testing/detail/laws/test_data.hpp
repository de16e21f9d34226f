// Test data for the laws: random numbers, records and edge-case keys.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <algorithm>
#include <memory>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws::detail {

/// A deterministic random number generator for tests. Not thread-safe.
class TestRandom {
public:
    /// Creates a generator whose sequence is determined by `seed`.
    explicit TestRandom(std::uint64_t seed) noexcept : seed_(seed) {}
    /// Returns 64 random bits.
    std::uint64_t next() noexcept { return mix(seed_, ++rolled_); }
    /// Returns a number from 0 to `bound - 1`. `bound` must not be 0.
    std::size_t below(std::size_t bound) noexcept { return static_cast<std::size_t>(next() % bound); }
    /// Returns true with a probability of 1 in `odds`, which must not be 0.
    bool one_in(std::size_t odds) noexcept { return below(odds) == 0; }

private:
    std::uint64_t seed_;
    std::uint64_t rolled_ = 0;
};

/// @cond
// Allocates and owns records. Not thread-safe.
class RecordArena {
public:
    // Creates a put with an empty value; sequence numbers count from 1.
    LogRecord* record(Bytes key) {
        const Record content{.key = key, .sequence = ++sequence_};
        const std::size_t bytes = LogRecord::bytes_for(content);
        if (bytes > left_) {
            left_ = std::max(bytes, chunk_bytes);
            chunks_.push_back(std::make_unique_for_overwrite<char[]>(left_)); // operator new aligns to 16
            at_ = chunks_.back().get();
        }
        LogRecord* const record = LogRecord::write(at_, content);
        at_ += bytes;
        left_ -= bytes;
        return record;
    }

private:
    static constexpr std::size_t chunk_bytes = 64_KiB;

    std::vector<std::unique_ptr<char[]>> chunks_;
    char* at_ = nullptr;
    std::size_t left_ = 0;
    Sequence sequence_ = 0;
};

inline std::string decimal_key(std::uint64_t number) {
    std::string digits = std::to_string(number);
    return std::string(16 - std::min<std::size_t>(16, digits.size()), '0') + digits;
}

inline std::string big_endian_key(std::uint64_t number) {
    std::string key;
    coding::append(key, coding::byte_swap(number));
    return key;
}
/// @endcond

inline std::string random_bytes(TestRandom& random, std::size_t length) {
    std::string key(length, '\0');
    for (char& byte : key) byte = static_cast<char>(random.next());
    return key;
}

// Uses only three byte values, so that many keys are prefixes of others or have long common prefixes.
inline std::string repetitive_key(TestRandom& random, std::size_t length) {
    constexpr char alphabet[] = {'\0', '\xff', 'a'};
    std::string key(length, '\0');
    for (char& byte : key) byte = alphabet[random.below(3)];
    return key;
}

inline std::string edge_case_key(TestRandom& random) {
    switch (random.below(10)) {
    case 0:
        return repetitive_key(random, random.below(8));
    case 1:
        return decimal_key(random.below(5000));
    case 2:
        return big_endian_key(random.below(700));
    case 3:
        return std::string(300, 'p') + random_bytes(random, 1 + random.below(2));
    case 4:
        return std::string(random.below(400), 'a');
    case 5:
        return random_bytes(random, random.below(40));
    case 6:
        return "user:" + random_bytes(random, 1);
    case 7:
        return "user:" + random_bytes(random, 1) + std::string(random.below(20), '\0') + random_bytes(random, 1);
    case 8:
        return random_bytes(random, 1);
    default:
        return std::string(20 + random.below(3), '\0') + repetitive_key(random, 12);
    }
}

/// Returns about `count` distinct keys that tend to expose bugs, in random order.
///
/// They include the empty key, keys made of 0x00 and 0xff bytes, prefixes of other keys, keys with long common
/// prefixes, decimal and big-endian numbers, and a few keys of the maximum length.
inline std::vector<std::string> edge_case_keys(TestRandom& random, std::size_t count) {
    std::vector<std::string> keys{""};
    while (keys.size() < count) keys.push_back(detail::edge_case_key(random));
    for (const std::size_t at : {std::size_t{0}, key_bytes_max / 2, key_bytes_max - 1}) {
        std::string key(key_bytes_max, 'z');
        key[at] = static_cast<char>(random.next());
        keys.push_back(key);
        keys.push_back(key.substr(0, key_bytes_max - 1));
    }
    std::ranges::sort(keys);
    keys.erase(std::unique(keys.begin(), keys.end()), keys.end());
    for (std::size_t i = keys.size(); i > 1; --i) std::swap(keys[i - 1], keys[random.below(i)]);
    return keys;
}

} // namespace kvilt::inline KVILT_ABI::testing::laws::detail
