#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include <algorithm>
#include <cstdint>
#include <memory>
#include <random>
#include <stdexcept>
#include <string>
#include <vector>

using kvilt::detail::LeanVector;

namespace {

// Applies one random operation to a LeanVector or a std::vector. Returns the position that it yields, if any.
template <class Vector>
std::ptrdiff_t change(Vector& vector, std::uint64_t seed) {
    std::minstd_rand random(static_cast<unsigned>(seed));
    std::string text(random() % 40, static_cast<char>('a' + random() % 26)); // inline or on the heap
    const auto from = static_cast<std::ptrdiff_t>(random() % (vector.size() + 1));
    const auto to = from + static_cast<std::ptrdiff_t>(random() % (vector.size() + 1 - static_cast<std::size_t>(from)));
    const auto kind = random() % 16;
    if (kind < 4) vector.push_back(std::move(text));
    if (kind == 4) vector.emplace_back(text.size(), 'x') += '!';
    if (kind == 5) vector.resize(random() % 20);
    if (kind == 6) vector.reserve(random() % 40);
    if (kind == 7) vector = Vector(vector);
    if (kind == 8 && from == to) vector.clear();
    if (kind == 9) {
        const auto next = vector.erase(vector.begin() + from, vector.begin() + to);
        return next - vector.begin();
    }
    if (kind == 11) {
        const auto inserted = vector.insert(vector.begin() + from, text);
        return inserted - vector.begin();
    }
    if (kind == 12) {
        const Vector part(vector.begin() + from, vector.begin() + to);
        vector = part;
    }
    if (vector.empty()) return -1;
    if (kind == 10) vector.pop_back();
    if (kind > 12) vector.push_back(kind % 2 == 0 ? vector.front() : vector.back()); // refers to the vector itself
    return -1;
}

// Counts its live instances, and throws once `copies_left` copies have been made.
struct Counted {
    static inline int live = 0;
    static inline int copies_left = 0;

    Counted() { ++live; }
    Counted(const Counted&) {
        if (copies_left-- == 0) throw std::runtime_error("copy");
        ++live;
    }
    Counted(Counted&&) noexcept { ++live; }
    ~Counted() { --live; }
};

} // namespace

TEST_CASE("a lean vector behaves like std::vector") {
    CAPTURE(test_seed());
    std::mt19937_64 random(test_seed());
    LeanVector<std::string> lean{"a", "b"};
    std::vector<std::string> model{"a", "b"};
    for (int step = 0; step < 20'000; ++step) {
        const LeanVector<std::string> lean_before = lean;
        const std::vector<std::string> model_before = model;
        const std::uint64_t seed = random();
        REQUIRE(change(lean, seed) == change(model, seed));
        REQUIRE(std::equal(lean.begin(), lean.end(), model.begin(), model.end()));
        REQUIRE((lean == lean_before) == (model == model_before));
    }
}

TEST_CASE("a lean vector grows geometrically and not within its reserved capacity") {
    LeanVector<std::unique_ptr<int>> vector;
    vector.reserve(10);
    int moves = 0;
    for (std::size_t count = 1; count <= 10'000; ++count) {
        const auto* const before = vector.data();
        count <= 5'000 ? vector.push_back(nullptr) : vector.resize(count);
        moves += vector.data() != before;
    }
    CHECK(moves == 10); // 10 * 2^10 >= 10,000
}

TEST_CASE("a lean vector is unchanged and leaks nothing if copying an element throws") {
    {
        const LeanVector<Counted> source(5);
        LeanVector<Counted> target(2);
        Counted::copies_left = 3;
        CHECK_THROWS_AS(target = source, std::runtime_error);
        Counted::copies_left = 0;
        CHECK_THROWS_AS(target.push_back(source[0]), std::runtime_error);
        CHECK(target.size() == 2);
        CHECK(Counted::live == 7);
        target.resize(9);
        target.pop_back();
        CHECK(Counted::live == 13);
    }
    CHECK(Counted::live == 0);
}

TEST_CASE("a lean vector aligns over-aligned elements") {
    struct alignas(4096) Page {
        char first = 0;
    };
    LeanVector<Page> pages;
    for (int count = 0; count < 20; ++count) {
        pages.emplace_back();
        CHECK(reinterpret_cast<std::uintptr_t>(pages.data()) % 4096 == 0);
    }
}
