// Tells the client of a remote store that a scan needs its connection for no longer than a request would.
#pragma once

#include <kvilt/detail/core/process/process.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// While this object exists, its thread must not run user code, and must do nothing else in the store while it has a
// scan open that it began meanwhile. Such a scan need not wait for the snapshots of other threads to end.
//
// A transaction does not validate what it reads meanwhile. These are the passes of an upgrade over rows that nobody
// else may write, and that may expire without harm.
class BriefScan {
public:
    BriefScan() noexcept : was_running_(std::exchange(ThreadState::current().scans_briefly, true)) {}
    BriefScan(const BriefScan&) = delete;
    BriefScan& operator=(const BriefScan&) = delete;
    ~BriefScan() { ThreadState::current().scans_briefly = was_running_; }

    static bool is_running() noexcept { return ThreadState::current().scans_briefly; }

private:
    bool was_running_;
};

} // namespace kvilt::inline KVILT_ABI::detail
