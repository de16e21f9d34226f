// Tests secondaries and the lock queue on a real disk.
#include <kvilt/destroy.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../env/temporary_directory.hpp"
#include "numbered_commits.hpp"
#include <csignal>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/wait.h>
#include <thread>

using namespace kvilt;
using namespace std::chrono_literals;

namespace {

struct WriterProgress {
    std::atomic<int> acknowledged;
    std::atomic<std::uint64_t> flushes;
    std::atomic<std::uint64_t> compactions;
};

// A child process that commits until it is killed.
template <class S>
class CommittingProcess {
public:
    CommittingProcess(const std::string& directory, WriterProgress& progress) : id_(::fork()) {
        REQUIRE(id_ != -1);
        if (id_ != 0) return;
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        auto store = S::open(directory, numbered_commits::small_files<S>());
        if (!store) ::_exit(1);
        Stats counted;
        for (int number = numbered_commits::last_commit(*store) + 1;; ++number) {
            if (!numbered_commits::commit(*store, number)) ::_exit(1);
            progress.acknowledged = number;
            if (number % 64 != 0) continue;
            const Stats now = store->stats();
            progress.flushes += now.flushes - counted.flushes;
            progress.compactions +=
                now.compactions + now.cleaned_segments - counted.compactions - counted.cleaned_segments;
            counted = now;
        }
    }
    ~CommittingProcess() {
        if (!running_) return;
        ::kill(id_, SIGKILL);
        ::waitpid(id_, nullptr, 0);
    }

    bool is_running() { return running_ = running_ && ::waitpid(id_, nullptr, WNOHANG) == 0; }

private:
    pid_t id_;
    bool running_ = true;
};

// A clock that advances only in sleep_for(), and then calls a function.
class SteppingClock final : public Clock {
public:
    std::chrono::microseconds monotonic_time() const override { return now; }
    WallTime wall_time() const override { return Environment::system().clock->wall_time(); }
    void sleep_for(Duration) override {
        now += 1ms;
        after_sleep();
    }

    std::chrono::microseconds now{};
    std::function<void()> after_sleep = [] {};
};

} // namespace

TEST_CASE_TEMPLATE("a reader never sees a partial commit of another process", S, DefaultStore, numbered_commits::Shards,
                   numbered_commits::Log) {
    const TemporaryDirectory place;
    const std::string directory = place / "store";
    S::open(directory, numbered_commits::small_files<S>()).value().close().value();
    void* const shared = ::mmap(nullptr, 4096, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    auto& progress = *new (shared) WriterProgress{};
    auto reader = numbered_commits::follow<S>(directory).value();

    const std::uint64_t refreshes = from_environment("KVILT_REFRESHES", 40);
    std::optional<CommittingProcess<S>> writer;
    int seen = 0;
    for (std::uint64_t round = 0; round < refreshes; ++round) {
        if (round % 25 == 0) writer.emplace(directory, progress); // kills the previous writer
        while (progress.acknowledged <= seen + 20 && writer->is_running()) std::this_thread::sleep_for(200us);
        REQUIRE(writer->is_running());
        const int acknowledged = progress.acknowledged;
        const auto before = reader.snapshot();
        REQUIRE(reader.refresh().value());
        REQUIRE(numbered_commits::check_prefix(before) == seen); // its files may be gone by now
        seen = numbered_commits::check_prefix(reader);
        REQUIRE(seen >= acknowledged);
    }
    writer.reset();
    MESSAGE(refreshes, " refreshes during ", seen, " commits, ", progress.flushes.load(), " flushes and ",
            progress.compactions.load(), " compactions or cleaned segments");
    ::munmap(shared, 4096);
}

// https://github.com/facebook/rocksdb/issues/8467
TEST_CASE("threads read a secondary while another thread refreshes it") {
    const TemporaryDirectory place;
    Database writer = Database::open(place.path()).value();
    Database reader = open_secondary(place.path()).value();
    std::atomic<int> refreshed_to = 0;
    std::atomic<int> stale_reads = 0;
    {
        const std::jthread other([&](const std::stop_token& stop) {
            while (!stop.stop_requested()) {
                const int expected = refreshed_to;
                stale_reads += numbered_commits::last_commit(reader) < expected;
                stale_reads += numbered_commits::last_commit(reader.snapshot()) < expected;
                std::this_thread::yield();
            }
        });
        for (int number = 1; number <= 30; refreshed_to = number++) {
            numbered_commits::commit(writer, number).value();
            reader.refresh().value();
        }
    }
    CHECK(stale_reads == 0);
    CHECK(numbered_commits::check_prefix(reader) == 30);
}

TEST_CASE("a store waits for earlier arrivals even if the lock is free") {
    using S = numbered_commits::Log;
    const TemporaryDirectory place;
    SteppingClock clock;
    Environment environment = Environment::system();
    environment.clock = &clock;
    auto earlier = environment.files->queue_for_lock(place.path());
    auto later = environment.files->queue_for_lock(place.path());
    CHECK(!earlier->has_predecessor());
    CHECK(later->has_predecessor());
    later.reset();

    SUBCASE("until they leave, but not for later arrivals") {
        clock.after_sleep = [&] {
            if (clock.now == 5ms) later = environment.files->queue_for_lock(place.path());
            if (clock.now == 20ms) earlier.reset();
        };
        CHECK(S::open(place.path(), {.lock_timeout = 1h}, environment));
        CHECK(clock.now == 20ms);
    }
    SUBCASE("for a second, if they are suspended") {
        CHECK(S::open(place.path(), {.lock_timeout = 1h}, environment));
        CHECK(clock.now == 1s);
    }
    SUBCASE("until its timeout") {
        CHECK(S::open(place.path(), {.lock_timeout = 30ms}, environment));
        CHECK(clock.now == 30ms);
    }
}

TEST_CASE("a wait for the lock notices that the directory was removed or replaced") {
    using S = numbered_commits::Log;
    const TemporaryDirectory place;
    const std::string path = place / "store";
    SteppingClock clock;
    Environment environment = Environment::system();
    environment.clock = &clock;
    S holder = S::open(path).value();
    holder.put("key", "old").value();
    const auto remove = [&] {
        holder.close().value();
        destroy(path).value();
    };
    const auto replace = [&] {
        holder.close().value();
        environment.files->rename(path, place / "old").value();
        holder = S::open(path).value();
        holder.put("key", "new").value();
    };
    const auto during_wait = [&](std::function<void()> change) {
        clock.after_sleep = [&, change] {
            if (clock.now == 5ms) change();
            if (clock.now == 20ms) static_cast<void>(holder.close());
        };
    };

    SUBCASE("open creates a store that was destroyed") {
        during_wait(remove);
        CHECK(!S::open(path, {.lock_timeout = 1h}, environment).value().contains("key").value());
    }
    SUBCASE("open waits for the store that is now at the path") {
        during_wait(replace);
        CHECK(S::open(path, {.lock_timeout = 1h}, environment).value().get("key").value() == "new");
    }
    SUBCASE("destroy succeeds if another call was faster") {
        during_wait(remove);
        CHECK(destroy(path, {.lock_timeout = 1h, .environment = environment}));
    }
    SUBCASE("destroy spares a store that it has not locked") {
        during_wait(replace);
        CHECK(!destroy(path, {.lock_timeout = 1h, .environment = environment}));
        CHECK(S::open(path, {.create = false}).error() == Errc::locked);
    }
}
