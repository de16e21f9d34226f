// Policies and operations with bugs that a test can switch on, to check that the simulation catches them. With the bugs
// off, they behave like the real implementations.
#pragma once

#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/detail/ring/member/member.hpp>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace planted {

using namespace kvilt;
using namespace kvilt::ext;

enum class Bug : std::uint8_t {
    none,
    skips_write_back,
    skips_version_read,
    counts_hints,
    reads_from_one,
    agreement_is_enough, // a read accepts the answer if all replicas that it asked agree
    believes_leader,     // a read accepts any node that claims to be the leader
    counts_at_once,      // a receiver answers, votes and acknowledges before its move has ended
    observes_no_time,
    last_arrival_wins,
    tie_by_arrival,
    value_beats_tombstone,
    drops_a_sibling,
    prunes_at_once,
    timeout_is_unavailable, // a write that times out claims that it had no effect
    counts_hedged_twice,    // once a read has been hedged, a reply also counts for the replicas that are still silent
};

// Used by everything below. Only one ring is simulated at a time.
inline Bug bug = Bug::none;

struct Clock {
    using Options = clocks::Options;
    static constexpr std::string_view name = "planted::Clock";
    static inline bool shared = false; // true: like clocks::ProcessWide
    template <ThreadsTag Threads>
    class Source : public HybridClock<Threads> {
    public:
        using HybridClock<Threads>::HybridClock;
        Result<void> observe(std::uint64_t time, std::uint64_t wall_us) {
            return bug == Bug::observes_no_time ? Result<void>{} : HybridClock<Threads>::observe(time, wall_us);
        }
        void adopt(std::uint64_t time) noexcept {
            if (bug != Bug::observes_no_time) HybridClock<Threads>::adopt(time);
        }
    };
};

struct LastWriteWins : conflict::LastWriteWins<Clock> {
    using Base = conflict::LastWriteWins<Clock>;

    static Cell join(const Cell& a, const Cell& b, std::string& scratch) {
        if (bug == Bug::none) return Base::join(a, b, scratch);
        if (bug == Bug::last_arrival_wins) return b;
        return covers(a, b) ? a : Base::join(b, a, scratch);
    }
    // Replicas keep the present cell if it covers the incoming one.
    static bool covers(const Cell& a, const Cell& b) {
        const auto millisecond = [](const Cell& cell) { return time(cell) >> hybrid_counter_bits >> 10; };
        if (bug == Bug::last_arrival_wins) return a.stamp == b.stamp;
        if (bug == Bug::tie_by_arrival && millisecond(a) == millisecond(b)) return true;
        if (bug == Bug::value_beats_tombstone && values(a) != values(b)) return values(a) > values(b);
        return Base::covers(a, b);
    }
};

struct VectorClock : conflict::VectorClock<> {
    static inline bool prunes_eagerly = false; // not a bug: every purge prunes as much as possible

    static bool needs_pruning(const Cell& cell) {
        if (!prunes_eagerly) return conflict::VectorClock<>::needs_pruning(cell);
        std::string scratch;
        return pruned(cell, scratch).stamp != cell.stamp;
    }
    static Cell join(const Cell& a, const Cell& b, std::string& scratch) {
        const Cell joined = conflict::VectorClock<>::join(a, b, scratch);
        if (bug == Bug::prunes_at_once) {
            std::string stamp;
            const std::string value(joined.value);
            static_cast<void>(pruned(joined, stamp));
            scratch = stamp + value;
            return {joined.kind, Bytes(scratch).substr(0, stamp.size()), Bytes(scratch).substr(stamp.size())};
        }
        return bug == Bug::drops_a_sibling && values(joined) > 1 ? a : joined;
    }
};

// ---- plans of replication policies

inline WritePlan changed_write_plan(WritePlan plan) {
    if (bug == Bug::skips_version_read) plan.version_first = false;
    if (bug == Bug::counts_hints) plan.uses_fallback_nodes = true;
    return plan;
}

inline ReadPlan changed_read_plan(ReadPlan plan) {
    if (bug == Bug::skips_write_back) plan.write_back = plan.repair = false;
    if (bug == Bug::reads_from_one || bug == Bug::believes_leader) plan.needed = 1;
    if (bug == Bug::agreement_is_enough) plan.agreement_is_enough = true;
    return plan;
}

// ---- receivers that do not fetch everything

// A node that receives shards fetches them as if change_fetched(Legs&) had been called, if it is set.
using Legs = std::vector<detail::ring::RepairLeg>;
inline void (*change_fetched)(Legs&) = nullptr;

template <class P, class Coordinator>
class Repair : public detail::ring::RepairOperation<P, Coordinator> {
public:
    using Base = detail::ring::RepairOperation<P, Coordinator>;
    using Base::Base;
    Repair(Coordinator& coordinator, detail::ring::ReplicaStore<P>& replica_store,
           detail::ring::ReplicaComparer<P>& comparer, Legs legs, std::uint64_t moves_version)
        : Base(coordinator, replica_store, comparer, changed(std::move(legs)), moves_version) {}

private:
    static Legs changed(Legs legs) {
        if (change_fetched != nullptr) change_fetched(legs);
        return legs;
    }
};

// ---- receivers in rings with leaders

inline NodeId taken_for_lost = no_node; // receivers do not wait for what this replica has

template <class P, class Coordinator>
class LeaderRequestHandler : public detail::ring::LeaderRequestHandler<P, Coordinator> {
public:
    using Base = detail::ring::LeaderRequestHandler<P, Coordinator>;
    using Base::Base;
    void handle(const Message& request, ReplySink& sink) {
        bug == Bug::counts_at_once ? Base::handle_own(request, sink) : Base::handle(request, sink);
    }
};

template <class Coordinator>
class FollowerRepair : public detail::ring::FollowerRepair<Coordinator> {
public:
    using Base = detail::ring::FollowerRepair<Coordinator>;
    FollowerRepair(Coordinator& coordinator, NodeId node) : Base(coordinator, node) {}
    FollowerRepair(Coordinator& coordinator, NodeId node, typename Base::LocalHandler handler, std::vector<NodeId> lost,
                   std::uint64_t moves_version)
        : Base(coordinator, node, std::move(handler), all_lost(std::move(lost), moves_version), moves_version) {}

private:
    static std::vector<NodeId> all_lost(std::vector<NodeId> lost, std::uint64_t moves_version) {
        if (moves_version != 0 && taken_for_lost != no_node) lost.push_back(taken_for_lost);
        return lost;
    }
};

// ---- client requests in rings without leaders

// Runs the operation `Real`, which is final and so cannot be a base class.
template <class Real>
class Forwarding : public detail::ring::Operation {
public:
    explicit Forwarding(std::unique_ptr<Real> real) : Operation(real->number()), real_(std::move(real)) {}

    void start() override {
        real_->start();
        follow();
    }
    void reply(const Message& message) override {
        real_->reply(message);
        follow();
    }
    void hedge() override {
        real_->hedge();
        follow();
    }
    void retry() override {
        real_->retry();
        follow();
    }
    void expire() override {
        real_->expire();
        follow();
    }
    const std::optional<Cell>& cell() const noexcept { return real_->cell(); }

private:
    void follow() {
        if (real_->done()) finish(real_->result());
    }

    std::unique_ptr<Real> real_;
};

template <class Coordinator>
class Write final : public Forwarding<detail::ring::WriteOperation<Coordinator>> {
public:
    using Real = detail::ring::WriteOperation<Coordinator>;
    Write(Coordinator& coordinator, const detail::ring::WriteRequest& request)
        : Forwarding<Real>(std::make_unique<Real>(coordinator, request)) {}

    void expire() override {
        if (bug == Bug::timeout_is_unavailable) return this->fail(Errc::unavailable, "write", "timed out");
        Forwarding<Real>::expire();
    }
};

template <class Coordinator>
class Read final : public Forwarding<detail::ring::ReadOperation<Coordinator>> {
public:
    using Real = detail::ring::ReadOperation<Coordinator>;
    Read(Coordinator& coordinator, Bytes key, ConsistencyLevel level)
        : Forwarding<Real>(std::make_unique<Real>(coordinator, key, level)), nodes_(coordinator.placement().nodes()) {}

    void hedge() override {
        is_hedged_ = true;
        Forwarding<Real>::hedge();
    }
    void reply(const Message& message) override {
        Forwarding<Real>::reply(message);
        if (bug != Bug::counts_hedged_twice || !is_hedged_) return;
        Message copy = message;
        for (copy.from = NodeId{0}; copy.from.number < nodes_ && !this->done(); ++copy.from.number)
            Forwarding<Real>::reply(copy);
    }

private:
    std::size_t nodes_;
    bool is_hedged_ = false;
};

// `Correct` is a detail::ring::RingParts.
template <class Correct>
struct WithBugs : Correct {
    using Repair = planted::Repair<typename Correct::P, typename Correct::CoordinatorBase>;
    using Write = planted::Write<typename Correct::Coordinator>;
    using Read = planted::Read<typename Correct::Coordinator>;
};
template <class Correct>
    requires Correct::has_leader
struct WithBugs<Correct> : Correct {
    using RequestHandler = LeaderRequestHandler<typename Correct::P, typename Correct::Coordinator>;
    using RepairFollowers = FollowerRepair<typename Correct::Coordinator>;
};

} // namespace planted
