// Time to live (TTL) support. With the policy conflict::Expiring, or conflict::ExpiringLastWriteWins on a ring, writes
// accept the options .expires_in and .expires_at. Rings with leaders or vector clocks accept them without this header.
// <kvilt/kvilt.hpp> includes it.
// docs/guides/maps.md, docs/policies/conflict.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/conflict/expiring_last_write_wins.hpp>
#include <kvilt/detail/engine/expiry/expiry.hpp>
#include <kvilt/detail/table/expiring_retention.hpp>
#include <kvilt/store.hpp>

/// @cond
namespace kvilt::engine {

template <class P>
    requires(P::tables && P::expires)
struct TablesOf<P> {
    using type = typename P::Table::template Tables<typename P::Threads, table::ExpiringRetention<ExpiringReadPoints>>;
};

} // namespace kvilt::engine
/// @endcond

#include <kvilt/detail/core/restore_macros.def>
