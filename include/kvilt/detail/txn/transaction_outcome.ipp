// Builds the error for a transaction that has used up its attempts.
#pragma once

#include <kvilt/detail/txn/transaction_outcome.hpp>

#include <string>

namespace kvilt::detail {

KVILT_DECL std::unexpected<Error> too_many_conflicts(std::size_t attempts) {
    return failure(Errc::conflict, "transact",
                   "concurrent writes changed the data that the transaction read in all " + std::to_string(attempts) +
                       " attempts: make it shorter, read less, or raise .attempts_max; also check that it writes only "
                       "through its argument, as in t.in(map).put(key, value)");
}

} // namespace kvilt::detail
