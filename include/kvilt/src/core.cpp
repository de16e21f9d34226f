// Part of kvilt::compiled: errors, batches, statistics and lifetimes.
#include <kvilt/core/batch.ipp>
#include <kvilt/core/error.ipp>
#include <kvilt/core/stats.ipp>
#include <kvilt/detail/env/lifetime.ipp>
