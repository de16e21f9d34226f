// What every store promises, written once against the calls that all stores have. Each store runs the tests of what it
// offers.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/write_options.hpp>

#include <doctest/doctest.h>

#include <cstdio>
#include <exception>
#include <future>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace behaviour {

using kvilt::Capability;

// Whether a store of type S can do something, as types for Suite::test().
template <class S>
struct Offers {
    template <bool holds>
    using Is = std::bool_constant<holds>;
    static constexpr bool replicated = S::template has<Capability::replicated>;

    static constexpr bool applies_batches() {
        if constexpr (requires { typename S::Engine::Backend; })
            return requires(typename S::Engine::Backend& backend, const kvilt::Batch& batch) {
                backend.apply(batch, kvilt::WriteOptions{});
            };
        else
            return !replicated;
    }

    static constexpr Is<S::template has<Capability::ordered_keys> && S::template has<Capability::ordered_placement>>
        scans{};
    static constexpr Is<S::template has<Capability::snapshots> && !replicated> snapshots{};
    static constexpr Is<applies_batches()> batches{};
    static constexpr Is<!replicated> compares{};
    static constexpr Is<S::template has<Capability::expires>> expiry{};
    static constexpr Is<expiry && !replicated> expiry_and_compares{};
    static constexpr Is<scans && !replicated> ordered_collections{};
    static constexpr Is<scans && snapshots> snapshots_and_scans{};
    static constexpr Is<batches && snapshots> batches_and_snapshots{};
};

// Runs tests, each on a store of its own that `open` returns. In the end it prints how many ran.
template <class Open>
class Suite {
public:
    using Store = std::invoke_result_t<Open>;
    static constexpr Offers<Store> offers{};

    Suite(std::string name, Open open) : name_(std::move(name)), open_(std::move(open)) {}
    Suite(const Suite&) = delete;
    Suite& operator=(const Suite&) = delete;
    ~Suite() {
        std::printf("%s: %zu tests of behaviour", name_.c_str(), ran_);
        for (std::size_t n = 0; n < left_out_.size(); ++n)
            std::printf("%s%s", n == 0 ? "; not offered: " : ", ", left_out_[n]);
        std::printf("\n");
    }

    template <class Test>
    void test(const char* what, Test&& run) {
        test(std::true_type{}, what, std::forward<Test>(run));
    }
    // A store that does not offer what the test needs does not compile it.
    template <bool offered, class Test>
    void test(std::bool_constant<offered>, const char* what, Test&& run) {
        if constexpr (offered) {
            INFO(name_ << ": " << std::string(what));
            try {
                Store store = open_();
                run(store);
            } catch (const std::exception& error) {
                FAIL_CHECK(error.what());
            }
            ran_ += 1;
        } else {
            left_out_.push_back(what);
        }
    }

private:
    std::string name_;
    Open open_;
    std::size_t ran_ = 0;
    std::vector<const char*> left_out_{};
};

// Calls run(n) for each n below `count`, all at the same time. Throws what one of them throws.
template <class Run>
void at_once(std::size_t count, Run run) {
    std::vector<std::future<void>> threads;
    for (std::size_t n = 0; n < count; ++n) threads.push_back(std::async(std::launch::async, [=] { run(n); }));
    for (auto& thread : threads) thread.get();
}

inline std::vector<std::string> keys_of(auto&& pairs) {
    std::vector<std::string> keys;
    for (const auto& [key, value] : pairs) keys.emplace_back(key);
    return keys;
}

template <class T>
bool fails(const kvilt::Result<T>& result, kvilt::Errc why) {
    return !result && result.error() == why;
}

using Texts = std::vector<std::string>;

} // namespace behaviour
