// Translates TTL options for Redis.
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/detail/remote/redis/request.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

// The PX or PXAT option of a SET command. Redis counts in milliseconds, so times are rounded up.
class Expiry {
public:
    Expiry() = default;
    explicit Expiry(const ExpiringWriteOptions& options) : given_(options.has_deadline()) {
        const Deadline now = system_time();
        const Deadline deadline = options.deadline(now);
        if (deadline == no_deadline) return;
        // Prefer a relative TTL, which the server measures on its own clock, so that clock skew does not matter.
        const bool relative = options.expires_in && deadline == deadline_after(*options.expires_in, now);
        name_ = relative ? "PX" : "PXAT";
        count_ = static_cast<std::int64_t>(((relative ? deadline - now : deadline) + 999) / 1000);
        passed_ = deadline <= now;
        count_text_ = std::to_string(count_);
    }

    bool given() const noexcept { return given_; } // also true for `forever`
    bool passed() const noexcept { return passed_; }
    std::size_t arguments() const noexcept { return name_.empty() ? 0 : 2; }
    Bytes name() const noexcept { return name_; }
    Bytes count() const noexcept { return count_text_; }
    void add_to(CommandWriter& writer) const {
        if (!name_.empty()) writer.add(name_).add(count_text_);
    }

private:
    bool given_ = false;
    bool passed_ = false;
    Bytes name_{};
    std::int64_t count_ = 0;
    std::string count_text_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
