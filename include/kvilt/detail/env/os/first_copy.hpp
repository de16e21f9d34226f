// Lets an executable and its shared libraries, the "modules", agree on one of their copies of an object, without the
// help of exported symbols.
// docs/decisions/0082-assume-nothing-about-the-process-that-hosts-a-store.md
#pragma once

#include <kvilt/detail/env/os/compiler.hpp>
#include <kvilt/detail/env/os/target.hpp>
#include <kvilt/version.hpp>

#include <cstring>

#ifdef KVILT_WINDOWS
#include <kvilt/detail/env/os/win32.hpp>

#include <atomic>
#endif

namespace kvilt::inline KVILT_ABI::detail::os {

// find_first_copy(constant, in_thread) returns the same object in every module that passes the same `signature`, which
// is the first field of a T. The arguments are the module's own copies: a constant, and a thread_local variable that is
// initialized with it. No module that has a copy may ever be unloaded.

#ifdef KVILT_WINDOWS

// The first caller leaves its address in a named section. The name includes the address of the heap, which another
// process cannot guess in time to create the section first.
template <class T>
const T& find_first_copy(const T& constant, const T&) noexcept {
    std::uint64_t parts[2 + sizeof constant.signature / 8] = {
        win32::GetCurrentProcessId(), reinterpret_cast<std::uintptr_t>(win32::GetProcessHeap())};
    std::memcpy(parts + 2, constant.signature, sizeof constant.signature);
    wchar_t name[6 + 2 * sizeof parts + 1] = L"kvilt-";
    for (std::size_t digit = 0; digit < 2 * sizeof parts; ++digit)
        name[6 + digit] = L"0123456789abcdef"[parts[digit / 16] >> digit % 16 * 4 & 15];
    const win32::Handle section = // stays open
        win32::CreateFileMappingW(win32::invalid_handle_value(), nullptr, win32::page_readwrite, 0, 8, name);
    void* const view = section == nullptr ? nullptr : win32::MapViewOfFile(section, win32::file_map_write, 0, 0, 0);
    if (view == nullptr) return constant;
    const T* first = nullptr;
    if (static_cast<std::atomic<const T*>*>(view)->compare_exchange_strong(first, &constant)) first = &constant;
    win32::UnmapViewOfFile(view);
    return *first;
}

#else

// Searches the initial image of a module's thread-local storage.
template <class T>
const T* find_in_image(const char* image, std::size_t bytes, const T& wanted) noexcept {
    if (reinterpret_cast<std::uintptr_t>(image) % alignof(T) != 0) return nullptr;
    for (std::size_t at = 0; at + sizeof(T) <= bytes; at += alignof(T))
        if (std::memcmp(image + at, wanted.signature, sizeof wanted.signature) == 0)
            return reinterpret_cast<const T*>(image + at);
    return nullptr;
}

// Both searches go in load order. They end at the caller's module at the latest, so they never read one that is still
// being loaded. If thread-local storage is emulated, they find nothing.

#ifdef KVILT_MACOS

// <mach-o/dyld.h> would add hundreds of macros to the user's program.
[[KVILT_VISIBLE]] std::uint32_t count_modules() KVILT_C_SYMBOL("_dyld_image_count");
[[KVILT_VISIBLE]] const void* module_header(std::uint32_t index) KVILT_C_SYMBOL("_dyld_get_image_header");
[[KVILT_VISIBLE]] const char* section_data(const void* header, const char* segment, const char* section,
                                           unsigned long* bytes) KVILT_C_SYMBOL("getsectiondata");

template <class T>
const T& find_first_copy(const T& constant, const T& in_thread) noexcept {
    for (std::uint32_t n = 0; n < count_modules(); ++n) {
        const void* const header = module_header(n);
        unsigned long bytes = 0;
        const char* const image = header == nullptr ? nullptr : section_data(header, "__DATA", "__thread_data", &bytes);
        if (const T* const found = image == nullptr ? nullptr : os::find_in_image(image, bytes, in_thread))
            return *found;
    }
    return constant;
}

#else

// Elf64_Phdr, the start of dl_phdr_info, and dl_iterate_phdr(). <link.h> would add thousands of macros to the user's
// program, and some of them clash with libev and LLVM.
struct ModuleSegment {
    std::uint32_t type, flags;
    std::uint64_t offset, address, physical_address, file_bytes, memory_bytes, alignment;
};
struct LoadedModule {
    std::uintptr_t base;
    const char* name;
    const ModuleSegment* segments;
    std::uint16_t segment_count;
};
[[KVILT_VISIBLE]] int for_each_module(int (*visit)(LoadedModule*, std::size_t, void*), void* context)
    KVILT_C_SYMBOL("dl_iterate_phdr");

template <class T>
const T& find_first_copy(const T& constant, const T& in_thread) noexcept {
    const auto visit = [](LoadedModule* loaded, std::size_t, void* context) {
        constexpr std::uint32_t thread_local_storage = 7; // PT_TLS
        const T*& wanted = *static_cast<const T**>(context);
        for (std::size_t n = 0; n < loaded->segment_count; ++n) {
            const ModuleSegment& segment = loaded->segments[n];
            if (segment.type != thread_local_storage) continue;
            const auto* const image = reinterpret_cast<const char*>(loaded->base + segment.address); // NOLINT
            if (const T* const found = os::find_in_image(image, segment.file_bytes, *wanted)) {
                wanted = found;
                return 1;
            }
        }
        return 0;
    };
    const T* found = &in_thread;
    return for_each_module(visit, static_cast<void*>(&found)) != 0 ? *found : constant;
}

#endif
#endif

} // namespace kvilt::inline KVILT_ABI::detail::os
