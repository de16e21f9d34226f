// Assigns each running thread a small, unique number.
#pragma once

#include <kvilt/detail/core/per_thread.hpp>

#include <algorithm>
#include <cstddef>
#include <mutex>
#include <vector>

namespace kvilt::detail {

// Numbers are dense and start at 0. A thread releases its number when it exits, and a later thread reuses it.
class ThreadNumber {
public:
    static std::size_t current() { return PerThread<ThreadNumber>::current().value_; }

    // The calling thread's position in a two-level table whose blocks are allocated on demand. The position is
    // precomputed because every lookup needs it several times. Any thread number that is too large for the table
    // (`block * blocks_max` or above) gets the block index `blocks_max`.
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
            new Free; // leaked, because threads of static stores may outlive static objects
        return *never_destroyed;
    }

    std::size_t value_ = 0;
    Place place_{};
};

} // namespace kvilt::detail
