// Heap copies of old versions that only snapshots can see. Used by log-only stores.
#pragma once

#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/platform.hpp>

#include <cstring>
#include <new>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Snapshots do not survive a restart, so these copies are never written to disk. They never move, and the cleaner does
// not have to relocate them. The caller holds the writer lock.
template <ThreadsTag Threads>
class VersionCopies {
public:
    explicit VersionCopies(Epochs<Threads>& epochs) noexcept : epochs_(epochs) {}
    VersionCopies(const VersionCopies&) = delete;
    VersionCopies& operator=(const VersionCopies&) = delete;
    ~VersionCopies() {
        while (first_ != nullptr) ::operator delete(std::exchange(first_, first_->next));
    }

    // Throws std::bad_alloc.
    LogRecord* add(const LogRecord& record) {
        const std::size_t record_bytes = record.bytes();
        void* const place = ::operator new(sizeof(Copy) + record_bytes);
        first_ = ::new (place) Copy{.next = first_, .previous = nullptr};
        if (first_->next != nullptr) first_->next->previous = first_;
        std::memcpy(static_cast<void*>(first_ + 1), static_cast<const void*>(&record), record_bytes);
        bytes_ += sizeof(Copy) + record_bytes;
        return reinterpret_cast<LogRecord*>(first_ + 1);
    }

    // Frees a copy once current readers have finished. New readers must already be unable to reach it.
    void drop(LogRecord& record) noexcept {
        bytes_ -= sizeof(Copy) + record.bytes();
        Copy* const copy = reinterpret_cast<Copy*>(&record) - 1;
        (copy->previous != nullptr ? copy->previous->next : first_) = copy->next;
        if (copy->next != nullptr) copy->next->previous = copy->previous;
        if constexpr (!Threads::many) {
            if (epochs_.idle()) return ::operator delete(copy);
        }
        KVILT_TRY_BLOCK {
            epochs_.retire(0, nullptr, copy, [](void*, void* object) { ::operator delete(object); });
        }
        KVILT_CATCH(const std::bad_alloc&) { // leak it, because a reader may still be using it
        }
    }

    std::size_t bytes() const noexcept { return bytes_; }

private:
    struct Copy { // the record follows this header in memory
        Copy* next;
        Copy* previous;
    };

    Epochs<Threads>& epochs_;
    Copy* first_ = nullptr;
    std::size_t bytes_ = 0;
};

KVILT_PRECOMPILED(VersionCopies<threads::One>);
KVILT_PRECOMPILED(VersionCopies<threads::Many>);

} // namespace kvilt::inline KVILT_ABI::detail::engine
