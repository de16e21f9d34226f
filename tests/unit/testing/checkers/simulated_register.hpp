// Simulates a register, either correct or with a rare bug, and records its clients' history.
#pragma once

#include <kvilt/testing/detail/checkers/operations.hpp>
#include <kvilt/testing/detail/sim/event_queue.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

enum class Bug { none, stale_read, lost_write, dirty_read };

// Each operation takes effect at a moment between its start and its end. An operation without answer takes effect at a
// moment after its start, or never.
class SimulatedRegister {
public:
    struct Options {
        std::uint64_t seed = 1;
        Bug bug = Bug::none;
        bool swaps = false; // also make compare-and-set operations
        std::uint32_t clients = 4;
        std::size_t operations = 10; // per client
    };

    explicit SimulatedRegister(const Options& options) : options_(options), random_(options.seed) {}

    const kvilt::testing::sim::detail::Operations& run() {
        for (std::uint32_t client = 0; client < options_.clients; ++client) begin(client, options_.operations);
        queue_.run();
        return recorder_.histories().at("key");
    }

private:
    using Operation = kvilt::testing::sim::detail::Operation;
    using Ticket = kvilt::testing::sim::detail::Recorder::Ticket;

    // True once in `odds` calls, if the register has this bug.
    bool bug_shows(Bug bug, std::uint64_t odds) { return options_.bug == bug && random_.below(odds) == 0; }

    void begin(std::uint32_t client, std::size_t left) {
        if (left == 0) return;
        queue_.after(1 + random_.below(30), [this, client, left] {
            Operation operation{.client = client};
            const std::uint64_t kind = random_.below(20);
            if (kind < 8) {
                operation.kind = Operation::Kind::write;
                operation.value = ++values_;
            } else if (kind == 8) {
                operation.kind = Operation::Kind::erase;
            } else if (options_.swaps && kind < 13) {
                operation.kind = Operation::Kind::compare_and_set;
                operation.value = ++values_;
                operation.expected = random_.below(3) != 0 ? value_ : previous_;
            }
            const Ticket ticket = recorder_.begin("key", operation, queue_.now_us());
            const std::uint64_t effect_us = random_.heavy_tailed(10, 500);
            if (random_.below(12) == 0)
                lose_answer(ticket, effect_us);
            else
                queue_.after(effect_us, [this, ticket] { answer(ticket); });
            queue_.after(effect_us + 40, [this, client, left] { begin(client, left - 1); });
        });
    }

    void lose_answer(Ticket ticket, std::uint64_t effect_us) {
        if (options_.bug == Bug::dirty_read && ticket->changes()) {
            pending_ = ticket->leaves(); // readable for a while, then gone
            queue_.after(effect_us, [this] { pending_ = 0; });
        } else if (random_.below(2) == 0) {
            queue_.after(effect_us * 4, [this, ticket] { take_effect(ticket); });
        }
    }

    void answer(Ticket ticket) {
        const bool lost = ticket->changes() && bug_shows(Bug::lost_write, 20);
        if (!lost) take_effect(ticket);
        queue_.after(random_.below(40),
                     [this, ticket] { recorder_.finish(ticket, Operation::Outcome::ok, queue_.now_us()); });
    }

    void take_effect(Ticket ticket) {
        switch (ticket->kind) {
        case Operation::Kind::read:
            ticket->value = bug_shows(Bug::stale_read, 20) ? previous_ : value_;
            if (pending_ != 0 && bug_shows(Bug::dirty_read, 2)) ticket->value = pending_;
            break;
        case Operation::Kind::compare_and_set:
            ticket->swapped = ticket->expected == value_;
            if (ticket->swapped) set(ticket->value);
            break;
        default:
            set(ticket->leaves());
        }
    }

    void set(kvilt::testing::sim::detail::ValueId value) {
        previous_ = value_;
        value_ = value;
    }

    Options options_;
    kvilt::testing::sim::detail::DeterministicRandom random_;
    kvilt::testing::sim::detail::EventQueue queue_{};
    kvilt::testing::sim::detail::Recorder recorder_{};
    kvilt::testing::sim::detail::ValueId values_ = 0;
    kvilt::testing::sim::detail::ValueId value_ = 0;
    kvilt::testing::sim::detail::ValueId previous_ = 0;
    kvilt::testing::sim::detail::ValueId pending_ = 0;
};
