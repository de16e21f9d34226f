// Random numbers from the operating system.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/env/random.hpp>

#include <ctime>
#include <sys/random.h>
#include <unistd.h>

namespace kvilt::inline KVILT_ABI::detail {

class PosixRandom final : public Random {
public:
    std::uint64_t next() override {
        std::uint64_t value = 0;
        if (::getentropy(&value, sizeof value) == 0) return value;
        // getentropy() is missing or blocked by a sandbox. The numbers must still differ between stores, but they need
        // not be secret.
        timespec now{};
        ::clock_gettime(CLOCK_MONOTONIC, &now);
        return mix(mix(static_cast<std::uint64_t>(now.tv_sec), static_cast<std::uint64_t>(now.tv_nsec)),
                   mix(static_cast<std::uint64_t>(::getpid()), reinterpret_cast<std::uint64_t>(&now)));
    }
};

} // namespace kvilt::inline KVILT_ABI::detail
