// Part of kvilt::compiled: errors, batches, range tombstones, read sets, statistics and lifetimes.
#include <kvilt/core/batch.ipp>
#include <kvilt/core/error.ipp>
#include <kvilt/core/stats.ipp>
#include <kvilt/core/storage/range_tombstones.ipp>
#include <kvilt/detail/codec/decode_failure.ipp>
#include <kvilt/detail/core/process/process.ipp>
#include <kvilt/detail/core/running_transaction.ipp>
#include <kvilt/detail/engine/read/read_set.ipp>
#include <kvilt/detail/env/call_gate.ipp>
#include <kvilt/detail/env/lifetime.ipp>
#include <kvilt/detail/txn/transaction_outcome.ipp>
