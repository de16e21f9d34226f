// Conformance tests for the merge functions of conflict::VectorClock<Merge>.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <initializer_list>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws {

/// Checks that a merge function for conflict::VectorClock is idempotent, commutative and associative, so that replicas
/// converge regardless of the order and number of merges.
///
/// @param samples Encoded values like those that your program writes. Every triple is merged, so pass at most a few
///     dozen.
/// @return An empty string on success; otherwise the violated law and the values that violate it.
template <conflict::MergeFunction Merge>
std::string check_merge(const std::vector<std::string>& samples) {
    const auto merge = [](std::initializer_list<Bytes> siblings) {
        return Merge::merge(std::span<const Bytes>(siblings.begin(), siblings.size()));
    };
    const auto violation = [](const char* law, std::initializer_list<Bytes> values) {
        std::string text = std::string(law) + ":";
        for (const Bytes value : values) text.append(" \"").append(value).append("\"");
        return text;
    };
    for (const std::string& a : samples) {
        if (merge({a}) != a) return violation("merging a single value changes it", {a});
        if (merge({a, a}) != a) return violation("merge is not idempotent", {a});
        for (const std::string& b : samples) {
            const std::string ab = merge({a, b});
            if (ab != merge({b, a})) return violation("merge is not commutative", {a, b});
            if (ab != merge({ab, a}) || ab != merge({ab}))
                return violation("merging the result with one of its inputs changes it", {a, b});
        }
    }
    for (const std::string& a : samples)
        for (const std::string& b : samples)
            for (const std::string& c : samples) {
                const std::string abc = merge({a, b, c});
                if (abc != merge({c, a, b}) || abc != merge({b, a, c}))
                    return violation("merge is not commutative", {a, b, c});
                if (abc != merge({merge({a, b}), c})) return violation("merge is not associative", {a, b, c});
            }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
