// Rejects calls on a remote store that a child process inherited through fork().
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

namespace kvilt::inline KVILT_ABI::remote::detail {

// Fails with Errc::closed if this process is a forked child of the one that opened the store.
inline Result<void> check_connected_here(const detail::CreatorProcess& creator) {
    if (creator.is_current()) [[likely]]
        return {};
    // The message does not suggest reopening the store in the child, because that fails with etcd (see
    // etcd::detail::RpcLibrary).
    return failure(Errc::closed, "use store",
                   "the parent process opened the store before fork(), and its connections cannot be shared: fork "
                   "first, then open the store in each process");
}

} // namespace kvilt::inline KVILT_ABI::remote::detail
