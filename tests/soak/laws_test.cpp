// Plants violations in made-up traces, and checks the verdicts.
#include <doctest/doctest.h>

#include "child.hpp"
#include "known_failures.hpp"

namespace soak {
namespace {

using enum Phase;

// A steady life, far above the noise floors, except that `quantity` is multiplied by `factor` in `phases`.
Trace life(Quantity quantity = steps, double factor = 1, const std::set<Phase>& phases = {second, third, last}) {
    Trace trace{.finished = true};
    for (const Phase phase : {first, second, third, last, idle, paced}) {
        Counts counts;
        counts.fill(1e12);
        counts[operations] = counts[put_bytes] = 1'000;
        counts[errors] = counts[unhealthy] = 0;
        if (phases.contains(phase)) counts[quantity] = std::max(counts[quantity], 1.0) * factor;
        trace.samples.push_back({phase, counts});
    }
    return trace;
}

std::string failures(const std::string& cell, const Trace& small, const Trace& large) {
    std::string names;
    for (const auto& [name, check] : Laws::judge({cell}, small, large)) names += check.fails() ? name : "";
    return names;
}

TEST_CASE("work may double with size, and a copy may be linear") {
    for (const Quantity work : kinds_of_work) {
        const std::string name = std::string("size ") + quantity_names[work];
        CHECK(failures("disk/queue", life(), life(work, 1.9)) == "");
        CHECK(failures("disk/queue", life(), life(work, 2.1)) == name);
        CHECK(failures("ring/trickle", life(), life(work, 16, {paced})) == "");
        CHECK(failures("ring/trickle/crash", life(work, 2, {third}), life(work, 17, {third})) == name);
        CHECK(failures("ring/trickle/rebuild", life(work, 2, {third}), life(work, 17, {third})) == "");
        CHECK(failures("ring/trickle/rebuild", life(work, 2, {third}), life(work, 257, {third})) == name);
    }
}

TEST_CASE("the last quarter may need half as much again as the second") {
    for (const Quantity cost : {read_bytes, written_bytes, steps, syncs, pages, files, descriptors, memory, disk}) {
        const std::string name = quantity_names[cost];
        CHECK(failures("disk/queue", life(cost, 1.4, {last}), life()) == "");
        CHECK(failures("disk/queue", life(cost, 1.6, {last}), life()) == "age " + name);
        CHECK(failures("disk/queue/crash", life(), life(cost, 1.6, {last})) == "recovery " + name);
    }
    CHECK(failures("disk/queue/purge", life(), life(live_bytes, 0.5, {last})).contains("recovery disk"));
    CHECK(failures("disk/queue", life(), life(disk, 2.1, {idle})) == "idle disk");
}

TEST_CASE("growth below the noise floor passes") {
    CHECK(failures("disk/queue", life(syncs, 1e-12), life(syncs, 1e-11)) == "");
}

TEST_CASE("only an event excuses ill health and a few errors") {
    CHECK(failures("ring/trickle/outage", life(errors, 2, {third}), life(unhealthy, 1, {third})) == "");
    CHECK(failures("ring/trickle/outage", life(), life(unhealthy, 1, {last})) == "recovery health");
    CHECK(failures("ring/trickle/outage", life(), life(errors, 3, {third})) == "service errors");
    CHECK(failures("ring/trickle", life(), life(errors, 1, {third})) == "service errors");
}

TEST_CASE("a life that crashes or hangs becomes a verdict") {
    const Trace crashed = trace_in_child(60, [](const Recorder& record) { record({}), std::raise(SIGKILL); });
    CHECK(crashed.samples.size() == 1);
    CHECK(failures("disk/queue", crashed, life()) == "service finish");
    CHECK(failures("disk/queue", life(), trace_in_child(1, [](const Recorder&) { ::pause(); })) == "service finish");
}

TEST_CASE("a known failure excuses only its own cell, law, quantity and run") {
    const auto parse = [](const char* text) { return KnownFailures(std::istringstream(text), "short"); };
    const auto known = parse("disk/queue age files,disk both why\ndisk/queue age steps long why\n");
    const Checks checks{{"age files", {2, 1}}, {"age disk", {1, 1}}, {"age steps", {2, 1}}, {"size files", {2, 1}}};
    const auto verdicts = known.compare("disk/queue", checks);
    CHECK(verdicts.at("age files") == Verdict::known);
    CHECK(verdicts.at("age disk") == Verdict::fixed);
    CHECK(verdicts.at("age steps") == Verdict::new_failure);
    CHECK(verdicts.at("size files") == Verdict::new_failure);
    CHECK(known.compare("disk/logger", checks).at("age files") == Verdict::new_failure);
    CHECK_THROWS(parse("disk/queue age files both"));
    CHECK_THROWS(parse("disk/misspelled age files both why"));
}

} // namespace
} // namespace soak
