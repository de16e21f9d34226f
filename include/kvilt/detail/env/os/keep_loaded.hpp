// Keeps a shared library in memory until the process ends.
#pragma once

#include <kvilt/detail/env/os/compiler.hpp>
#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/os/win32.hpp>
#elif defined(KVILT_MAY_BE_SHARED_LIBRARY)
#include <dlfcn.h>
#endif

namespace kvilt::inline KVILT_ABI::detail::os {

#ifdef KVILT_MAY_BE_SHARED_LIBRARY

// Makes dlclose() or FreeLibrary() leave the library that contains `address` in memory. Harmless in an executable.
[[KVILT_HIDDEN]] inline bool keep_loaded(const void* address) noexcept {
#ifdef KVILT_WINDOWS
    constexpr win32::Dword flags = win32::get_module_handle_ex_flag_pin | win32::get_module_handle_ex_flag_from_address;
    win32::Module module = nullptr;
    return win32::GetModuleHandleExW(flags, static_cast<win32::Text>(address), &module) != 0;
#else
    Dl_info library{};
    if (::dladdr(address, &library) == 0) return false;
    if (::dlopen(library.dli_fname, RTLD_LAZY | RTLD_NOLOAD | RTLD_NODELETE) != nullptr) return true;
    static_cast<void>(::dlerror()); // the program must not find our error
    return false;
#endif
}

#endif

} // namespace kvilt::inline KVILT_ABI::detail::os
