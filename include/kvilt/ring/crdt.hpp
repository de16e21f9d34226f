// Replicated counters and sets (CRDTs). Include this header in addition to <kvilt/kvilt.hpp>, and use the policy
// conflict::Crdt.
// See docs/policies/conflict.md.
#pragma once

#include <kvilt/conflict/crdt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/counters.hpp>
#include <kvilt/ring/sets.hpp>
