// Counters and sets on a ring that any node may change at any time: include this header in addition to
// <kvilt/kvilt.hpp>, and choose the policy conflict::Crdt.
// docs/policies/conflict.md
#pragma once

#include <kvilt/conflict/crdt.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/counters.hpp>
#include <kvilt/ring/sets.hpp>
