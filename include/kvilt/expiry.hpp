// Time to live (TTL). Choose the policy conflict::Expiring, or on a ring conflict::ExpiringLastWriteWins; writes then
// have the options .expires_in and .expires_at. <kvilt/kvilt.hpp> includes this header.
// docs/guides/maps.md, docs/policies/conflict.md
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/conflict/expiring_last_write_wins.hpp>
#include <kvilt/detail/engine/expiry/expiry.hpp>
#include <kvilt/detail/table/expiring_retention.hpp>
#include <kvilt/store.hpp>

namespace kvilt::engine {

template <class P>
    requires(P::tables && P::expires)
struct TablesOf<P> {
    using type = typename P::Table::template Tables<typename P::Threads, table::ExpiringRetention<ExpiringReadPoints>>;
};

} // namespace kvilt::engine
