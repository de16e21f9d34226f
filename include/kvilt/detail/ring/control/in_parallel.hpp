// Opens and closes the nodes of a ring in parallel, since each of them waits for its device.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/env/executor.hpp>

#include <algorithm>
#include <atomic>
#include <memory>
#include <optional>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Calls act(number) for each number in [0, count), and returns the results in that order. The calls must be
// independent. Executor threads help the calling thread and are joined before the function returns, so it is also
// usable under threads::One. If no threads are available, as in most tests, the calling thread makes all calls
// sequentially.
inline std::vector<Result<void>> in_parallel(Executor* executor, std::size_t count,
                                             detail::FunctionRef<Result<void>(std::size_t)> act) {
    constexpr std::size_t threads_max = 16; // more threads barely help on one device
    std::vector<std::optional<Result<void>>> done(count);
    std::atomic<std::size_t> next{0};
    const auto work = [&] {
        for (std::size_t number; (number = next.fetch_add(1)) < count;) done[number] = act(number);
    };
    {
        std::vector<std::unique_ptr<Worker>> helpers;
        KVILT_TRY_BLOCK {
            while (executor != nullptr && helpers.size() + 1 < std::min(count, threads_max)) {
                if (!detail::start_worker(helpers.emplace_back(), *executor, work)) break;
                helpers.back()->wake();
            }
        }
        KVILT_CATCH(...) { // out of memory: continue with fewer helpers
        }
        work();
    } // waits for the helpers
    std::vector<Result<void>> results;
    for (std::size_t number = 0; number < count; ++number) // a call that threw in a helper is repeated, and throws here
        results.push_back(done[number] ? std::move(*done[number]) : act(number));
    return results;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
