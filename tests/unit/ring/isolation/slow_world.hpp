// Disks in memory that a test can hang, for rings that run on real threads and in real time.
#pragma once

#include <kvilt/env/thread_executor.hpp>

#include "../../../from_environment.hpp"
#include "../ring.hpp"
#include <condition_variable>
#include <functional>
#include <mutex>
#include <thread>

namespace ring {

// Polls until `condition` holds. The limit only keeps a broken test from hanging. Some conditions take locks that the
// ring's own threads need, so polling takes at most half of the time.
inline bool eventually(const std::function<bool()>& condition) {
    using Time = std::chrono::steady_clock;
    const std::chrono::seconds patience(from_environment("KVILT_PATIENCE", 120));
    for (const auto limit = Time::now() + patience; Time::now() < limit;) {
        const auto began = Time::now();
        if (condition()) return true;
        std::this_thread::sleep_for(Time::now() - began + std::chrono::milliseconds(5));
    }
    return condition();
}

inline bool is_on(const Call& call, std::uint32_t node) { return call.path.contains("node-" + std::to_string(node)); }

// Declare it before the ring. A ring may leave a stuck call behind, so the destructor waits for all of them.
class SlowWorld {
public:
    using Matcher = std::function<bool(const Call&)>;

    SlowWorld() {
        world_->on_call([state = state_](const Call& call) {
            std::unique_lock lock(state->mutex);
            if (call.done || !state->hangs || !state->hangs(call)) return;
            ++state->stuck;
            state->changed.wait(lock, [&] { return !state->hangs || !state->hangs(call); });
            --state->stuck;
        });
    }
    ~SlowWorld() {
        heal();
        // Each node's lock is released by its last call.
        for (const std::string& name : world_->files().list("ring").value_or(std::vector<std::string>()))
            if (name.starts_with("node-"))
                eventually([&] { return world_->files().lock("ring/" + name, LockMode::shared).has_value(); });
    }

    template <class Store>
    Store open(typename Store::Options options, Clock* clock = Environment::system().clock) {
        Environment environment = world_->environment();
        environment.executor = &threads_;
        environment.clock = clock;
        return Store::open("ring", options, environment).value();
    }
    MemoryWorld& memory() { return *world_; }

    // Calls for which `hangs` returns true wait until it no longer does.
    void hang(Matcher hangs) {
        const std::lock_guard lock(state_->mutex);
        state_->hangs = std::move(hangs);
        state_->changed.notify_all();
    }
    // Hangs every call to the node that needs the device, but not its buffered writes.
    void hang_device(std::uint32_t node) {
        hang([node](const Call& call) {
            return is_on(call, node) && needs_device(call) && call.kind != CallKind::write;
        });
    }
    void hang_even_writes(std::uint32_t node) {
        hang([node](const Call& call) { return is_on(call, node) && needs_device(call); });
    }
    void heal() { hang({}); }

    int stuck_calls() const {
        const std::lock_guard lock(state_->mutex);
        return state_->stuck;
    }

private:
    static bool needs_device(const Call& call) {
        return call.kind != CallKind::exists && call.kind != CallKind::size && call.kind != CallKind::map;
    }

    struct State {
        std::mutex mutex{};
        std::condition_variable changed{};
        Matcher hangs{};
        int stuck = 0;
    };

    std::shared_ptr<State> state_ = std::make_shared<State>();
    std::unique_ptr<MemoryWorld> world_ = std::make_unique<MemoryWorld>();
    ThreadExecutor threads_{};
};

template <class Store>
typename Store::Options synced(std::size_t nodes = 3) {
    auto options = small<Store>(nodes);
    options.log.sync = Sync::every_write;
    options.replication.slow_disks.request_timeout = 60s;
    options.replication.slow_disks.disk_timeout = never;
    options.replication.maintenance.every = never; // it would quarantine a hung disk at an unpredictable moment
    return options;
}

template <class Store>
Liveness liveness(Store& store, std::uint32_t node) {
    for (const NodeStatus& status : store.cluster().nodes())
        if (status.node.number == node) return status.liveness;
    return Liveness::dead;
}

// Whether the node is back and has caught up, without any call that would repair it.
template <class Store>
bool has_recovered(Store& store, std::uint32_t node) {
    return liveness(store, node) == Liveness::alive && store.cluster().health().empty() &&
           store.cluster().differences().value_or(1) == 0;
}

} // namespace ring
