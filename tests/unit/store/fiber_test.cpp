// Checks callbacks that yield to other fibers or resume on another thread.
#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/database.hpp>
#include <kvilt/detail/core/process/reentrant_mutex.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../env/temporary_directory.hpp"
#include <functional>
#include <list>
#include <sys/mman.h>
#include <thread>
#include <ucontext.h>

using namespace kvilt;
using namespace kvilt::ext;

namespace {

// Runs until its first yield() when it is constructed. Its stack is unmapped with it.
class Fiber {
public:
    explicit Fiber(std::function<void(Fiber&)> body) : body_(std::move(body)) {
        ::getcontext(&own_);
        own_.uc_stack.ss_sp = stack_;
        own_.uc_stack.ss_size = stack_bytes;
        own_.uc_link = &caller_;
        starting_ = this;
        ::makecontext(&own_, [] { starting_->body_(*starting_); }, 0);
        resume();
    }
    ~Fiber() { ::munmap(stack_, stack_bytes); }

    void resume() { ::swapcontext(&caller_, &own_); }
    void yield() { ::swapcontext(&own_, &caller_); }

private:
    static constexpr std::size_t stack_bytes = 256_KiB;
    static inline Fiber* starting_ = nullptr;

    std::function<void(Fiber&)> body_;
    void* stack_ = ::mmap(nullptr, stack_bytes, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    ucontext_t own_{};
    ucontext_t caller_{};
};

std::function<void(Fiber&)> yield_in_transaction(Database& db, Result<void>& result) {
    return [&db, &result](Fiber& fiber) {
        result = transact(db, [&](Transaction<>& t) {
            t.put("key", "value");
            t.view("key", [&](Bytes) { fiber.yield(); }).value();
        });
    };
}

// Calls `act` from so far down the stack that only unwinding can tell whose stack it is.
[[gnu::noinline]] void call_deep(const std::function<void()>& act) {
    void* const filler = __builtin_alloca(64_KiB);
    act();
    asm volatile("" : : "r"(filler) : "memory");
}

} // namespace

TEST_CASE("transactions on fibers may end in any order and on any thread") {
    const TemporaryDirectory directory;
    auto first = Database::open(directory / "first").value();
    auto second = Database::open(directory / "second").value();
    Result<void> results[3];
    std::list<Fiber> fibers;
    const auto begin = [&] {
        fibers.emplace_back(yield_in_transaction(first, results[0]));
        fibers.emplace_back(yield_in_transaction(second, results[1]));
        fibers.emplace_back(yield_in_transaction(first, results[2]));
    };
    const auto end = [&] {
        for (; !fibers.empty(); fibers.pop_front()) fibers.front().resume();
    };
    SUBCASE("on one thread") { begin(), end(); }
    SUBCASE("on another thread") { begin(), std::thread(end).join(); }
    SUBCASE("after their first thread has exited") { std::thread(begin).join(), end(); }
    CHECK((results[0] && results[1] && results[2]));
    CHECK(!detail::HookDeferral::is_active());
    for (Database* const db : {&first, &second}) {
        CHECK(db->get("key").value() == "value");
        CHECK(Map<int, int>::open(*db, "numbers").value().put(1, 1));
        CHECK(db->close());
    }
}

TEST_CASE("a transaction refuses only the direct calls of its own fiber") {
    const TemporaryDirectory directory;
    auto db = Database::open(directory / "db").value();
    const auto use_directly = [&] { return db.get("other").ok() + db.put("other", "value").has_value(); };
    std::list<Fiber> fibers;
    bool ended[8] = {};
    for (int n = 0; n < 8; ++n)
        fibers.emplace_back([&, n](Fiber& fiber) {
            const bool bypasses = n == 2;
            const Result<void> result = transact(db, [&](Transaction<>& t) {
                t.put("count", t.get<int>("count").value().value_or(0) + 1);
                fiber.yield();
                if (bypasses) call_deep([&] { CHECK(use_directly() == 0); });
            });
            CHECK(result.has_value() == !bypasses);
            CHECK(use_directly() == 2);
            ended[n] = true;
        });
    CHECK(use_directly() == 2);
    CHECK(!db.close());
    for (int round = 0; round < 8; ++round)
        for (int n = 0; Fiber & fiber : fibers)
            if (!ended[n++]) fiber.resume();
    CHECK(db.get<int>("count").value() == 7);
}

TEST_CASE("fibers that yield in view() keep their values and keep the store open") {
    const TemporaryDirectory directory;
    auto db = Database::open(directory / "db").value();
    db.put("key", "old").value();
    std::list<Fiber> fibers;
    int intact = 0;
    for (int n = 0; n < 150; ++n) // more than one block of pins and of scopes
        fibers.emplace_back([&](Fiber& fiber) {
            db.view("key", [&](Bytes value) { fiber.yield(), intact += value == "old"; }).value();
        });
    db.put("key", "new").value();
    db.flush().value();
    for (; !fibers.empty(); fibers.pop_front()) {
        REQUIRE(!db.close());
        fibers.front().resume();
    }
    CHECK(intact == 150);
    CHECK(db.close());
}

TEST_CASE("pins that always overlap on one thread do not stop reclamation") {
    Epochs<threads::Many> epochs;
    std::list<Epochs<threads::Many>::Pin> pins;
    pins.emplace_back(epochs);
    epochs.retire_delete(0, new int);
    pins.emplace_back(epochs);
    pins.pop_front();
    epochs.collect();
    CHECK(epochs.waiting() == 0);
}

TEST_CASE("the lock that is held during a migration can be released by another thread") {
    detail::ReentrantMutex mutex;
    std::thread([&] { mutex.lock(), mutex.lock(); }).join();
    std::thread waiter([&] { const std::lock_guard lock(mutex); });
    mutex.unlock();
    mutex.unlock();
    waiter.join();
}
