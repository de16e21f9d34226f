// Multi-site replication, in which every site accepts writes independently. Include this header in addition to
// <kvilt/kvilt.hpp>, and use the policy replication::MultiLeader.
// See docs/policies/replication.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/ring/quorum/site_placement.hpp>
#include <kvilt/detail/ring/quorum/site_replica_set.hpp>
#include <kvilt/replication/multi_leader.hpp>
#include <kvilt/ring.hpp>

#include <kvilt/detail/core/restore_macros.def>
