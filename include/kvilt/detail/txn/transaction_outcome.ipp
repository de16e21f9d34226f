// Builds the error for a transaction that has used up its attempts.
#pragma once

#include <kvilt/detail/txn/transaction_outcome.hpp>

#include <string>

namespace kvilt::detail {

KVILT_DECL std::unexpected<Error> too_many_conflicts(std::size_t attempts) {
    return failure(Errc::conflict, "transact",
                   "other writes have changed what the function had read, " + std::to_string(attempts) +
                       " times: make it shorter, let it read less, or raise .attempts_max; and write only through its "
                       "argument, as in t.in(map).put(key, value)");
}

} // namespace kvilt::detail
