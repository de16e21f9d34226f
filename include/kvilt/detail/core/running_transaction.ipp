// Decides whether a call comes from inside a transact() callback or from another fiber of the same thread.
// docs/decisions/0082-a-guest-in-the-process.md
#pragma once

#include <kvilt/detail/core/running_transaction.hpp>

#include <string>
#include <unwind.h>

namespace kvilt::detail {

// Whether `frame` is on the call stack of the caller, whose own frame is at the lower address `here`.
//
// The unwinder stops at the top of a fiber's stack, but also at a function without unwind tables. If it gets close to
// `frame`, that frame is taken to be on this stack, because another stack would have had almost no room left below it.
inline bool is_on_this_stack(std::uintptr_t frame, std::uintptr_t here) {
    constexpr std::uintptr_t free_stack_bytes_min = std::uintptr_t{16} * 1024;
    struct Walk {
        std::uintptr_t goal;
        std::uintptr_t reached;
        int frames = 0;
    } walk{frame - free_stack_bytes_min, here};
    const auto step = [](_Unwind_Context* context, void* argument) {
        Walk& state = *static_cast<Walk*>(argument);
        ++state.frames;
        state.reached = _Unwind_GetCFA(context);
        return state.reached < state.goal ? _URC_NO_REASON : _URC_END_OF_STACK;
    };
    if (walk.reached < walk.goal) _Unwind_Backtrace(step, &walk);
    return walk.reached >= walk.goal || walk.frames <= 1; // kvilt itself may have been compiled without tables
}

KVILT_DECL bool RunningTransaction::admits_caller(const void* store, Access access) {
    const auto here = reinterpret_cast<std::uintptr_t>(__builtin_frame_address(0));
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
    if (access == Access::read && (in_migration || RunningConversion::exists_for(nullptr))) return true;
    if (!in_migration && !is_on_this_stack(nearest, here)) return true;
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
        return bypasses("read", "read through the callback's transaction argument, as in t.in(map).get(key)");
    return bypasses("write", "write through the callback's transaction argument, as in t.in(map).put(key, value); a "
                             "migration gets one by taking a kvilt::Transaction<Store>& as its second parameter");
}

KVILT_DECL std::unexpected<Error> RunningTransaction::ignored_refusal() {
    return failure(Errc::invalid_argument, "transact",
                   "nothing was committed, because the function used the store or a collection directly and ignored "
                   "the error: go through its transaction argument, as in t.in(map).put(key, value)");
}

} // namespace kvilt::detail
