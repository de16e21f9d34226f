// Applies the composition rules in rules.def: Rules reports violations as compile-time errors, explain() as values.
// The rules are an X-macro because static_assert needs a literal message:
// docs/decisions/0058-iterate-over-slots-with-boost-hana.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/compose/facts.hpp>

#include <array>
#include <string_view>

namespace kvilt::inline KVILT_ABI::compose {

/// @cond
namespace detail {

/// Fails to compile, with the rule's diagnostic, for each rule that `Composition` breaks.
///
/// Store lists this class as its first base, so that the diagnostic precedes any error from inside the engine.
template <class Composition>
struct Rules {
private:
    using enum Capability;
    using enum ext::Trait;
    static constexpr const Facts& c = Composition::facts;

public:
#define KVILT_RULE(name, applies, requirement, diagnostic)                                                             \
    static constexpr bool name = !(applies) || (requirement);                                                          \
    static_assert(name, diagnostic);
#include <kvilt/detail/compose/rules.def>
#undef KVILT_RULE
};

#define KVILT_RULE(...) +1
inline constexpr std::size_t rule_count = std::size_t{}
#include <kvilt/detail/compose/rules.def>
;
#undef KVILT_RULE

} // namespace detail
/// @endcond

/// A composition rule. Both strings have static storage duration.
struct Rule {
    std::string_view name{};       ///< The identifier in rules.def, such as "evicting_memtable_stands_alone".
    std::string_view diagnostic{}; ///< States the problem and how to fix it.
};

/// The rules that a composition breaks, in the order of rules.def.
class BrokenRules {
public:
    /// Returns the number of broken rules.
    constexpr std::size_t size() const noexcept { return count_; }
    /// Returns true if the composition is valid.
    constexpr bool empty() const noexcept { return count_ == 0; }
    /// Returns an iterator to the first broken rule.
    constexpr const Rule* begin() const noexcept { return rules_.data(); }
    /// Returns the iterator past the last broken rule.
    constexpr const Rule* end() const noexcept { return rules_.data() + count_; }
    /// Returns the broken rule at `index`, which must be less than size().
    constexpr const Rule& operator[](std::size_t index) const noexcept { return rules_[index]; }

    /// Returns whether the rule called `name` is broken.
    constexpr bool has(std::string_view name) const noexcept {
        for (const Rule& rule : *this)
            if (rule.name == name) return true;
        return false;
    }

    /// @cond
    constexpr void add(const Rule& rule) noexcept { rules_[count_++] = rule; }
    /// @endcond

private:
    std::array<Rule, detail::rule_count> rules_{};
    std::size_t count_ = 0;
};

/// @cond
// Returns the rules that the composition described by `c` breaks. The result is empty for a valid composition.
constexpr BrokenRules explain(const detail::Facts& c) noexcept {
    using enum Capability;
    using enum ext::Trait;
    BrokenRules broken;
#define KVILT_RULE(name, applies, requirement, diagnostic)                                                             \
    if ((applies) && !(requirement)) broken.add({#name, diagnostic});
#include <kvilt/detail/compose/rules.def>
#undef KVILT_RULE
    return broken;
}
/// @endcond

/// Returns the rules that `Policies` break, without causing a compile-time error.
///
/// The policies may be listed in any order. An omitted slot contributes nothing; it does not get the default of Store.
///
///     explain<memtable::Cache<>, log::Mapped>()[0].diagnostic
template <Policy... Policies>
constexpr BrokenRules explain() noexcept {
    return explain((detail::Facts{} | ... | detail::facts_of<Policies>()));
}

} // namespace kvilt::inline KVILT_ABI::compose

#include <kvilt/detail/core/restore_macros.def>
