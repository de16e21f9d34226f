// Implements a lifetime's list of leases, and the error for a handle that has outlived its store.
#pragma once

#include <kvilt/detail/env/lifetime.hpp>

#include <cstdlib>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL std::shared_ptr<Lifetime> Lifetime::make(bool ends_at_fork, const void* watched) {
    auto lifetime = std::make_shared<Lifetime>();
    if (watched != nullptr) lifetime->access_.open(watched);
    if (ends_at_fork) lifetime->open_.close_at_fork();
    return lifetime;
}

KVILT_DECL void Lifetime::add(const std::shared_ptr<Lifetime>& lifetime, Link& link) noexcept {
    link.lifetime = lifetime;
    link.open = lifetime->open_;
    const std::lock_guard lock(lifetime->list_lock_);
    link.older = std::exchange(lifetime->newest_, &link);
    if (link.older != nullptr) link.older->newer = &link;
}

KVILT_DECL void Lifetime::release(Link& link) noexcept {
    const std::shared_ptr<Lifetime> lifetime = std::move(link.lifetime);
    if (lifetime == nullptr) return;
    link.open.close();
    {
        const std::lock_guard lock(lifetime->list_lock_);
        (link.newer != nullptr ? link.newer->older : lifetime->newest_) = link.older;
        if (link.older != nullptr) link.older->newer = link.newer;
    }
    link.release(link); // outside the lock, because the contents may own other leases
}

KVILT_DECL void Lifetime::end() noexcept {
    abandon();
    while (newest_ != nullptr) release(*newest_);
}

KVILT_DECL void Lifetime::interrupt() noexcept {
    access_.close();
    const std::lock_guard lock(list_lock_);
    for (Link* link = newest_; link != nullptr; link = link->older) link->open.close();
}

KVILT_DECL std::unexpected<Error> handle_is_closed() {
    return failure(Errc::closed, "use store",
                   "this handle was moved from, or its store was closed, or its transaction has ended, or it was "
                   "inherited through fork(); get a new one from an open store");
}

KVILT_DECL std::unexpected<Error> opened_by_other_build() {
    return failure(Errc::incompatible, "use store",
                   "the store was opened by a program or library with another release of kvilt, another standard "
                   "library, or other _GLIBCXX_DEBUG or _GLIBCXX_USE_CXX11_ABI settings; build both the same way");
}

KVILT_DECL std::unexpected<Error> closed_too_late() {
    return failure(Errc::closed, "close store",
                   "the process is exiting and has ended the store's threads, so the store was left as in a crash: "
                   "close it before main() returns");
}

KVILT_DECL void throw_handle_is_closed() {
    Result<void>(handle_is_closed()).value();
    std::abort();
}

} // namespace kvilt::inline KVILT_ABI::detail
