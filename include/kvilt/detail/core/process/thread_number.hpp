// Assigns each running thread a small number, so that threads can use separate cache lines.
#pragma once

#include <kvilt/detail/core/process/per_thread.hpp>
#include <kvilt/detail/core/process/process.hpp>

#include <bit>
#include <cstddef>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::detail {

// A thread takes the lowest free number, and releases it when it exits. It may have a different number in each shared
// library, and threads beyond the first 16,384 share numbers, so nothing but speed may depend on them.
class ThreadNumber {
public:
    static constexpr std::size_t block = 64;
    static constexpr std::size_t blocks_max = std::extent_v<decltype(Process::thread_numbers)>;

    // The number as a position in a two-level table, together with the thread's unique ThreadState::id.
    struct Place {
        std::size_t block = 0;
        std::size_t in_block = 0;
        std::size_t line_offset = 0; // 64 * in_block: the byte offset in a block of cache lines
        std::uint64_t thread = 0;
    };
    static const Place& place() { return PerThread<ThreadNumber>::current().place_; }
    static const Place* place_if_assigned() noexcept {
        const ThreadNumber* const number = PerThread<ThreadNumber>::if_created();
        return number != nullptr ? &number->place_ : nullptr;
    }

    ThreadNumber() noexcept : place_{.thread = ThreadState::current().id} {
        for (std::size_t n = 0; n < blocks_max; ++n) {
            std::atomic<std::uint64_t>& word = Process::current().thread_numbers[n];
            for (std::uint64_t used = word.load(); ~used != 0;) {
                if (!word.compare_exchange_weak(used, used | (used + 1))) continue;
                place_.block = n;
                place_.in_block = static_cast<std::size_t>(std::countr_one(used));
                place_.line_offset = 64 * place_.in_block;
                taken_from_ = &word;
                return;
            }
        }
    }
    ThreadNumber(const ThreadNumber&) = delete;
    ThreadNumber& operator=(const ThreadNumber&) = delete;
    ~ThreadNumber() {
        if (taken_from_ != nullptr) taken_from_->fetch_sub(std::uint64_t{1} << place_.in_block);
    }

private:
    Place place_;
    std::atomic<std::uint64_t>* taken_from_ = nullptr;
};

} // namespace kvilt::inline KVILT_ABI::detail
