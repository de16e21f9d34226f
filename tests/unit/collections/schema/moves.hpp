// Migrations of maps of numbers, for tests of the releases that a store must refuse.
#pragma once

#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

namespace moves_of_numbers {

using namespace kvilt;
using Numbers = Map<int, int>;
using Names = std::vector<std::string>;

inline int scale(int n) { return 100 * n; }

// Adds each value to key 1 of `target`.
template <std::uint32_t number>
auto move_to(const std::string& target) {
    const auto add = [target](int n, Transaction<>& t) {
        auto sums = t.in(Numbers::declare(target));
        sums.put(1, sums.get(1).value().value_or(0) + n);
        return n;
    };
    return migration<number>(add).uses(Numbers::declare(target));
}

template <class T>
bool says(const Result<T>& result, std::string_view advice) {
    if (!result.ok() && !result.error().subject.contains(advice)) MESSAGE(result.error().message());
    return !result.ok() && result.error() == Errc::incompatible && result.error().subject.contains(advice);
}

} // namespace moves_of_numbers
