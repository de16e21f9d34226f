// Hazard pointers protect records that a thread uses without an epoch pin, by keeping their segments from being freed.
// Maged Michael: Hazard Pointers: Safe Memory Reclamation for Lock-Free Objects. IEEE TPDS 15 (6), 2004.
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <memory>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Thread-safe under threads::Many.
template <ThreadsTag Threads>
class HazardPointers {
    using Slots = std::array<typename Threads::template Atomic<const LogRecord*>, 2>;

public:
    // Protects the two records most recently passed to protect(). A record must still be covered by an epoch pin when
    // it is passed in. Movable, but not thread-safe.
    class HazardPointer {
    public:
        explicit HazardPointer(HazardPointers& owner) : owner_(&owner), slots_(std::make_unique<Slots>()) {
            const detail::MutexLock lock(owner.mutex_);
            owner.all_.push_back(slots_.get());
        }
        HazardPointer(HazardPointer&& other) noexcept = default;
        HazardPointer& operator=(HazardPointer&& other) noexcept {
            std::swap(owner_, other.owner_);
            std::swap(slots_, other.slots_);
            std::swap(next_, other.next_);
            return *this;
        }
        ~HazardPointer() {
            if (slots_ == nullptr) return;
            const detail::MutexLock lock(owner_->mutex_);
            erase_where(owner_->all_, [&](const Slots* one) { return one == slots_.get(); });
        }

        void protect(const LogRecord* record) noexcept {
            (*slots_)[next_].store(record, std::memory_order_release);
            next_ ^= 1;
        }

    private:
        HazardPointers* owner_;
        std::unique_ptr<Slots> slots_;
        std::size_t next_ = 0;
    };

    // Returns true if `holds(record)` is true for any protected record.
    template <class Holds>
    bool any(Holds holds) const {
        const detail::MutexLock lock(mutex_);
        for (const Slots* slots : all_)
            for (const auto& slot : *slots)
                if (const LogRecord* record = slot.load(std::memory_order_acquire); record != nullptr && holds(record))
                    return true;
        return false;
    }

private:
    mutable detail::CheckedMutex<typename Threads::Mutex> mutex_;
    detail::LeanVector<const Slots*> all_ KVILT_GUARDED_BY(mutex_);
};

KVILT_PRECOMPILED(HazardPointers<threads::One>);
KVILT_PRECOMPILED(HazardPointers<threads::Many>);

} // namespace kvilt::inline KVILT_ABI::detail::engine
