#include "scheduler.hpp"

#include <algorithm>
#include <atomic>
#include <linux/futex.h>
#include <mutex>
#include <semaphore.h>
#include <sys/syscall.h>
#include <thread>
#include <utility>
#include <vector>

namespace soak {
namespace {

constexpr std::uint64_t never_us = ~std::uint64_t{0}, poll_us = 1'000;

struct Thread {
    Thread() { ::sem_init(&turn, 0, 0); }
    void wait_for_turn() {
        while (::sem_wait(&turn) != 0) {
        }
    }

    sem_t turn{};
    std::uint64_t due_us = never_us;
    const pthread_mutex_t* awaited = nullptr;
    double owed_seconds = 0;
};

std::vector<Thread*> threads;
std::atomic<std::uint64_t> now_us{0};
thread_local Thread* self = nullptr; // null on a thread that the library has started by itself

bool takes_turns() { return self != nullptr && threads.size() > 1; }

void pass_turn(Thread* next) {
    if (next == self) return;
    ::sem_post(&next->turn);
    self->wait_for_turn();
}

void sleep_until(std::uint64_t due_us) {
    self->due_us = due_us;
    Thread* const next = std::ranges::min(threads, {}, &Thread::due_us);
    now_us = std::max(now_us.load(), next->due_us);
    pass_turn(next);
}

int let_others_run() {
    sleep_until(now_us + poll_us);
    return 0;
}

class SimulatedWorker final : public kvilt::Worker {
public:
    explicit SimulatedWorker(std::function<void()> task) : task_(std::move(task)) { threads.push_back(&thread_); }
    ~SimulatedWorker() override {
        stops_ = true;
        while (is_running_) let_others_run();
        std::erase(threads, &thread_);
        ::sem_post(&thread_.turn);
        system_thread_.join();
    }

    void wake() override {
        woken_us_ = std::min(woken_us_, now_us.load());
        if (!is_running_) thread_.due_us = due_us();
    }
    void tick_every(kvilt::Duration interval) override {
        interval_us_ = kvilt::detail::to_us(interval);
        tick_us_ = now_us + interval_us_;
        if (!is_running_) thread_.due_us = due_us();
    }

private:
    std::uint64_t due_us() const {
        return stops_ ? never_us : std::min(woken_us_, interval_us_ == 0 ? never_us : tick_us_);
    }

    void run() {
        self = &thread_;
        for (thread_.wait_for_turn(); !stops_; sleep_until(due_us())) {
            woken_us_ = never_us;
            is_running_ = true;
            task_();
            is_running_ = false;
            if (tick_us_ <= now_us) tick_us_ = now_us + interval_us_;
        }
        self = nullptr;
    }

    std::function<void()> task_;
    Thread thread_;
    std::uint64_t woken_us_ = never_us, tick_us_ = 0, interval_us_ = 0;
    bool is_running_ = false, stops_ = false;
    std::thread system_thread_{[this] { run(); }};
};

} // namespace

Scheduler::Scheduler() {
    static Thread first;
    threads = {self = &first};
}

std::chrono::microseconds Scheduler::monotonic_time() const { return kvilt::detail::from_us(now_us); }

kvilt::WallTime Scheduler::wall_time() const {
    return kvilt::WallTime(std::chrono::seconds(1'700'000'000) + monotonic_time());
}

void Scheduler::sleep_for(kvilt::Duration duration) {
    sleep_until(now_us + std::max(poll_us, kvilt::detail::to_us(duration)));
}

std::unique_ptr<kvilt::Worker> Scheduler::start(std::function<void()> task) {
    return std::make_unique<SimulatedWorker>(std::move(task));
}

void Scheduler::spend(double seconds) {
    self->owed_seconds += seconds;
    if (self->owed_seconds < 0.02) return;
    sleep_until(now_us + static_cast<std::uint64_t>(std::exchange(self->owed_seconds, 0) * 1e6));
}

// The linker redirects the library's blocking calls here (see soak.cmake), so that a thread gives up its turn instead
// of blocking. If the library starts to block in another way, cells get stuck until that call is added.
extern "C" {

int __real_pthread_mutex_lock(pthread_mutex_t*);
int __wrap_pthread_mutex_lock(pthread_mutex_t* mutex) {
    if (!takes_turns()) return __real_pthread_mutex_lock(mutex);
    self->awaited = mutex;
    while (::pthread_mutex_trylock(mutex) != 0) sleep_until(now_us + 1'000 * poll_us);
    self->awaited = nullptr;
    return 0;
}

// The deadline is in real time, so it is ignored.
int __wrap_pthread_mutex_clocklock(pthread_mutex_t* mutex, clockid_t, const timespec*) {
    return __wrap_pthread_mutex_lock(mutex);
}

// A waiter runs at once, because it would starve behind a thread that sleeps only while it holds the mutex.
int __real_pthread_mutex_unlock(pthread_mutex_t*);
int __wrap_pthread_mutex_unlock(pthread_mutex_t* mutex) {
    const int result = __real_pthread_mutex_unlock(mutex);
    if (!takes_turns()) return result;
    if (const auto waiter = std::ranges::find(threads, mutex, &Thread::awaited); waiter != threads.end()) {
        self->due_us = now_us;
        pass_turn(*waiter);
    }
    return result;
}

// Condition variables and futexes may wake up spuriously, so their waiters poll.
int __real_pthread_cond_clockwait(pthread_cond_t*, pthread_mutex_t*, clockid_t, const timespec*);
int __wrap_pthread_cond_clockwait(pthread_cond_t* signal, pthread_mutex_t* mutex, clockid_t id, const timespec* end) {
    if (!takes_turns()) return __real_pthread_cond_clockwait(signal, mutex, id, end);
    __wrap_pthread_mutex_unlock(mutex);
    let_others_run();
    return __wrap_pthread_mutex_lock(mutex);
}

// std::condition_variable::wait()
void __wrap__ZNSt18condition_variable4waitERSt11unique_lockISt5mutexE(pthread_cond_t* signal,
                                                                      std::unique_lock<std::mutex>& lock) {
    pthread_mutex_t* const mutex = lock.mutex()->native_handle();
    takes_turns() ? __wrap_pthread_cond_clockwait(signal, mutex, 0, nullptr) : ::pthread_cond_wait(signal, mutex);
}

long __real_syscall(long, ...);
long __wrap_syscall(long number, long a, long b, long c, long d, long e, long f) {
    const bool waits = number == SYS_futex && (static_cast<int>(b) & FUTEX_CMD_MASK) == FUTEX_WAIT;
    return waits && takes_turns() ? let_others_run() : __real_syscall(number, a, b, c, d, e, f);
}

int __real_sched_yield();
int __wrap_sched_yield() { return takes_turns() ? let_others_run() : __real_sched_yield(); }

int __real_nanosleep(const timespec*, timespec*);
int __wrap_nanosleep(const timespec* time, timespec* left) {
    return takes_turns() ? let_others_run() : __real_nanosleep(time, left);
}

} // extern "C"

} // namespace soak
