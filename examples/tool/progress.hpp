// A progress indicator for long-running commands.
#pragma once

#include "system.hpp"
#include <chrono>
#include <cstdint>
#include <cstdio>
#include <string>
#include <utility>

namespace tool {

// Shows a status line on standard error and clears it when done. Prints nothing unless standard error is a terminal.
class Progress {
public:
    Progress() = default;
    Progress(const Progress&) = delete;
    Progress& operator=(const Progress&) = delete;
    ~Progress() { end(); }

    // Clears the status line. Call this before printing a result.
    void end() {
        if (std::exchange(shown_, false)) std::fputs("\r\033[K", stderr);
    }

    void operator()(std::uint64_t done, std::uint64_t all) {
        if (!due()) return;
        constexpr std::uint64_t width = 40;
        const std::uint64_t percent = all == 0 ? 100 : done * 100 / all;
        std::string bar(static_cast<std::size_t>(percent * width / 100), '#');
        bar.resize(width, '.');
        std::fprintf(stderr, "\r%s %3u %%", bar.c_str(), static_cast<unsigned>(percent));
    }

    // Shows a running count, for work whose total size is unknown.
    void count(std::uint64_t rows) {
        if (due()) std::fprintf(stderr, "\r%llu rows", static_cast<unsigned long long>(rows));
    }

private:
    using Clock = std::chrono::steady_clock;

    // The first update is delayed, so that short commands show no progress at all.
    bool due() {
        if (!terminal_ || Clock::now() < next_) return false;
        next_ = Clock::now() + std::chrono::milliseconds(100);
        return shown_ = true;
    }

    bool terminal_ = is_terminal(stderr);
    bool shown_ = false;
    Clock::time_point next_ = Clock::now() + std::chrono::milliseconds(300);
};

} // namespace tool
