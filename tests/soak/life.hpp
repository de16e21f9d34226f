// One life of a store: it is loaded, serves a workload for four quarters, and then rests.
#pragma once

#include "cells.hpp"
#include <functional>

namespace soak {

using Recorder = std::function<void(const Sample&)>;

// `factor` multiplies the unrelated data. `place` is an empty directory, or the URI of an empty PostgreSQL database.
// Needs a process of its own, which it ends with status 0 unless it throws.
[[noreturn]] void live(const Cell& cell, int factor, const std::string& place, const Recorder& record);

} // namespace soak
