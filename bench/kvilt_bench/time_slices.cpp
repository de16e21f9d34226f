#include "time_slices.hpp"

#include "run.hpp"
#include <algorithm>
#include <csignal>
#include <fcntl.h>
#include <sched.h>
#include <stdexcept>
#include <sys/mman.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>
#include <vector>

namespace bench {

namespace {

using Clock = std::chrono::steady_clock;

// Confines the calling thread to the first or the last CPU that it may use. The virtual CPUs of one machine differ in
// speed, so both runs begin on the first, and the parent keeps out of their way on the last.
class PinnedThread {
public:
    enum class Cpu { first, last };

    explicit PinnedThread(Cpu which) {
        if (::sched_getaffinity(0, sizeof allowed_, &allowed_) != 0) return;
        std::vector<std::size_t> cpus;
        for (std::size_t cpu = 0; cpu < CPU_SETSIZE; ++cpu)
            if (CPU_ISSET(cpu, &allowed_)) cpus.push_back(cpu);
        cpu_set_t one{};
        CPU_SET(which == Cpu::first ? cpus.front() : cpus.back(), &one);
        pinned_ = ::sched_setaffinity(0, sizeof one, &one) == 0;
    }
    PinnedThread(const PinnedThread&) = delete;
    PinnedThread& operator=(const PinnedThread&) = delete;
    ~PinnedThread() {
        if (pinned_) ::sched_setaffinity(0, sizeof allowed_, &allowed_);
    }

private:
    cpu_set_t allowed_{};
    bool pinned_ = false;
};

// The parent's view of one run.
class Runner {
public:
    explicit Runner(const SlicedProcess& process) : id_(process.id), state_(process.state.get()) {}

    bool has_exited() const {
        siginfo_t info{};
        return ::waitid(P_PID, static_cast<id_t>(id_), &info, WEXITED | WNOHANG | WNOWAIT) != 0 || info.si_pid != 0;
    }
    bool has_work() const { return state_->arrived <= state_->released && !has_exited(); }
    void release() { state_->released = state_->arrived.load(); }

    // A thread stops only after its current I/O, so this waits for the kernel's confirmation.
    void stop() {
        siginfo_t info{};
        ::kill(-id_, SIGSTOP);
        if (::waitid(P_PID, static_cast<id_t>(id_), &info, WSTOPPED | WEXITED | WNOWAIT) != 0) throw Interrupted();
        stopped_at_ = Clock::now();
    }
    void resume() {
        state_->stopped_ns += std::chrono::nanoseconds(Clock::now() - stopped_at_).count();
        ::kill(-id_, SIGCONT);
    }

private:
    pid_t id_;
    SliceState* state_;
    Clock::time_point stopped_at_{};
};

void sleep_for(std::chrono::milliseconds time, Clock::time_point deadline) {
    if (Clock::now() > deadline) throw std::runtime_error("the run took longer than --timeout-seconds");
    if (::usleep(static_cast<useconds_t>(time.count() * 1000)) != 0) throw Interrupted();
}

} // namespace

std::shared_ptr<SliceState> SliceState::map(const std::string& run_directory) {
    const int file = ::open(path(run_directory).c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    void* address = MAP_FAILED;
    if (file >= 0 && ::ftruncate(file, sizeof(SliceState)) == 0)
        address = ::mmap(nullptr, sizeof(SliceState), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    if (file >= 0) ::close(file);
    if (address == MAP_FAILED) throw std::runtime_error(path(run_directory) + " cannot be mapped");
    return {static_cast<SliceState*>(address), [](SliceState* state) { ::munmap(state, sizeof(SliceState)); }};
}

void SliceState::wait_at_barrier() {
    const PinnedThread pinned(PinnedThread::Cpu::first);
    ::setpgid(0, 0); // so that the processes that a workload starts are stopped too
    const std::uint32_t barrier = ++arrived;
    while (released < barrier) std::this_thread::sleep_for(std::chrono::microseconds(200));
}

void alternate(std::span<const SlicedProcess> processes, std::chrono::milliseconds slice, Clock::time_point deadline) {
    const PinnedThread pinned(PinnedThread::Cpu::last);
    std::vector<Runner> runners(processes.begin(), processes.end());
    const auto any_has_work = [&] { return std::ranges::any_of(runners, &Runner::has_work); };
    for (;;) {
        while (any_has_work()) sleep_for(slice, deadline);
        if (std::ranges::all_of(runners, &Runner::has_exited)) return;

        std::ranges::for_each(runners, &Runner::stop);
        std::ranges::for_each(runners, &Runner::release);
        while (any_has_work()) {
            for (Runner& runner : runners) {
                if (!runner.has_work()) continue;
                runner.resume();
                sleep_for(slice, deadline);
                runner.stop();
            }
        }
        std::ranges::for_each(runners, &Runner::release);
        std::ranges::for_each(runners, &Runner::resume);
    }
}

} // namespace bench
