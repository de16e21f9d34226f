// The time that decides whether a value on PostgreSQL has expired.
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <algorithm>
#include <atomic>
#include <cstdint>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// Follows the server's clock, unless the program has given its own. The server reads its clock between a request and
// the reply, which bounds the offset from the local clock (Cristian's algorithm). The offset moves only as far as those
// bounds require, so a slow reply does not disturb it. Thread-safe.
class StoreClock {
public:
    explicit StoreClock(const Clock* own) noexcept
        : local_(own != nullptr ? *own : conflict::Expiring::system_clock()), follows_server_(own == nullptr) {}

    bool follows_server() const noexcept { return follows_server_; }
    Deadline local_time() const { return to_us(local_.wall_time()); }
    Deadline now() const { return local_time() + static_cast<Deadline>(offset_us_.load()); }

    // `sent` is the local time before the request, and `timestamp` a timestamptz from its reply.
    void adjust(Deadline sent, std::uint64_t timestamp) {
        if (!follows_server_) return;
        constexpr Deadline year_2000 = 946'684'800'000'000;
        const auto least = static_cast<std::int64_t>(year_2000 + timestamp - local_time());
        const auto most = static_cast<std::int64_t>(year_2000 + timestamp - sent);
        if (const std::int64_t old = offset_us_.load(); old < least || old > most)
            offset_us_.store(std::max(least, std::min(old, most)));
    }

private:
    const Clock& local_;
    const bool follows_server_;
    std::atomic<std::int64_t> offset_us_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
