// Decides whether a call comes from inside a transact() callback or from another fiber of the same thread.
// docs/decisions/0082-assume-nothing-about-the-process-that-hosts-a-store.md
#pragma once

#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/env/os/call_stack.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL bool RunningTransaction::admits_caller(const void* store, Access access) {
    const auto here = reinterpret_cast<std::uintptr_t>(KVILT_FRAME_ADDRESS());
    Entry* bypassed = nullptr; // the only transaction that can be on this stack is the nearest one above `here`
    std::uintptr_t nearest = ~std::uintptr_t{0};
    const bool in_migration = any_of(ScopeKind::transaction, store, [&](Entry& entry) {
        const std::uintptr_t frame = entry.frame.load(std::memory_order_relaxed);
        if (access == Access::write) entry.interleaved.store(true, std::memory_order_relaxed);
        if (frame != 0 && (frame < here || frame > nearest)) return false;
        bypassed = &entry;
        nearest = frame;
        return frame == 0;
    });
    if (bypassed == nullptr) return true;
    if (!in_migration && !os::is_on_this_stack(nearest, here)) return true;
    bypassed->refused.store(true, std::memory_order_relaxed);
    return false;
}

KVILT_DECL std::unexpected<Error> RunningTransaction::bypasses(const char* operation, const char* advice) {
    return failure(Errc::invalid_argument, operation,
                   std::string("this call was made inside transact(), but would not be part of the transaction: ") +
                       advice);
}

KVILT_DECL std::unexpected<Error> RunningTransaction::bypasses(Access access) {
    if (access == Access::read)
        return bypasses("read", "read through the callback's transaction argument, as in t.in(map).get(key); a "
                                "migration gets one by taking a kvilt::Transaction<Store>& as its second parameter");
    return bypasses("write", "write through the callback's transaction argument, as in t.in(map).put(key, value); a "
                             "migration gets one by taking a kvilt::Transaction<Store>& as its second parameter");
}

KVILT_DECL std::unexpected<Error> RunningTransaction::ignored_refusal() {
    return failure(Errc::invalid_argument, "transact",
                   "nothing was committed, because the function used the store or a collection directly and ignored "
                   "the error: go through its transaction argument, as in t.in(map).put(key, value)");
}

} // namespace kvilt::inline KVILT_ABI::detail
