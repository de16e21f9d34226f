// Rejects calls on a remote store that a child process inherited through fork().
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/env/fork_guard.hpp>

namespace kvilt::remote {

// Fails with Errc::closed if this process is a forked child of the one that opened the store.
inline Result<void> check_connected_here(const kvilt::detail::CreatorProcess& creator) {
    if (creator.is_current()) [[likely]]
        return {};
    // The message does not suggest reopening the store in the child, because that fails with etcd (see
    // etcd::RpcLibrary).
    return failure(Errc::closed, "use store",
                   "the parent process opened the store before fork(), and its connections cannot be shared: fork "
                   "first, then open the store in each process");
}

} // namespace kvilt::remote
