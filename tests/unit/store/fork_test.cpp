// Checks that a forked child does not damage the stores it inherits from its parent.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include "child_process.hpp"
#include <csignal>
#include <sys/wait.h>

using namespace kvilt;
using namespace child_process;

namespace {

using One = test_stores::Tree;
using Many = test_stores::SharedTree;
using OfLog = test_stores::HashLog;
using OfShards = test_stores::MergedShards<test_stores::SharedFeedTree>;

template <class S>
typename S::Options small() {
    typename S::Options options;
    options.memory_bytes_max = 24_MiB;
    return options;
}

} // namespace

TEST_CASE_TEMPLATE("children that destroy their copy of a store do not damage the parent's store", S, One, Many, OfLog,
                   OfShards) {
    const TemporaryDirectory directory;
    std::optional<S> store = S::open(directory / "db", small<S>()).value();
    int key = 0;
    for (int child = 0; child < 30; ++child) {
        for (const int end = key + 249; key < end; ++key)
            store->put(std::to_string(key), std::string(1'000, 'x')).value();
        CHECK(exited_cleanly(fork_child([&] {
            store.reset();
            return true;
        })));
    }
    store->compact().value();
    store->close().value();
    store = S::open(directory / "db", small<S>()).value();
    for (int at = 0; at < key; ++at) REQUIRE(store->get(std::to_string(at)).value());
}

TEST_CASE_TEMPLATE("a child cannot write to its parent's open store but can open its own", S, One, Many, OfLog,
                   OfShards) {
    const TemporaryDirectory directory;
    auto store = S::open(directory / "db").value();
    store.put("a", "parent").value();
    CHECK(exited_cleanly(fork_child([&] {
        const auto own = S::open(directory / "other");
        return store.put("a", "child").error() == Errc::closed && store.sync().error() == Errc::closed &&
               store.compact().error() == Errc::closed && store.close().error() == Errc::closed &&
               S::open(directory / "db").error() == Errc::locked && own.has_value();
    })));
    store.put("b", "parent").value();
    store.close().value();
    const auto again = S::open(directory / "db").value();
    CHECK(again.get("a").value() == "parent");
    CHECK(again.get("b").value() == "parent");
}

TEST_CASE("a child that destroys a scan of its parent frees nothing that the parent still uses") {
    const TemporaryDirectory directory;
    auto store = One::open(directory / "db", small<One>()).value();
    const auto write = [&](int round) {
        for (int key = 0; key < 5'000; ++key)
            store.put(std::to_string(key), std::to_string(round) + std::string(1'000, 'x')).value();
    };
    write(0);
    {
        std::optional snapshot = store.snapshot();
        std::optional scan = store.scan(all());
        REQUIRE(scan->begin() != scan->end());
        write(1); // replaces the tables and segments that the scan uses
        store.compact().value();
        const auto names = kvilt::detail::PosixFileSystem().list(directory / "db").value();
        CHECK(exited_cleanly(fork_child([&] {
            scan.reset();
            snapshot.reset();
            return true;
        })));
        CHECK(kvilt::detail::PosixFileSystem().list(directory / "db").value() == names);
    }
    write(2);
    store.close().value();
    store = One::open(directory / "db").value();
    for (int key = 0; key < 5'000; ++key) REQUIRE(store.get(std::to_string(key)).value()->front() == '2');
}

TEST_CASE("a child does not keep the lock of its parent's store after the parent closes it or is killed") {
    const TemporaryDirectory directory;
    pid_t idle = 0;
    {
        auto store = Many::open(directory / "db").value();
        idle = fork_child([] {
            for (;;) ::pause();
            return true;
        });
    }
    CHECK(Many::open(directory / "db"));

    int ends[2];
    REQUIRE(::pipe(ends) == 0);
    const pid_t killed = fork_child([&] {
        auto store = Many::open(directory / "db").value();
        const pid_t child = fork_child([] {
            for (;;) ::pause();
            return true;
        });
        ::usleep(50'000); // waits until the child has started
        return ::write(ends[1], &child, sizeof child) == sizeof child && ::pause() == 0;
    });
    pid_t orphan = 0;
    REQUIRE(::read(ends[0], &orphan, sizeof orphan) == sizeof orphan);
    ::kill(killed, SIGKILL);
    ::waitpid(killed, nullptr, 0);
    CHECK(Many::open(directory / "db"));
    ::kill(orphan, SIGKILL);
    ::kill(idle, SIGKILL);
    ::waitpid(idle, nullptr, 0);
    ::close(ends[0]);
    ::close(ends[1]);
}

TEST_CASE_TEMPLATE("a child cannot read its parent's store through any handle", S, Many, Database) {
    const TemporaryDirectory directory;
    auto store = S::open(directory / "db").value();
    store.put("a", "1").value();
    auto map = Map<int, int>::open(store, "numbers").value();
    auto cursor = store.cursor();
    REQUIRE(cursor.first().value());
    auto scan = store.scan();
    const auto snapshot = store.snapshot();
    const auto in_snapshot = snapshot.in(map);
    auto transaction = begin_transaction(store).value();
    const auto in_transaction = transaction.in(map);
    auto cursor_in_transaction = transaction.cursor();
    const auto closed = [](const auto&... results) {
        return ((!results.ok() && results.error() == Errc::closed) && ...);
    };
    const auto skip = [](Bytes, Bytes) {};
    CHECK(exited_cleanly(fork_child([&] {
        return !cursor.valid() && !store.stats().writable &&
               closed(store.get("a"), store.get_many({"a"}), store.scan(all(), skip), scan.for_each(skip),
                      cursor.next(), snapshot.get("a"), map.get(1), in_snapshot.get(1), in_transaction.get(1),
                      cursor_in_transaction.next());
    })));
    CHECK(cursor.value() == "1");
}

TEST_CASE("a child can use its copy of a store in memory") {
    detail::count_forks();
    test_stores::ArtInMemory store;
    store.put("a", "1").value();
    auto cursor = store.cursor();
    CHECK(exited_cleanly(fork_child([&] { return cursor.first().value() && store.put("a", "2"); })));
}
