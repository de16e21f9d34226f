// Calls a threads::One store from two threads, either concurrently or in turns.
#pragma once

#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <csignal>
#include <functional>
#include <mutex>
#include <string>
#include <sys/resource.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

namespace one_thread {

using namespace kvilt;
using namespace kvilt::testing;

using Action = std::function<void()>;

template <class S>
S open_with_two_keys(MemoryWorld& world, const typename S::Options& options = {}) {
    S store = S::open("store", options, world.environment()).value();
    store.put("a", "1").value();
    store.put("z", "2").value();
    return store;
}

template <class S>
void inside_a_read(S& store, const Action& action) {
    store.view("a", [&](Bytes) { action(); }).value();
}

// Runs `action` in a child process. Returns whether the child aborted with the message of the check.
inline bool is_stopped(const Action& action) {
    int ends[2];
    REQUIRE(::pipe(ends) == 0);
    const pid_t child = ::fork();
    if (child == 0) {
        const rlimit no_core{};
        ::setrlimit(RLIMIT_CORE, &no_core);
        std::signal(SIGABRT, SIG_DFL); // doctest would report it
        ::alarm(60);
        ::dup2(ends[1], STDERR_FILENO);
        action();
        ::_exit(0);
    }
    ::close(ends[1]);
    std::string printed;
    for (char byte = 0; ::read(ends[0], &byte, 1) == 1;) printed += byte;
    ::close(ends[0]);
    int status = 0;
    ::waitpid(child, &status, 0);
    return WIFSIGNALED(status) && WTERMSIG(status) == SIGABRT && printed.contains("Use threads::Many");
}

// The child opens the store itself, because it may not write to a store of its parent.
template <class S>
bool is_stopped_with(const std::function<void(S&)>& use, const typename S::Options& options = {}) {
    return is_stopped([&] {
        MemoryWorld world;
        auto store = open_with_two_keys<S>(world, options);
        use(store);
    });
}

template <class S>
void overlap_a_read(S& store, const Action& second) {
    inside_a_read(store, [&] { std::thread(second).join(); });
}

template <class S>
bool is_stopped_during_a_read(const std::function<void(S&)>& second, const typename S::Options& options = {}) {
    return is_stopped_with<S>([&](S& store) { overlap_a_read(store, [&] { second(store); }); }, options);
}

// Callbacks may call the store, and threads may take turns.
template <class S>
void check_turns() {
    MemoryWorld world;
    auto store = open_with_two_keys<S>(world);
    std::mutex turn;
    const auto append = [&] {
        for (int n = 0; n < 20; ++n) {
            const std::lock_guard lock(turn);
            inside_a_read(store, [&] { store.put("z", *store.get("z").value() + "+").value(); });
        }
    };
    std::thread other(append);
    append();
    other.join();
    CHECK(store.get("z").value() == "2" + std::string(40, '+'));

    CHECK_THROWS(inside_a_read(store, [] { throw 1; }));
    std::thread([&] { CHECK(store.close()); }).join();
}

} // namespace one_thread
