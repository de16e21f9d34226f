// Definitions for memory_limit.hpp.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/env/posix/memory_limit.hpp>

#include <algorithm>
#include <cstdlib>

namespace kvilt::inline KVILT_ABI::detail {

// Lowers `limit` to the number at the start of `text`, in units of `unit` bytes. Ignores a word such as "max".
inline void lower_to_number(std::uint64_t& limit, const char* text, std::uint64_t unit = 1) noexcept {
    const std::uint64_t number = std::strtoull(text, nullptr, 10);
    if (number != 0 && number < limit / unit) limit = number * unit;
}

// A container often has its own group mounted as the root, so `group` may not exist there, and the walk finds the root.
inline void lower_to_group(std::uint64_t& limit, ReadSystemFile read, Bytes mount, Bytes group, Bytes file) {
    for (;; group = group.substr(0, group.rfind('/'))) {
        if (group == "/") continue;
        lower_to_number(limit, read(std::string(mount).append(group).append(file)).c_str());
        if (!group.starts_with('/')) return;
    }
}

KVILT_DECL std::uint64_t find_memory_limit(ReadSystemFile read) {
    std::uint64_t limit = ~std::uint64_t{0};
    constexpr Bytes total("MemTotal:");
    if (const std::string memory = read("/proc/meminfo"); memory.starts_with(total))
        lower_to_number(limit, memory.c_str() + total.size(), 1_KiB);

    const std::string groups = "\n" + read("/proc/self/cgroup"); // lines of the form "id:controllers:path"
    const auto path_after = [&](Bytes start) {
        const std::size_t at = groups.find(start);
        const Bytes rest = at == std::string::npos ? Bytes() : Bytes(groups).substr(at + start.size());
        return rest.substr(0, rest.find('\n'));
    };
    if (const Bytes group = path_after(":memory:"); !group.empty()) {
        lower_to_group(limit, read, "/sys/fs/cgroup/memory", group, "/memory.limit_in_bytes");
    } else if (const Bytes unified = path_after("\n0::"); !unified.empty()) {
        lower_to_group(limit, read, "/sys/fs/cgroup", unified, "/memory.max");
        lower_to_group(limit, read, "/sys/fs/cgroup", unified, "/memory.high");
    }
    return limit;
}

} // namespace kvilt::inline KVILT_ABI::detail
