// Checks the history of one key on asynchronously replicated servers, such as a Redis Cluster.
#pragma once

#include <kvilt/testing/detail/checkers/linearizability.hpp>
#include <kvilt/testing/detail/checkers/write_history.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

namespace faults {

using kvilt::testing::sim::detail::Operation;
using kvilt::testing::sim::detail::Operations;

// A replica took over the key at some time between `begin_us` and `end_us`. It had certainly all that was acknowledged
// before `copied_us`.
struct Failover {
    std::uint64_t copied_us = 0;
    std::uint64_t begin_us = 0;
    std::uint64_t end_us = 0;
};

// What a failover may do: the key goes back to a value that it had at `copied_us` or later, and until `end_us` a read
// may return any such value, because two servers answer. Everything else must be linearizable: what was answered
// before, and what begins after, if one of these values was there at first. A write that is in flight at `end_us` is
// either lost with the old primary, or executed by the new one before its response. No read ever returns a value of a
// write that has failed.
class FailoverChecker {
public:
    // Returns the violation, or an empty string. Each value must be written only once.
    std::string check(const Operations& operations, const Failover& failover) {
        const kvilt::testing::sim::detail::WriteHistory writes(operations);
        if (!writes.violation().empty()) return writes.violation();
        lost_ = false;
        for (const Operation& read : reads_in(operations)) {
            const auto copied = [&](const kvilt::testing::sim::detail::WriteEvent& write) {
                return write.operation()->end_us < failover.copied_us && write.operation()->before(read);
            };
            if (std::string wrong = writes.contradiction(read, writes.acknowledged(), copied); !wrong.empty())
                return "older than a failover allows: " + wrong;
        }
        if (std::string wrong = linearizable_(until(operations, failover.begin_us)); !wrong.empty())
            return "before the failover: " + wrong;
        if (std::string wrong = check_rest(operations, failover.end_us); !wrong.empty()) return wrong;
        lost_ = loses_writes(operations, failover);
        return {};
    }

    // Whether the last history shows that an acknowledged write was lost: it cannot be explained by reads of a server
    // that did not know its successor yet.
    bool lost() const noexcept { return lost_; }

private:
    static Operation::Kind kind_that_leaves(kvilt::testing::sim::detail::ValueId value) {
        return value == kvilt::testing::sim::detail::no_value ? Operation::Kind::erase : Operation::Kind::write;
    }

    // All values that clients have seen.
    static Operations reads_in(const Operations& operations) {
        Operations reads;
        for (Operation one : operations) {
            if (one.outcome != Operation::Outcome::ok) continue;
            const bool compared = one.kind == Operation::Kind::compare_and_set && one.swapped;
            if (!compared && one.kind != Operation::Kind::read) continue;
            if (compared) one.value = one.expected;
            one.kind = Operation::Kind::read;
            reads.push_back(one);
        }
        return reads;
    }

    // The history as it was known at this time.
    static Operations until(const Operations& operations, std::uint64_t end_us) {
        Operations known;
        for (Operation one : operations) {
            if (one.start_us > end_us) continue;
            if (one.outcome == Operation::Outcome::ok && one.end_us >= end_us) {
                one.outcome = Operation::Outcome::unknown;
                one.swapped = true;
            }
            known.push_back(one);
        }
        return known;
    }

    bool loses_writes(const Operations& operations, const Failover& failover) {
        Operations rest;
        for (const Operation& one : operations)
            if (one.changes() || one.end_us < failover.begin_us || one.start_us > failover.end_us) rest.push_back(one);
        return !linearizable_(rest).empty();
    }

    // Operations that start after the failover must be linearizable from some value that survived it. A synthetic first
    // operation writes that value at 1 us. Writes in flight start at 0 us, so ordering them first models their loss.
    std::string check_rest(const Operations& operations, std::uint64_t end_us) {
        Operations rest{{.kind = Operation::Kind::write, .start_us = 1, .end_us = 1}};
        for (Operation one : operations) {
            if (one.start_us > end_us || one.outcome == Operation::Outcome::unknown) {
                rest.push_back(one);
            } else if (one.outcome == Operation::Outcome::ok && one.changes() && one.end_us >= end_us) {
                one.start_us = 0;
                rest.push_back(one);
                // The old primary may have held the expected value.
                if (one.kind == Operation::Kind::compare_and_set)
                    rest.push_back({.kind = kind_that_leaves(one.expected), .value = one.expected, .end_us = 0});
            }
        }
        std::vector<kvilt::testing::sim::detail::ValueId> survivors{
            kvilt::testing::sim::detail::no_value, kvilt::testing::sim::detail::never_us}; // the last: unseen
        for (const Operation& one : rest) {
            if (one.kind == Operation::Kind::read) survivors.push_back(one.value);
            if (one.kind == Operation::Kind::compare_and_set && one.swapped) survivors.push_back(one.expected);
        }
        std::sort(survivors.begin(), survivors.end());
        survivors.erase(std::unique(survivors.begin(), survivors.end()), survivors.end());
        std::string wrong;
        for (const kvilt::testing::sim::detail::ValueId survivor : survivors) {
            rest[0].value = survivor;
            rest[0].kind = kind_that_leaves(survivor);
            wrong = linearizable_(rest);
            if (wrong.empty()) return {};
        }
        return "after the failover: " + wrong;
    }

    kvilt::testing::sim::detail::LinearizabilityChecker<> linearizable_{};
    bool lost_ = false;
};

} // namespace faults
