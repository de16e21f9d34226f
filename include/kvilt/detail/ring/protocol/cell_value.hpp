// Reduces a cell to the single value that a plain read returns.
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/front/merging_update.hpp>

#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Calls use(Bytes) with the value, or with the merge of its siblings. Returns false if there is no value, and
// Errc::siblings if there are several and the policy has no merge function.
template <ConflictPolicy C, class Use>
Result<bool> use_value(const Cell& cell, Use&& use) {
    const std::size_t values = C::values(cell);
    if (values == 0) return false;
    if (values == 1) {
        C::for_each_value(cell, use);
        return true;
    }
    if constexpr (requires(std::string& scratch) { C::merged(cell, scratch); }) {
        std::string scratch;
        use(C::merged(cell, scratch));
        return true;
    } else {
        return failure(Errc::siblings, "read",
                       std::to_string(values) +
                           " concurrent values: merge them with update(), read them with fetch(), list them with "
                           "fetch_each() or query().fetch(), or give conflict::VectorClock a merge function");
    }
}

// Like use_value(), for any key of the store. The policy's merge function understands only user values.
template <ConflictPolicy C, class Use>
Result<bool> use_value_of([[maybe_unused]] Bytes key, const Cell& cell, Use&& use) {
    if constexpr (!C::total_order)
        if (is_in_catalogue(key) && C::values(cell) > 1)
            return failure(Errc::siblings, "read",
                           "the catalogue has concurrent versions: call map_names() to merge them");
    return ring::use_value<C>(cell, use);
}

// Calls use(Bytes) with each concurrent value, or once with their merge if the policy has one. update() brings its
// own merge function, and so always gets each value.
template <ConflictPolicy C, class Use>
void for_each_sibling(const Cell& cell, Use&& use) {
    constexpr bool wants_all = std::same_as<std::remove_cvref_t<Use>, detail::CollectUnmerged>;
    if constexpr (!wants_all && requires(std::string& scratch) { C::merged(cell, scratch); }) {
        std::string scratch;
        if (C::values(cell) != 0) use(C::merged(cell, scratch));
    } else {
        C::for_each_value(cell, use);
    }
}

// Returns the time until the last value of the cell expires, or an empty optional if there is no value.
template <HasDeadlines C>
RemainingTtl remaining_ttl(const std::optional<Cell>& cell, Deadline now) {
    if (!cell || C::values(*cell) == 0) return std::nullopt;
    if constexpr (C::total_order)
        return ttl_until(C::deadline(*cell), now);
    else
        return ttl_until(C::last_deadline(*cell), now);
}

template <ConflictPolicy C>
Result<std::optional<std::string>> value_of(const Cell& cell) {
    std::optional<std::string> value;
    KVILT_TRY(ring::use_value<C>(cell, [&](Bytes bytes) { value.emplace(bytes); }));
    return value;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
