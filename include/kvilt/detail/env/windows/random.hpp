// Random numbers from Windows.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/env/os/scheduling.hpp>
#include <kvilt/env/random.hpp>

namespace kvilt::inline KVILT_ABI::detail {

class WindowsRandom final : public Random {
public:
    std::uint64_t next() override {
        std::uint64_t value = 0;
        if (win32::SystemFunction036(&value, sizeof value) != 0) return value;
        // The numbers must still differ between stores, but they need not be secret.
        return mix(os::monotonic_ns(), mix(win32::GetCurrentProcessId(), reinterpret_cast<std::uintptr_t>(&value)));
    }
};

} // namespace kvilt::inline KVILT_ABI::detail
