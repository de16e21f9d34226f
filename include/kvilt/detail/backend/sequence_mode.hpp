// How one transaction raises the id sequences of tables; see detail/collections/id_sequence.hpp.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>

namespace kvilt::inline KVILT_ABI::detail {

enum class SequenceMode : unsigned char {
    undecided,
    inside,  // with writes of the transaction, which conflict with those of others
    outside, // directly in the store
};

} // namespace kvilt::inline KVILT_ABI::detail
