// Runs the conformance tests on one front end, and compares its supported operations with its row in
// docs/design/backend.md.
#pragma once

#include <kvilt/core/result.hpp>

#include <doctest/doctest.h>

#include "front_ends.hpp"
#include "operations.hpp"
#include <algorithm>
#include <chrono>
#include <exception>
#include <fstream>
#include <future>
#include <iterator>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace conformance {

// What a test needs beyond operations and capabilities.
enum class Needs { a_store, threads };

// The first argument of a test: the operation that it covers, and the other Operations, Capabilities and Needs that it
// depends on. Where one of these is missing, the test is not compiled.
template <Operation covered, auto... others>
struct Covers {};
template <Operation covered, auto... others>
inline constexpr Covers<covered, others...> covers{};

// The row of one front end, as the tests that have run fill it in.
class Row {
public:
    Row(std::string name, std::vector<Hole> holes) : name_(std::move(name)), holes_(std::move(holes)) {}

    const std::string& name() const { return name_; }
    void count(Operation operation) { ++tests_[static_cast<std::size_t>(operation)]; }

    // Returns what is wrong: an operation without a test and without a reason, a reason for an operation that works, or
    // a line that `page` lacks.
    std::string compare_with(const std::string& page) const {
        std::string header = "| |";
        std::string row = "| " + name_ + " |";
        std::vector<std::string> lines;
        for (std::size_t n = 0; n < columns.size(); ++n) {
            const std::string title(columns[n].title);
            const auto hole = std::ranges::find(holes_, static_cast<Operation>(n), &Hole::operation);
            if (hole == holes_.end() && tests_[n] == 0) return name_ + " lacks " + title + " without a reason";
            if (hole != holes_.end() && tests_[n] != 0) return name_ + " has " + title + ": remove the reason";
            header += " " + title + " |";
            row += hole == holes_.end() ? " yes |" : std::string(" (") + hole->reason.mark + ") |";
            if (hole != holes_.end())
                lines.push_back(std::string("- (") + hole->reason.mark + ") " + std::string(hole->reason.text));
        }
        lines.insert(lines.begin(), {header, row});
        for (const std::string& line : lines)
            if (!page.contains("\n" + line + "\n")) return "docs/design/backend.md lacks this line:\n" + line;
        return "";
    }

private:
    std::string name_;
    std::vector<Hole> holes_;
    std::array<std::size_t, columns.size()> tests_{};
};

inline std::string backend_page() {
    std::ifstream file(KVILT_SOURCE_DIR "/docs/design/backend.md");
    return {std::istreambuf_iterator<char>(file), {}};
}

// One front end under test. F is its fixture: see front_ends.hpp.
template <class F>
class Suite {
public:
    // `open` returns a new, empty store each time.
    Suite(std::string name, Open<typename F::Store> open, std::vector<Hole> holes = {})
        : row_(std::move(name), std::move(holes)), open_(std::move(open)) {}

    // Lets some time pass on the store's clock.
    std::function<void()> wait = [] { std::this_thread::sleep_for(std::chrono::milliseconds(1)); };
    // Returns the number of syncs so far. Empty if they cannot be observed.
    std::function<std::uint64_t()> syncs{};
    // The longest key that the store accepts.
    std::size_t key_bytes_max = kvilt::key_bytes_max;

    static constexpr bool has(kvilt::Capabilities all) { return F::provides.has(all); }
    static constexpr bool has(Needs need) { return need == Needs::threads ? F::thread_safe : F::is_store; }
    static constexpr bool has(Operation operation) {
        const Column& column = columns[static_cast<std::size_t>(operation)];
        return F::provides.has(column.needs) && (F::writes || !column.writes) &&
               (F::holds_collections || operation != Operation::collections);
    }

    // Calls run(writer, fixture). The test reads through fixture.reader(), so it also runs on read-only front ends.
    template <Operation covered, auto... others, class Test>
    void test_read(Covers<covered, others...>, const char* what, Test run) {
        if constexpr (has(covered) && (has(others) && ...))
            guarded(covered, what, [&](F& fixture) { run(fixture.writer(), fixture); });
    }

    // Calls run(front end), for a test that writes and reads through the same object.
    template <Operation covered, auto... others, class Test>
    void test(Covers<covered, others...>, const char* what, Test run) {
        if constexpr (F::writes && has(covered) && (has(others) && ...))
            guarded(covered, what, [&](F& fixture) { run(fixture.writer()); });
    }

    const Row& row() const { return row_; }

private:
    template <class Run>
    void guarded(Operation covered, const char* what, Run run) {
        call(covered, what, [](void* erased, F& fixture) { (*static_cast<Run*>(erased))(fixture); }, &run);
    }

    // Not a template, because there are some hundred tests to compile.
    void call(Operation covered, const char* what, void (*run)(void*, F&), void* test) {
        INFO(row_.name() << ": " << std::string(what));
        try {
            F fixture(open_);
            run(test, fixture);
        } catch (const std::exception& error) {
            FAIL_CHECK(std::string(error.what()));
        }
        row_.count(covered);
    }

    Row row_;
    Open<typename F::Store> open_;
};

// ---- helpers of the tests

template <class FrontEnd, auto... wanted>
inline constexpr bool provides =
    kvilt::ext::Provides<kvilt::detail::BackendIn<std::remove_cvref_t<FrontEnd>>, wanted...>;

// Whether a write to an existing key fails without a context, as with conflict::Version.
template <class FrontEnd>
inline constexpr bool checks_versions = provides<FrontEnd, Capability::replicated, Capability::leader> &&
                                        !provides<FrontEnd, Capability::conditional_writes>;

// Replaces the value of a key that may have one. With vector clocks, a put without a context would add a sibling.
template <class FrontEnd, class Value>
void overwrite(FrontEnd& store, kvilt::Bytes key, const Value& value) {
    if constexpr (provides<FrontEnd, Capability::siblings> || checks_versions<FrontEnd>)
        store.put(key, value, {.context = store.fetch(key).value().context}).value();
    else
        store.put(key, value).value();
}
template <class FrontEnd, class Value>
void overwrite(FrontEnd& store, kvilt::Bytes key, const Value& value, std::chrono::milliseconds ttl) {
    if constexpr (provides<FrontEnd, Capability::siblings> || checks_versions<FrontEnd>)
        store.put(key, value, {.expires_in = ttl, .context = store.fetch(key).value().context}).value();
    else
        store.put(key, value, {.expires_in = ttl}).value();
}

// Erases a key that may have a value, from a store or from one of its collections.
template <class Store, class Target, class... Key>
void erase_from(const Store&, Target& target, const Key&... key) {
    if constexpr (checks_versions<Store>)
        target.erase(key..., {.context = target.fetch(key...).value().context}).value();
    else
        target.erase(key...).value();
}
template <class FrontEnd>
void erase_key(FrontEnd& store, kvilt::Bytes key) {
    erase_from(store, store, key);
}

// Calls run(n) for each n below `count`, all at the same time. Throws what one of them throws.
inline void at_once(std::size_t count, const std::function<void(std::size_t)>& run) {
    std::vector<std::future<void>> threads;
    for (std::size_t n = 0; n < count; ++n) threads.push_back(std::async(std::launch::async, run, n));
    for (auto& thread : threads) thread.get();
}

inline std::vector<std::string> keys_of(auto&& entries) {
    std::vector<std::string> keys;
    for (const auto& [key, value] : entries) keys.emplace_back(key);
    return keys;
}

template <class T>
bool fails(const kvilt::Result<T>& result, kvilt::Errc why) {
    return !result.ok() && result.error() == why;
}

using Texts = std::vector<std::string>;
using enum Operation;

} // namespace conformance
