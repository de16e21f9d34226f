// Simulates failing, read-only, full and corrupt disks, both alone and on top of other faults.
#pragma once

#include "../ring_campaign.hpp"

namespace disk_errors {

using namespace kvilt;
using namespace kvilt::testing;

// Followers soon miss more writes than the key logs retain, and catch-up pages are small.
template <class Options>
Options with_short_logs(Options options) {
    if constexpr (auto& replication = options.setting.replication; requires { replication.log_bytes_min; }) {
        replication.log_bytes_min = options.seed / 3 % 3 * 32_KiB;
        replication.catch_up_page_bytes = 1 + options.seed % 89;
    }
    return options;
}

// Several disks may be bad at once. Large values make nodes start new WAL segments.
template <class Options>
Options added_to(Options options) {
    const sim::Faults errors = sim::disk_errors(options.seed, options.setting.partition.nodes.size(), 4);
    options.faults.insert(options.faults.end(), errors.begin(), errors.end());
    options.clients.think_time_max = std::max<Duration>(options.clients.think_time_max, 8ms);
    if (options.seed % 4 == 0) options.clients.value_bytes = 500;
    options.checks_invariants = true;
    return with_short_logs(options);
}

template <class Ring>
ring::Options<Ring> storm(std::uint64_t seed) {
    return added_to(ring::with_faults<Ring>(seed, 3 + seed % 3 / 2));
}

// One disk is bad, and nothing else goes wrong. Rings with leaders have a single client, because simulated coordinators
// do not take turns at elections, so that concurrent requests can fail even on healthy disks.
template <class Ring>
ring::Options<Ring> alone_among(std::uint64_t seed, std::size_t nodes) {
    auto options = ring::without_faults<Ring>(seed, nodes);
    options.link = {.tail_ppm = 0};
    options.clients = {.operations = 15, .keys = 3, .think_time_max = 12ms};
    if (Ring::Parts::has_leader) options.clients = {.clients = 1, .operations = 40, .keys = 3, .think_time_max = 4ms};
    if (seed % 4 == 0) options.clients.value_bytes = 500;
    options.faults = sim::disk_errors(seed, nodes, 1);
    if (seed % 5 == 0) options.gossip = detail::ring::SwimOptions::every(5ms);
    options.checks_invariants = true;
    return options;
}
template <class Ring>
ring::Options<Ring> alone(std::uint64_t seed) {
    return alone_among<Ring>(seed, 3 + seed % 3 / 2);
}

template <auto promise>
std::string sound(const sim::RingVerdict& verdict) {
    return verdict.invariant.empty() ? promise(verdict) : verdict.invariant;
}

template <auto promise, std::uint64_t unknown_max = 0>
std::string available(const sim::RingVerdict& verdict) {
    if (verdict.unknown_writes > unknown_max) return std::to_string(verdict.unknown_writes) + " unknown outcomes";
    return verdict.refused.empty() ? sound<promise>(verdict) : verdict.refused;
}

// Counts the events that a campaign must not lack.
struct Coverage {
    void add(const Message& message) {
        room_checks += message.kind == MessageKind::make_room;
        refusals += message.error == Errc::full;
        if (message.kind == MessageKind::read_catch_up)
            if (const auto request = detail::ring::CatchUpRequest::decode(message.payload);
                request && !request->log_from.empty())
                log_request = request->token;
        if (message.kind == MessageKind::apply_catch_up)
            if (const auto chunk = detail::ring::CatchUpChunk::decode(message.payload))
                copies += chunk->starts_copy && chunk->token == log_request;
    }

    std::uint64_t room_checks = 0, refusals = 0, clock_steps = 0, copies = 0;
    std::uint64_t log_request = 0; // the token of the latest request for entries of a log
};

template <class Ring, auto promise>
void expect_sound_storms(ring::Options<Ring> (*make)(std::uint64_t), std::uint64_t seeds) {
    Coverage seen;
    const auto watched = [&](std::uint64_t seed) {
        auto options = make(seed);
        for (const sim::Fault& fault : options.faults)
            seen.clock_steps +=
                fault.kind == sim::Fault::Kind::clock_jump || fault.kind == sim::Fault::Kind::clock_skew;
        options.tamper = [&](sim::detail::OwnedMessage& sent) {
            seen.add(sent.message());
            return sim::detail::RingNetwork::Fate::send;
        };
        return options;
    };
    const auto tally = ring::expect_no_violation<Ring>({watched, sound<promise>, seeds});
    MESSAGE(seen.room_checks << " requests for room, " << seen.refusals << " refusals for space, " << seen.clock_steps
                             << " clock steps, " << seen.copies << " catch-ups beyond the log");
    if (tally.runs < 60) return;
    CHECK(tally.storage_errors > 2 * tally.runs);
    CHECK(std::min({seen.room_checks, seen.refusals, seen.clock_steps}) > tally.runs / 10);
    if (Ring::Parts::has_leader) CHECK(seen.copies != 0);
}

// With leaders, the write during which the disk fails may have an unknown outcome.
template <class Ring, auto promise>
void expect_no_violation(ring::Options<Ring> (*make_storm)(std::uint64_t) = storm<Ring>,
                         ring::Options<Ring> (*make_alone)(std::uint64_t) = alone<Ring>) {
    expect_sound_storms<Ring, promise>(make_storm, 60);
    constexpr std::uint64_t unknown_max = Ring::Parts::has_leader ? 1 : 0;
    ring::expect_no_violation<Ring>({make_alone, available<promise, unknown_max>, 60});
}

} // namespace disk_errors
