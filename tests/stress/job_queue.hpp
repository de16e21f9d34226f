// Produces and consumes jobs on a shared queue. AutoIncrement numbers them, and each must be delivered exactly once.
#pragma once

#include "actor.hpp"
#include <set>

namespace stress {

struct Job {
    unsigned id = 0;
};
using Jobs = kvilt::Table<Job, kvilt::PrimaryKey<&Job::id>, kvilt::AutoIncrement>;

class JobQueue final : public Actor {
public:
    JobQueue(Life& life, Dataset& data) : Actor(life, data, 0ms) {
        add("insert and push", 1, [this] { push(); });
        add("pop_first", 2, [this] { pop(); });
    }

    // Each pop that was in flight at the kill accounts for at most one missing job.
    void recover() {
        std::set<unsigned> queued;
        for (const auto& [id, value] : queue_.scan()) {
            require(!mark(id, pushed, popped), "a popped job is back in the queue");
            queued.insert(id);
        }
        unsigned missing = 0;
        for (unsigned id = 1; id <= shared_.largest_job; ++id) {
            if (shared_.jobs[id] != (assigned | pushed) || queued.contains(id)) continue;
            require(++missing <= shared_.pops_in_flight, "a job is lost");
            mark(id, popped);
        }
        shared_.pops_in_flight = 0;
    }

private:
    static constexpr std::uint8_t assigned = 1, pushed = 2, popped = 4;

    // Sets a flag of a job, and returns whether the flag `tested` was set before.
    bool mark(unsigned id, std::uint8_t flag, std::uint8_t tested = 0) {
        return (shared_.jobs.at(id).fetch_or(flag, relaxed) & tested) != 0;
    }

    void push() {
        const auto insert = [&](Transaction& t) { return t.in(jobs_).insert({}); };
        const unsigned id = random_.one_in(2) ? jobs_.insert({}).value() : kvilt::transact(db_, insert).value();
        require(!mark(id, assigned, assigned), "an id is assigned twice");
        unsigned largest = 0;
        while (largest < id && !shared_.largest_job.compare_exchange_weak(largest, id, relaxed)) continue;
        queue_.put(id, value_of(id)).value();
        mark(id, pushed);
    }

    void pop() {
        shared_.pops_in_flight.fetch_add(1, relaxed);
        const auto job = queue_.pop_first().value();
        if (job) require(!mark(job->first, popped, popped), "a job is delivered twice");
        shared_.pops_in_flight.fetch_sub(1, relaxed);
        if (!job) return random_.sleep_up_to(5ms);
        require(stamp_in(job->second) == job->first, "a job has the value of another");
        require(jobs_.take(job->first).value().has_value(), "an inserted row is lost");
    }

    Jobs jobs_ = Jobs::open(db_, "jobs").value();
    Texts queue_ = Texts::open(db_, "queue").value();
};

} // namespace stress
