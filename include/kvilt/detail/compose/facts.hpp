// The input of the composition rules: the properties of a policy or a composition, as a constexpr value.
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/replication/concept.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::compose::detail {

/// The properties of one policy, or of several policies combined with `|`.
///
/// Because this is a value rather than a type, explain() can check thousands of combinations without instantiating a
/// template for each. A default-constructed value is the identity of `|`.
struct Facts {
    Capabilities provides{};
    Capabilities needs{};               ///< Capabilities that some policy of the composition must provide.
    std::size_t replication_factor = 1; ///< The number of replicas of each key, N.
    std::size_t stamp_bytes = 0;        ///< Minimum size of the conflict policy's version stamp; 0 if it has none.
    std::size_t reads = 1;              ///< The read quorum, R.
    std::size_t writes = 1;             ///< The write quorum, W.
    bool needs_current_value = false;   ///< Whether a write must read the replica's current value first.

    constexpr bool has(Capabilities all) const noexcept { return provides.has(all); }

    friend constexpr Facts operator|(const Facts& a, const Facts& b) noexcept {
        return {a.provides | b.provides,
                a.needs | b.needs,
                std::max(a.replication_factor, b.replication_factor),
                std::max(a.stamp_bytes, b.stamp_bytes),
                std::max(a.reads, b.reads),
                std::max(a.writes, b.writes),
                a.needs_current_value || b.needs_current_value};
    }
};

/// Returns the facts that policy `P` contributes to a composition.
template <Policy P>
constexpr Facts facts_of() noexcept {
    Facts facts{.provides = provided_by<P>(), .needs = needs_of<P>};
    if constexpr (P::slot == Slot::replication) {
        facts.replication_factor = P::replication_factor;
        // Only the rule linearizable_quorums_intersect uses R and W, and the concept requires them where it applies.
        facts.reads = declared_reads<P>;
        if constexpr (requires { requires P::writes >= 1; }) facts.writes = P::writes;
    }
    if constexpr (P::slot == Slot::conflict) {
        facts.stamp_bytes = P::stamp_bytes;
        if constexpr (P::stamp_bytes > 0) facts.needs_current_value = P::needs_current_value;
    }
    return facts;
}

} // namespace kvilt::inline KVILT_ABI::compose::detail
