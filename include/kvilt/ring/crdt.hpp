// Replicated counters and sets (CRDTs). Include this header in addition to <kvilt/kvilt.hpp>, and use the policy
// conflict::Crdt.
// See docs/policies/conflict.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/conflict/crdt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/counters.hpp>
#include <kvilt/ring/sets.hpp>

#include <kvilt/detail/core/restore_macros.def>
