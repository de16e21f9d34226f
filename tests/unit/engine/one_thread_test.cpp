// A debug build stops when two threads are inside a threads::One store at once, and allows everything else.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>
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

using namespace kvilt;

namespace {

// Other tests of this executable use the same types.
using Tree = Store<memtable::Art<>, log::Mapped, table::Lsm<>>;
using Shards = Store<memtable::Art<>, log::Mapped, table::None, partition::Range>;
using Ring = Store<memtable::Art<>, log::Mapped, table::None, partition::Ring<16>, replication::Quorum<3, 2, 2>,
                   conflict::LastWriteWins<>>;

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

} // namespace

#ifndef NDEBUG

namespace {

// Runs `action` in a child process. Returns whether the child aborted with the message of the check.
bool is_stopped(const Action& action) {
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

} // namespace

TEST_CASE("every kind of call from a second thread stops the program") {
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.get("z"); }));
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.put("z", "3"); }));
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.erase_range(prefix("z")); }));
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.flush(); }));
    CHECK(is_stopped_during_a_read<Tree>([](Tree& store) { (void)store.stats(); }));
    CHECK(is_stopped_during_a_read<Tree>(
        [](Tree& store) { (void)transact(store, [](auto& t) { return t.put("z", "3"); }); }));
}

TEST_CASE("a second thread that uses a scan, snapshot or map stops the program") {
    CHECK(is_stopped_with<Tree>([](Tree& store) {
        auto scan = store.scan(all());
        auto at = scan.begin();
        overlap_a_read(store, [&] { ++at; });
    }));
    CHECK(is_stopped_with<Tree>([](Tree& store) {
        const auto snapshot = store.snapshot();
        overlap_a_read(store, [&] { (void)snapshot.get("z"); });
    }));
    CHECK(is_stopped_with<Tree>([](Tree& store) {
        auto map = Map<int, int>::open(store, "map").value();
        overlap_a_read(store, [&] { (void)map.put(1, 1); });
    }));
}

TEST_CASE("a second thread stops the program while the first is writing") {
    CHECK(is_stopped([] {
        MemoryWorld world;
        auto store = open_with_two_keys<Tree>(world);
        world.on_call([&](const Call&) { std::thread([&] { (void)store.get("a"); }).join(); });
        (void)store.put("a", "2", {.sync = true});
    }));
}

TEST_CASE("a second thread stops the program even if it uses another shard") {
    const Shards::Options options{.partition = {.splits = {"m"}}};
    Batch both;
    both.put("b", "3");
    both.put("y", "4");
    CHECK(is_stopped_during_a_read<Shards>([](Shards& store) { (void)store.get("z"); }, options));
    CHECK(is_stopped_during_a_read<Shards>([&](Shards& store) { (void)store.apply(both); }, options));
}

TEST_CASE("a second thread in a ring stops the program") {
    CHECK(is_stopped_during_a_read<Ring>([](Ring& store) { (void)store.get("z"); }));
    CHECK(is_stopped_during_a_read<Ring>([](Ring& store) { (void)store.put("z", "3"); }));
}

#endif

TEST_CASE_TEMPLATE("callbacks may call the store, and threads may take turns", S, Tree, Shards, Ring) {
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
