// Small numbers for threads: no two running threads have the same one.
#pragma once

#include <kvilt/detail/core/per_thread.hpp>

#include <algorithm>
#include <cstddef>
#include <mutex>
#include <vector>

namespace kvilt::detail {

// Numbers are dense, from 0 on. A thread returns its number at its very end, and a later thread gets it.
class ThreadNumber {
public:
    static std::size_t current() { return PerThread<ThreadNumber>::current().value_; }

    // For tables in blocks that are allocated on demand: the place of the calling thread. Computed once, because every
    // look-up asks for it several times. All numbers from `block * blocks_max` on have the block `blocks_max`.
    struct Place {
        std::size_t block = 0;
        std::size_t in_block = 0;
    };
    static constexpr std::size_t block = 64;
    static constexpr std::size_t blocks_max = 256;
    static const Place& place() { return PerThread<ThreadNumber>::current().place_; }

    ThreadNumber() {
        Free& list = free();
        const std::lock_guard lock(list.mutex);
        if (list.numbers.empty()) {
            list.numbers.reserve(list.next + 1); // so that the destructor's push_back cannot fail
            value_ = list.next++;
        } else {
            value_ = list.numbers.back();
            list.numbers.pop_back();
        }
        place_ = {std::min(value_ / block, blocks_max), value_ % block};
    }
    ThreadNumber(const ThreadNumber&) = delete;
    ThreadNumber& operator=(const ThreadNumber&) = delete;
    ~ThreadNumber() {
        Free& list = free();
        const std::lock_guard lock(list.mutex);
        list.numbers.push_back(value_);
    }

private:
    struct Free {
        std::mutex mutex;
        std::vector<std::size_t> numbers;
        std::size_t next = 0;
    };
    static Free& free() {
        static auto* const never_destroyed =
            new Free; // never destroyed: threads of static stores may end after static objects
        return *never_destroyed;
    }

    std::size_t value_ = 0;
    Place place_{};
};

} // namespace kvilt::detail
