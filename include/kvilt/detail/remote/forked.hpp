// The error for a store on other machines that a forked child has inherited.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/env/fork_guard.hpp>

namespace kvilt::remote {

/// @retval Errc::closed This process is a forked child of the one that opened the store.
inline Result<void> check_connected_here(const kvilt::detail::CreatorProcess& creator) {
    if (creator.is_current()) [[likely]]
        return {};
    // "Open it again here" would be wrong for etcd: see etcd::RpcLibrary.
    return failure(Errc::closed, "use store",
                   "the parent process opened it before fork(), and its connections cannot be shared: fork first, then "
                   "open the store in each process");
}

} // namespace kvilt::remote
