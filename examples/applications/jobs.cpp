// A job queue with retries, served by several worker threads. A secondary index orders the waiting jobs by due time,
// and a unique index rejects duplicate requests.
#include <kvilt/kvilt.hpp>

#include "../run_until_killed.hpp"
#include <atomic>
#include <filesystem>
#include <thread>

enum class State : std::uint8_t { waiting, running, done };

struct Job {
    std::uint64_t id = 0;
    std::string request;
    State state = State::waiting;
    std::int64_t due = 0;
    std::uint32_t attempts = 0;
};

using Jobs = kvilt::Table<Job, kvilt::PrimaryKey<&Job::id>, kvilt::Index<&Job::state, &Job::due>,
                          kvilt::UniqueIndex<&Job::request>>;

class Queue {
public:
    explicit Queue(kvilt::Database& office) : jobs_(Jobs::open(office, "jobs").value()) {}

    // Returns false if a job for this request already exists.
    bool add(const Job& job) {
        const kvilt::Result<void> added = jobs_.put(job);
        if (!added && added.error() == kvilt::Errc::exists) return false;
        return added.value(), true;
    }

    // Claims the earliest due job. If several threads race for a job, exactly one of them gets it.
    std::optional<Job> take(std::int64_t now) {
        for (const Job& job : jobs_.by<&Job::state>(State::waiting).at_most(now)) {
            const auto start = [](Job& waiting) {
                if (waiting.state != State::waiting) return false; // another thread claimed it first
                waiting.state = State::running;
                ++waiting.attempts;
                return true;
            };
            if (jobs_.update(job.id, start).value()) return jobs_.get(job.id).value();
        }
        return std::nullopt;
    }

    void finish(std::uint64_t id) {
        jobs_.update(id, [](Job& job) { job.state = State::done; }).value();
    }
    void retry(std::uint64_t id, std::int64_t due) {
        const auto wait = [&](Job& job) {
            job.state = State::waiting;
            job.due = due;
        };
        jobs_.update(id, wait).value();
    }

    std::uint64_t count(State state) const { return jobs_.by<&Job::state>(state).count().value(); }
    bool is_sound() const { return jobs_.verify().ok(); }

private:
    Jobs jobs_;
};

constexpr std::uint64_t jobs = 300;

void work() {
    auto office = kvilt::Database::open("office").value();
    Queue queue(office);
    for (std::uint64_t id = 0; id < jobs; ++id)
        queue.add({.id = id, .request = "request " + std::to_string(id), .due = static_cast<std::int64_t>(id % 7)});
    expect(!queue.add({.id = jobs, .request = "request 7"}), "a duplicate request is rejected");
    expect(queue.take(0)->due == 0, "the earliest job is taken first");
    expect(!queue.take(-1), "no job is taken before it is due");

    std::atomic<std::uint64_t> attempts = 1;
    std::vector<std::thread> workers;
    for (int n = 0; n < 4; ++n)
        workers.emplace_back([&] {
            while (const std::optional<Job> job = queue.take(10)) {
                ++attempts;
                if (job->id % 3 == 0 && job->attempts == 1) // every third job fails on its first attempt
                    queue.retry(job->id, 10);
                else
                    queue.finish(job->id);
            }
        });
    for (std::thread& worker : workers) worker.join();
    expect(attempts == jobs + jobs / 3 - 1, "each attempt was made by exactly one worker");
}

int main() {
    std::filesystem::remove_all("office");
    run_until_killed(work);

    auto office = kvilt::Database::open("office").value();
    Queue queue(office);
    expect(queue.count(State::done) == jobs - 1 && queue.count(State::waiting) == 0,
           "all but one of the jobs are done");
    expect(queue.count(State::running) == 1, "the index finds the job that the killed process left running");
    expect(queue.is_sound(), "the indexes are consistent with the rows");
}
