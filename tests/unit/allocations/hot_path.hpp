// Counts the allocations of puts and gets of small entries: 16-byte keys and 100-byte values.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <doctest/doctest.h>

#include "allocations.hpp"
#include <string>

namespace hot_path {

using kvilt::Bytes;

struct Key {
    explicit Key(unsigned number) {
        for (char* digit = text + 16; digit != text; number /= 10) *--digit = static_cast<char>('0' + number % 10);
    }
    operator Bytes() const { return {text, 16}; }
    char text[16];
};

// Changing to a new log segment allocates, but is rare, so the count runs between two such changes.
template <class S>
void count(S& store) {
    const std::string value(100, 'v');
    // Allocates the first segments, index nodes and pins.
    for (unsigned i = 0; i < 1000; ++i) (void)store.put(Key(i), value).value();
    (void)store.view(Key(0), [](Bytes) {}).value();
    const auto allocations_of_put = [&](unsigned i) {
        const std::size_t before = allocations_of_thread;
        (void)store.put(Key(i), value).value();
        return allocations_of_thread - before;
    };
    unsigned rotated = 0;
    while (rotated < 1000 && allocations_of_put(rotated) == 0) ++rotated;
    for (unsigned i = 0; i < 200; ++i) CHECK(allocations_of_put(i) == 0);
    std::size_t before = allocations_of_thread;
    for (unsigned i = 0; i < 2000; ++i) (void)store.view(Key(i), [](Bytes) {}).value();
    CHECK(allocations_of_thread - before == 0);
    before = allocations_of_thread;
    for (unsigned i = 0; i < 1000; ++i) REQUIRE(store.get(Key(i)).value()->size() == 100);
    CHECK(allocations_of_thread - before == 1000); // the string that get returns
}

} // namespace hot_path
