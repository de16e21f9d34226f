// Builds a store type from policies given in any order, with defaults for the remaining slots.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/policy.hpp>

#include <type_traits>

namespace kvilt::inline KVILT_ABI::compose::detail {

// Finds the policy for `slot` by plain recursion, which compiles faster than hana::find_if. See
// docs/decisions/0058-iterate-over-slots-with-boost-hana.md.
template <Slot slot, class Default, class... Ps>
struct Pick {
    using type = Default;
};
template <Slot slot, class Default, class P, class... Ps>
struct Pick<slot, Default, P, Ps...>
    : std::conditional_t<P::slot == slot, std::type_identity<P>, Pick<slot, Default, Ps...>> {};

template <Slot slot, Policy... Ps>
inline constexpr int policies_in_slot = (0 + ... + (Ps::slot == slot ? 1 : 0));

/// The first policy in `Ps` that belongs to `slot`, or `Default` if there is none.
template <Slot slot, class Default, Policy... Ps>
using pick = typename detail::Pick<slot, Default, Ps...>::type;

/// The default policies for Slots. The list must contain one policy for each of the six slots.
template <Policy... Ps>
struct Defaults {};

template <class Defaults, Policy... Ps>
struct Slots;

/// Assigns each policy in `Ps` to its slot, and fills the remaining slots from the defaults `Ds`.
///
/// Two policies for the same slot are a compile-time error.
///
///     using Chosen = Slots<Defaults<memtable::Art<>, log::None, ...>, log::Mapped, memtable::Hash<>>;
///     // Chosen::Log is log::Mapped; Chosen::Table is the default.
template <Policy... Ds, Policy... Ps>
struct Slots<Defaults<Ds...>, Ps...> {
    /// True if no two policies in `Ps` belong to the same slot.
    static constexpr bool one_policy_for_each_slot = ((detail::policies_in_slot<Ps::slot, Ps...> == 1) && ...);
    static_assert(one_policy_for_each_slot, "kvilt: two policies were given for one slot. Each policy declares its "
                                            "slot as P::slot; remove one of the two.");

    /// The policy chosen for `slot`.
    template <Slot slot>
    using at = pick<slot, pick<slot, void, Ds...>, Ps...>;

    /// The chosen memtable policy.
    using MemTable = at<Slot::memtable>;
    /// The chosen log policy.
    using Log = at<Slot::log>;
    /// The chosen SSTable policy.
    using Table = at<Slot::table>;
    /// The chosen partition policy.
    using Partition = at<Slot::partition>;
    /// The chosen replication policy.
    using Replication = at<Slot::replication>;
    /// The chosen conflict policy.
    using Conflict = at<Slot::conflict>;
};

/// Computes the type that kvilt::assemble names.
///
/// `<kvilt/store.hpp>` specializes it for policies, and `<kvilt/remote/store.hpp>` for remote engines.
template <class... Ps>
struct Assembled {
    static_assert((is_policy<Ps, true>() && ...)); // names the member that is missing
};

} // namespace kvilt::inline KVILT_ABI::compose::detail

namespace kvilt::inline KVILT_ABI {

/// The Store composed of `Policies`, which can be listed in any order. Omitted slots get Store's defaults.
///
/// A remote store, such as remote::Etcd, has no policies. Given one, this names that same type.
template <class... Policies>
using assemble = typename compose::detail::Assembled<Policies...>::type;

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
