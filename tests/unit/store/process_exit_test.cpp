// Tests reads from destructors that run at thread exit or program exit.
#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include <sys/wait.h>
#include <thread>

using namespace kvilt;

namespace {

using Shared = test_stores::SharedTree;

// Calls `act` when its thread ends.
struct AtThreadEnd {
    std::function<void()> act{};
    ~AtThreadEnd() {
        if (act) act();
    }
};
AtThreadEnd& at_thread_end() {
    static thread_local AtThreadEnd last;
    return last;
}

// Runs `act` in a child process, which ends with exit(), and returns the exit status.
template <class Act>
int status_of_child(Act act) {
    const pid_t child = ::fork();
    if (child == 0) {
        ::alarm(60);
        act();
        std::exit(0);
    }
    int status = -1;
    ::waitpid(child, &status, 0);
    return status;
}

std::optional<Shared> global; // constructed before all objects of the library

struct ReadsAtExit {
    ~ReadsAtExit() {
        if (global && global->get("a").value() != "1") ::_exit(1);
    }
} const reads_at_exit;

} // namespace

TEST_CASE("a thread keeps its number until its last thread_local object is destroyed and then releases it") {
    const auto number_of_another = [] {
        std::size_t number = 0;
        std::thread([&number] { number = detail::ThreadNumber::place().in_block; }).join();
        return number;
    };
    std::size_t own = 0;
    std::size_t of_another = 0;
    std::thread([&] {
        at_thread_end().act = [&] {
            of_another = number_of_another();
            own = detail::ThreadNumber::place().in_block;
        };
        // Objects are destroyed in reverse order of construction.
        static_cast<void>(detail::ThreadNumber::place().in_block);
    }).join();
    CHECK(own != of_another);
    CHECK(number_of_another() == own); // the lowest free number is used next
}

TEST_CASE("a global store with background threads is closed at program exit") {
    const TemporaryDirectory directory;
    const int status = status_of_child([&] {
        global.emplace(Shared::open(directory / "db", {.memtable = {.bytes_max = 1 << 20}}).value());
        for (int key = 0; key < 5'000; ++key) global->put(std::to_string(key), std::string(1'000, 'x')).value();
        global->put("a", "1").value();
    });
    CHECK(status == 0);
}
