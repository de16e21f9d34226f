// Shared by the benchmarks of single components: keys, records in memory, and fixtures that are created once and
// reused.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/record.hpp>

#include <algorithm>
#include <benchmark/benchmark.h>
#include <memory>
#include <string>
#include <typeinfo>
#include <utility>
#include <vector>

namespace bench {

using kvilt::Bytes;

inline constexpr std::size_t key_bytes = 16;
inline constexpr std::size_t value_bytes = 100;

struct CachedFixture {
    std::string name{};
    std::shared_ptr<void> thing{};
};
inline CachedFixture cached_fixture;

// `make()` returns a std::shared_ptr. The result is reused as long as calls ask for the same fixture, because Google
// Benchmark calls a function several times until it knows how often to repeat it. Only the last fixture is kept, so
// that large ones do not add up.
template <class Make>
auto& fixture(const std::string& name, Make make) {
    using Thing = typename decltype(make())::element_type;
    const std::string whole_name = std::string(typeid(Make).name()) + name;
    if (cached_fixture.name != whole_name) {
        cached_fixture = {};
        cached_fixture = {whole_name, make()};
    }
    return *static_cast<Thing*>(cached_fixture.thing.get());
}

enum class Order { sequential, random };

// Appends the decimal key of 16 digits for a number, as LevelDB's benchmark does. Random keys use all 16 digits.
inline void append_key(std::string& to, std::uint64_t number, Order order) {
    if (order == Order::random) number = kvilt::ext::mix(number) % 10'000'000'000'000'000u;
    const std::string digits = std::to_string(number);
    to.append(key_bytes - digits.size(), '0').append(digits);
}

// The keys of the numbers first, first + 1, ... in one string, so that iterating over them causes no cache miss.
class Keys {
public:
    Keys(std::size_t count, Order order, std::uint64_t first = 0) {
        text_.reserve(count * key_bytes);
        for (std::uint64_t n = 0; n < count; ++n) append_key(text_, first + n, order);
    }

    explicit Keys(std::string back_to_back) noexcept : text_(std::move(back_to_back)) {}

    std::size_t size() const noexcept { return text_.size() / key_bytes; }
    Bytes operator[](std::size_t place) const noexcept { return {text_.data() + place * key_bytes, key_bytes}; }

    // The same keys in random order.
    Keys shuffled() const {
        Keys other(text_);
        for (std::size_t left = size(); left > 1; --left) {
            char* const at = other.text_.data();
            const std::size_t with = kvilt::ext::mix(left, 7) % left;
            std::swap_ranges(at + (left - 1) * key_bytes, at + left * key_bytes, at + with * key_bytes);
        }
        return other;
    }

private:
    std::string text_{};
};

// Returns 0, 1, ..., count - 1, and then starts again.
class Cycle {
public:
    explicit Cycle(std::size_t count) noexcept : count_(count) {}
    std::size_t next() noexcept {
        const std::size_t at = at_;
        at_ = at + 1 == count_ ? 0 : at + 1;
        return at;
    }

private:
    std::size_t count_;
    std::size_t at_ = 0;
};

// LogRecords in one piece of memory, as in a log segment, in the order of `keys`.
class Records {
public:
    explicit Records(const Keys& keys) : bytes_each_(kvilt::ext::LogRecord::bytes_for(0, key_bytes, value_bytes)) {
        const std::string value(value_bytes, 'v');
        count_ = keys.size();
        memory_.resize(count_ * bytes_each_ / sizeof(std::uint64_t));
        for (std::size_t n = 0; n < count_; ++n)
            kvilt::ext::LogRecord::write(at(n), {.key = keys[n], .sequence = n + 1, .cell = {.value = value}});
    }

    std::size_t size() const noexcept { return count_; }
    kvilt::ext::LogRecord* operator[](std::size_t place) noexcept {
        return reinterpret_cast<kvilt::ext::LogRecord*>(at(place));
    }

private:
    char* at(std::size_t place) noexcept { return reinterpret_cast<char*>(memory_.data()) + place * bytes_each_; }

    std::size_t bytes_each_;
    std::size_t count_ = 0;
    std::vector<std::uint64_t> memory_{};
};

inline std::size_t size_argument(const benchmark::State& state) { return static_cast<std::size_t>(state.range(0)); }

} // namespace bench
