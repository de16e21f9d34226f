// The laws of size, age and recovery, and their noise floors. See docs/design/soak.md.
#pragma once

#include "cells.hpp"
#include <algorithm>
#include <map>

namespace soak {

struct Check {
    double measured = 0, limit = 0;

    bool fails() const { return measured > limit; }
    double share_of_limit() const { return measured / std::max(limit, 1e-9); }
};

// The keys name a law and a quantity, as in "age files". Each has the worse result of the cell's two lives.
using Checks = std::map<std::string, Check>;

class Laws {
public:
    static Checks judge(const Cell& cell, const Trace& small, const Trace& large) {
        if (!small.finished || !large.finished) return {{"service finish", {1, 0}}};
        Laws laws(cell);
        for (const Trace* trace : {&small, &large}) {
            laws.check_service(*trace);
            laws.check_last_quarter(*trace);
        }
        cell.has_event() ? laws.check_size_of_event(small, large) : laws.check_size(small, large);
        return laws.checks_;
    }

private:
    explicit Laws(const Cell& cell) : cell_(cell) {}

    // Compaction may rewrite 16 bytes or entries for each new one. It does so in bursts, so any quarter may have to pay
    // for earlier writes with two passes over the store.
    double floor(Quantity quantity, const Trace& trace, Phase from, Phase to) const {
        const Counts period = trace.over(from, to), so_far = trace.over(Phase::first, to);
        double compaction = 16 * so_far[put_bytes];
        if (from == to) compaction = std::min(compaction, 4 * period[put_bytes] + 2 * period[live_bytes]);
        Counts floors{};
        floors[read_bytes] = floors[written_bytes] = compaction + 4 * kib * period[operations] + 4 * mib * cell_.size;
        floors[steps] = 16 * so_far[operations];
        floors[syncs] = period[put_bytes] / (32 * kib * cell_.size) + 32;
        floors[pages] = 2 * period[operations];
        floors[files] = floors[descriptors] = 32;
        floors[memory] = cell_.memory_bytes() / 4;
        floors[disk] = std::max(64, 16 * cell_.size) * mib;
        return floors[quantity] * (cell_.is_ring() ? 3 : 1);
    }

    // The amount that `period` would need at the rate of `base`: per operation for work, and per byte for resources.
    static double expected(Quantity quantity, const Counts& base, const Counts& period) {
        const Quantity unit = quantity < files ? operations : live_bytes;
        return base[quantity] / std::max(base[unit], 1.0) * period[unit];
    }

    // Failed requests are cheap, so they must not pass for a low cost. An event may fail the few that are in flight.
    void check_service(const Trace& trace) {
        const double excused = cell_.has_event() ? std::min(trace.in(Phase::third)[errors], 2.0) : 0;
        check("service", errors, trace.over(Phase::first, Phase::paced)[errors] - excused, 0);
    }

    void check_last_quarter(const Trace& trace) {
        const char* const law = cell_.has_event() ? "recovery" : "age";
        const Counts second = trace.in(Phase::second), last = trace.in(Phase::last), idle = trace.in(Phase::idle);
        const auto compare = [&](Quantity quantity) {
            const double noise = floor(quantity, trace, Phase::last, Phase::last);
            check(law, quantity, last[quantity], 1.5 * expected(quantity, second, last) + noise);
        };
        std::ranges::for_each(kinds_of_work, compare);
        std::ranges::for_each(resources, compare);
        check(law, unhealthy, last[unhealthy], 0);
        if (cell_.has("disk")) check("idle", disk, idle[disk], 2 * idle[live_bytes] + 64 * mib);
    }

    void check_size(const Trace& small, const Trace& large) {
        const Counts few = small.over(Phase::second, Phase::last), many = large.over(Phase::second, Phase::last);
        for (const Quantity work : kinds_of_work)
            check("size", work, many[work],
                  2 * expected(work, few, many) + floor(work, large, Phase::second, Phase::last));
    }

    // The work of an event is whatever the third quarter needs beyond the usual work of its operations.
    void check_size_of_event(const Trace& small, const Trace& large) {
        const Counts few = small.in(Phase::third), many = large.in(Phase::third);
        const double factor = cell_.makes_copy() ? 2 * size_factor : 2;
        for (const Quantity work : kinds_of_work) {
            const double small_event = std::max(few[work] - expected(work, small.in(Phase::second), few), 0.0);
            const double usual = expected(work, large.in(Phase::second), many);
            double noise = usual / 2 + floor(work, large, Phase::third, Phase::third);
            if (cell_.makes_copy() && (work == read_bytes || work == written_bytes))
                noise += 2 * many[live_bytes]; // the small copy fits in the cache, and needs no compaction
            check("size", work, many[work] - usual, factor * small_event + noise);
        }
    }

    void check(const std::string& law, Quantity quantity, double measured, double limit) {
        Check& worst = checks_[law + " " + quantity_names[quantity]];
        if (const Check next{measured, limit}; next.share_of_limit() > worst.share_of_limit()) worst = next;
    }

    const Cell& cell_;
    Checks checks_;
};

} // namespace soak
