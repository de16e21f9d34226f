// A breadth-first search of all short event sequences on three nodes. Story checks its rules after each event, and from
// each new state the operator must heal the ring.
//
// A running store cannot be copied, so each branch runs in a forked process. KVILT_DEPTH sets the number of events.
#include "../../../from_environment.hpp"
#include "../ring.hpp"
#include "operated_store.hpp"
#include "operator.hpp"
#include <sys/wait.h>
#include <unistd.h>

#if __GLIBC__ * 100 + __GLIBC_MINOR__ >= 234
namespace {

using namespace ring_stories;
using Steps = std::vector<Step>;

// Three nodes hold every key anyway, and more shards would make each step many times as slow.
using OneQuorum = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Single,
                        replication::Quorum<3, 2, 2>, conflict::VectorClock<>>;

// The search begins in each of these states, so that a few more events reach stories with three and four faults.
std::vector<Steps> openings() {
    using enum Action;
    const auto after = [](Steps steps, const Steps& more) {
        for (const Step step : more) steps.push_back(step);
        return steps;
    };
    const Steps healthy = {{take_copy, 0}, {take_copy, 1}, {take_copy, 2}, {reopen}, {write}, {maintain}};
    const Steps stale = after(healthy, {{crash, 2}, {write}, {erase}});
    const Steps copied_while_stale = after(healthy, {{crash, 2}, {take_copy, 0}, {start, 0}, {write}, {erase}});
    return {healthy, stale, after(stale, {{unplug, 1}, {empty, 0}, {reopen}}), after(stale, {{empty, 0}, {damage, 1}}),
            after(copied_while_stale, {{unplug, 1}, {restore_copy, 0}, {reopen}})};
}

Steps events() {
    using enum Action;
    Steps all = {{write}, {erase}, {maintain}, {reopen}, {kill}};
    for (const Action action : {crash, unplug, plug_in, damage, empty, restore_copy, rebuild})
        for (std::size_t bay = 0; bay < 3; ++bay) all.push_back({action, bay});
    return all;
}

// Returns what `branch` returns in a child process, or throws what it throws.
std::string in_fork(const std::function<std::string()>& branch) {
    int ends[2];
    REQUIRE(::pipe(ends) == 0);
    std::fflush(nullptr);
    const pid_t child = ::_Fork(); // fork() would run the handler that closes the parent's stores
    std::string text;
    int status = 0;
    if (child == 0) {
        try {
            text = branch();
        } catch (const std::exception& failed) {
            text = failed.what();
            status = 1;
        }
        ::_exit(::write(ends[1], text.data(), text.size()) < 0 ? 1 : status);
    }
    ::close(ends[1]);
    char buffer[4096];
    for (ssize_t bytes; (bytes = ::read(ends[0], buffer, sizeof buffer)) > 0;) text.append(buffer, buffer + bytes);
    ::close(ends[0]);
    REQUIRE(::waitpid(child, &status, 0) == child);
    if (status != 0) throw Violation(text.empty() ? "the branch has crashed" : text);
    return text;
}

class Search {
public:
    explicit Search(const Subject& subject) : subject_(subject) {}

    void run() {
        for (std::uint64_t depth = 1; depth <= from_environment("KVILT_DEPTH", 1); ++depth) {
            for (const Steps& path : std::exchange(frontier_, {})) expand(path);
            MESSAGE(std::string(subject_.name), ", depth ", depth, ": ", seen_.size(), " states, ", transitions_,
                    " transitions");
        }
    }

private:
    void expand(const Steps& path) {
        Story story(subject_, 3, 1);
        for (const Step step : path) story.play(step);
        for (const Step step : events()) {
            if (!story.can_play(step)) continue;
            ++transitions_;
            try {
                if (!seen_.insert(in_fork([&] { return visit(story, step); })).second) continue;
                frontier_.emplace_back(path).push_back(step);
            } catch (const Violation& violation) {
                FAIL_CHECK(std::string(violation.what()));
            }
        }
    }

    std::string visit(Story& story, Step step) const {
        story.play(step);
        const std::string fingerprint = story.fingerprint();
        // With all three disks harmed, there may be nothing left to open.
        if (!seen_.contains(fingerprint) && story.harmed_disks() < 3) Operator(story).finish();
        return fingerprint;
    }

    const Subject& subject_;
    std::vector<Steps> frontier_ = openings();
    std::set<std::string> seen_{};
    std::size_t transitions_ = 0;
};

TEST_CASE("no short sequence of events makes a ring with leaders hide or destroy a promised write") {
    Search({"Mirrored", open_ring<presets::Mirrored>}).run();
}

TEST_CASE("no short sequence of events makes a quorum ring hide or destroy a promised write") {
    Search({"Quorum<3, 2, 2>", open_ring<OneQuorum>}).run();
}

} // namespace
#endif
