// Values that expire: include this header in addition to <kvilt/kvilt.hpp> or <kvilt/store.hpp>, and choose the policy
// conflict::Expiring, or on a ring conflict::ExpiringLastWriteWins. Writes then have the options .expires_in and
// .expires_at.
// docs/recipes.md, docs/policies/conflict.md
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/conflict/expiring_last_write_wins.hpp>
#include <kvilt/detail/expiry/expiry.hpp>
#include <kvilt/detail/table/expiring_retention.hpp>
#include <kvilt/store.hpp>

#include <chrono>

namespace kvilt::engine {

template <class P>
    requires(P::tables && P::expires)
struct TablesOf<P> {
    using type = typename P::Table::template Tables<typename P::Threads, table::ExpiringRetention<ExpiringReadPoints>>;
};

} // namespace kvilt::engine
