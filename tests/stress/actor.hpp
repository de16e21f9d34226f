// One thread of the child, which picks operations at random until it is told to stop.
#pragma once

#include "life.hpp"
#include <functional>

namespace stress {

// A mirror may refuse or lose a request when a node stops, or when a busy machine makes its disks look hung. If that
// coincides with a pulled disk, the request may return the error of that disk.
inline bool is_transient(const Life& life, const kvilt::Error& error) {
    return life.runs_on(StoreKind::mirrored) && (error == Errc::unavailable || error == Errc::outcome_unknown ||
                                                 (error == Errc::io && error.os_code == ETIMEDOUT) ||
                                                 error.message().contains(databases::Mount::pulled_disk));
}

class Actor {
public:
    // The actor sleeps for up to `pause` before each operation.
    Actor(Life& life, Dataset& data, std::chrono::milliseconds pause)
        : life_(life), shared_(life.shared), data_(data), db_(data.db), random_(life.random.next()), pause_(pause) {}
    Actor(const Actor&) = delete;
    Actor& operator=(const Actor&) = delete;
    virtual ~Actor() = default;

    void run(Progress& progress) {
        while (shared_.order.load(relaxed) != Order::close) {
            random_.sleep_up_to(shared_.order.load(relaxed) == Order::slow_down ? 400ms : pause_);
            const Operation& operation = operations_[random_.next() % operations_.size()];
            Counter& counter = shared_.counters[operation.counter];
            progress.operation.store(operation.counter, relaxed);
            try {
                operation.run();
                counter.count.fetch_add(1, relaxed);
                progress.steps.fetch_add(1, relaxed);
            } catch (const kvilt::Exception& exception) {
                if (!is_transient(life_, exception.error())) fail(counter.name, exception.what());
                life_.count(std::string("error: ") + name_of(exception.error().code));
                // The write may still be applied, so it stays in flight until the next recovery, as after a kill.
                if (exception.error() != Errc::unavailable) break;
                random_.sleep_up_to(10ms);
            } catch (const std::exception& exception) {
                fail(counter.name, exception.what());
            }
        }
        progress.running = false;
    }

protected:
    // The weight is scaled at random, so that every life has a different mix.
    void add(const char* name, unsigned weight, std::function<void()> run) {
        operations_.insert(operations_.end(), weight * random_.pick({1U, 1U, 4U}),
                           {life_.counter(name), std::move(run)});
    }

    Life& life_;
    Shared& shared_;
    Dataset& data_;
    Database& db_;
    Random random_;

private:
    struct Operation {
        unsigned counter;
        std::function<void()> run;
    };

    std::chrono::milliseconds pause_;
    std::vector<Operation> operations_;
};

} // namespace stress
