// Rings whose sites accept writes on their own: include this header in addition to <kvilt/kvilt.hpp>, and choose the
// policy replication::MultiLeader.
// docs/policies/replication.md
#pragma once

#include <kvilt/detail/ring/placement/site_placement.hpp>
#include <kvilt/detail/ring/quorum/site_replica_set.hpp>
#include <kvilt/replication/multi_leader.hpp>
#include <kvilt/ring.hpp>
