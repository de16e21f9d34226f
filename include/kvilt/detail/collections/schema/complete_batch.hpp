// Applies a batch to collections that have fields or indexes which the program does not declare.
#pragma once

#include <kvilt/core/batch.hpp>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Implements detail::BatchCompletion. rewrite_rows.hpp explains why this is a template.
template <class = void>
Result<void> complete_batch(const Batch& batch, const detail::BatchTarget& target);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/complete_batch.ipp>
#endif
