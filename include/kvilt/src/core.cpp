// Part of kvilt::compiled: errors and batches.
#include <kvilt/core/batch.ipp>
#include <kvilt/core/error.ipp>
