// Finds the module whose Process and ThreadState everyone uses.
#pragma once

#include <kvilt/detail/core/process/process.hpp>

#include <cstring>
#include <type_traits>

namespace kvilt::detail {

static_assert(std::is_trivially_destructible_v<Process> && std::is_trivially_destructible_v<ThreadState>);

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
[[gnu::visibility("default")]] int for_each_module(int (*visit)(LoadedModule*, std::size_t, void*),
                                                   void* context) asm("dl_iterate_phdr");

KVILT_DECL const Beacon& find_first_beacon(const Beacon& own) noexcept {
    // The search ends at this module at the latest, so it never reads one that is still being loaded.
    const auto visit = [](LoadedModule* loaded, std::size_t, void* context) {
        constexpr std::uint32_t thread_local_storage = 7; // PT_TLS
        const Beacon*& found = *static_cast<const Beacon**>(context);
        for (std::size_t n = 0; n < loaded->segment_count; ++n) {
            const ModuleSegment& segment = loaded->segments[n];
            if (segment.type != thread_local_storage || segment.alignment < alignof(Beacon)) continue;
            const auto* const image = reinterpret_cast<const char*>(loaded->base + segment.address); // NOLINT
            for (std::size_t at = 0; at + sizeof(Beacon) <= segment.file_bytes; at += alignof(Beacon)) {
                if (std::memcmp(image + at, found->signature, sizeof found->signature) != 0) continue;
                found = reinterpret_cast<const Beacon*>(image + at);
                return 1;
            }
        }
        return 0;
    };
    const Beacon* found = &own;
    if (for_each_module(visit, static_cast<void*>(&found)) != 0) return *found;
    return ThisModule::initial_beacon; // emulated thread-local storage has no image
}

KVILT_DECL ThreadState& ThreadState::find(ThreadState*& found) noexcept {
    found = &ThisModule::first_beacon().thread();
    if (found->id == 0) {
        Process& process = Process::current();
        found->id = process.last_thread_id.fetch_add(1, std::memory_order_relaxed) + 1;
        found->scopes = &process.scopes[found->id % std::extent_v<decltype(process.scopes)>];
    }
    return *found;
}

} // namespace kvilt::detail
