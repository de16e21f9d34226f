// Tells the stack of the running fiber from those of other fibers.
#pragma once

#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#include <cstdint>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/os/win32.hpp>
#else
#include <unwind.h>
#endif

namespace kvilt::inline KVILT_ABI::detail::os {

// Whether `frame` is on the call stack of the caller, whose own frame is at the lower address `here`.
inline bool is_on_this_stack(std::uintptr_t frame, [[maybe_unused]] std::uintptr_t here) {
#ifdef KVILT_WINDOWS
    // Exceptions work only within these limits, so every fiber library updates them.
    std::uintptr_t low = 0;
    std::uintptr_t high = 0;
    win32::GetCurrentThreadStackLimits(&low, &high);
    return frame >= low && frame < high;
#else
    // The unwinder stops at the top of a fiber's stack, but also at a function without unwind tables. If it gets close
    // to `frame`, that frame is taken to be on this stack, because another stack would have had almost no room left
    // below it.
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
#endif
}

} // namespace kvilt::inline KVILT_ABI::detail::os
