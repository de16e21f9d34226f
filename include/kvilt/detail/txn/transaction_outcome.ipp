// Builds the errors of transactions that conflict or are misused.
#pragma once

#include <kvilt/detail/txn/transaction_outcome.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL std::unexpected<Error> too_many_conflicts(std::size_t attempts) {
    return failure(Errc::conflict, "transact",
                   "concurrent writes changed the data that the transaction read in all " + std::to_string(attempts) +
                       " attempts: make it shorter, read less, or raise .attempts_max");
}

KVILT_DECL std::unexpected<Error> commit_conflicts() {
    return failure(Errc::conflict, "commit",
                   "the data that the transaction read has since changed, so nothing was written: begin a new "
                   "transaction and repeat its reads and writes, or use transact(), which retries");
}

KVILT_DECL std::unexpected<Error> ended_inside_transact(const char* operation) {
    return failure(Errc::invalid_argument, operation,
                   "transact() ends its own transaction: return from the function to commit, return an error to roll "
                   "back, or use begin_transaction() instead");
}

KVILT_DECL std::unexpected<Error> ended_by_callback(const char* operation) {
    return failure(Errc::invalid_argument, operation,
                   "a transaction cannot end inside the callback of its own view(); end it afterwards");
}

} // namespace kvilt::inline KVILT_ABI::detail
