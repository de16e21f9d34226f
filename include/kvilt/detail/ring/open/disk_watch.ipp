// Definitions for disk_watch.hpp.
#pragma once

#include <kvilt/detail/ring/open/disk_watch.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

KVILT_DECL DiskWatch::DiskWatch(std::shared_ptr<NodeDisks> disks, Executor& executor, std::size_t others_needed,
                                Duration timeout)
    : disks_(std::move(disks)), others_needed_(others_needed), timeout_us_(to_us(timeout)) {
    if (detail::start_worker(worker_, executor, [this] { tick(); })) worker_->tick_every(tick_interval);
}

KVILT_DECL void DiskWatch::discount(const std::string& directory) {
    const std::lock_guard lock(mutex_);
    accounts_[directory].is_usable = false;
}

KVILT_DECL void DiskWatch::tick() {
    const std::lock_guard lock(mutex_);
    for (const std::string& directory : disks_->directories()) accounts_.try_emplace(directory);
    const auto disks = disks_->all();
    for (const auto& disk : disks) {
        const std::uint64_t stalled_us = disk->is_quarantined() ? 0 : disk->measure().stalled_us;
        if (stalled_us < slow_call_us) continue;
        Account& account = accounts_[disk->directory()];
        if (++account.slow_ticks > slow_ticks_max / 4) // idle disks may be just as slow, as on a shared device
            for (const auto& other : disks)
                if (other->directory() != disk->directory()) other->probe(probe_interval_us);
        if (account.slow_ticks >= slow_ticks_max && (stalled_us >= timeout_us_ || is_dispensable(account)))
            disk->quarantine();
    }
}

KVILT_DECL bool DiskWatch::is_dispensable(const Account& slow) const {
    std::size_t faster = 0;
    for (const auto& [directory, other] : accounts_)
        faster += other.is_usable && other.slow_ticks < slow.slow_ticks / 4;
    return faster >= others_needed_.load();
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
