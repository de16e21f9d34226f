// The call of a store that erases a range of keys.
// docs/decisions/0034-a-range-is-erased-by-one-record.md
#pragma once

#include <kvilt/core/policy.hpp>
#include <kvilt/detail/core/range_batch.hpp>
#include <kvilt/detail/front/backend_access.hpp>

namespace kvilt::detail {

template <class S>
inline constexpr bool can_erase_ranges =
    (S::template has<Capability::tables> ||
     (S::template has<Capability::ordered_keys> && !S::template has<Capability::evicting>)) &&
    !S::template has<Capability::replicated>;

// A base of Store.
template <class S>
class RangeErase {
public:
    // Removes all keys of `range`, as in store.erase_range(prefix("2025-")). The cost does not depend on how many there
    // are, and later scans skip them at once. Their space returns in the background. Maps and tables keep their rows.
    template <class S_ = S>
    [[nodiscard]] Result<void> erase_range(const Range& range, const typename S_::EraseOptions& options = {}) {
        static_assert(can_erase_ranges<S_>,
                      "kvilt: this store cannot erase a range of keys. That needs table::Lsm or an ordered memtable "
                      "(memtable::Art), and no replicas. Erase the keys one by one, or choose these.");
        S_& store = static_cast<S_&>(*this);
        KVILT_TRY(BackendAccess::check(store));
        return BackendAccess::backend(store).erase_ranges(range_tombstones(range), options);
    }
};

} // namespace kvilt::detail
