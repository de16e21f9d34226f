// Everything that the programs of run.py include. It is precompiled.
#pragma once

#include <kvilt/conflict/crdt.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/counters.hpp>
#include <kvilt/ring/multi_leader.hpp>
#include <kvilt/ring/sets.hpp>
#include <kvilt/testing/memory_world.hpp>

#include "../../examples/extending/bounded_log.hpp"
#include "../../examples/extending/locked_map.hpp"
#include "../../examples/extending/sorted_file.hpp"
#include "../conformance/conformance.hpp"
