// Plants a bug for each law of replication policies, and for the rules that stores assume of memtables and stamps.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/replication/leader_follower.hpp>
#include <kvilt/replication/multi_leader.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/testing/laws/conflict.hpp>
#include <kvilt/testing/laws/memtable.hpp>
#include <kvilt/testing/laws/replication.hpp>

#include <doctest/doctest.h>

#include "archetypes.hpp"

using namespace kvilt;
using namespace kvilt::testing;
namespace {

// ---- replication

static_assert(ReadOptions{.level = level::one}.level == ConsistencyLevel::one);

using Linearizable = replication::Quorum<3, 2, 2, QuorumMode::linearizable>;
using Change = void (*)(WritePlan&, ReadPlan&);

// Applies a change to the plans of `Base` at every level.
template <class Base>
struct Changed : Base {
    static inline Change change = nullptr;

    static Result<WritePlan> write_plan(ConsistencyLevel level, const typename Base::Options& options) {
        KVILT_TRY_ASSIGN(plan, Base::write_plan(level, options));
        ReadPlan other;
        change(plan, other);
        return plan;
    }
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const typename Base::Options& options) {
        KVILT_TRY_ASSIGN(plan, Base::read_plan(level, options));
        WritePlan other;
        change(other, plan);
        return plan;
    }
};

template <class Base = Linearizable>
std::string violation_of(Change change) {
    Changed<Base>::change = change;
    return laws::check_replication<Changed<Base>>();
}

template <class Base, ConsistencyLevel flipped>
struct Flipped : Base {
    template <ConsistencyLevel level>
    static constexpr bool offers = Base::template offers<level> != (level == flipped);
};

struct FailsWithIo : archetypes::Replication {
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const Options& options) {
        if (level == ConsistencyLevel::two) return failure(Errc::io, "choose level", "not offered");
        return Replication::read_plan(level, options);
    }
};

// ---- memtable

// Keeps a view of the key of the first record, as std::unordered_map<Bytes, LogRecord*> does.
struct KeepsKeyViews : archetypes::UnorderedIndex {
    using UnorderedIndex::UnorderedIndex;
    LogRecord* put(LogRecord* record) {
        LogRecord* const former = UnorderedIndex::put(record);
        if (former == nullptr) views[std::string(record->key())] = record->key();
        return former;
    }
    LogRecord* find(Bytes key) const {
        LogRecord* const head = UnorderedIndex::find(key);
        return head != nullptr && views.at(std::string(key)) == key ? head : nullptr;
    }
    std::map<std::string, Bytes> views{};
};
// Harmless if `with` is a copy of `head`, but links a record to itself when a write is rolled back.
struct RelinksOnReplace : archetypes::UnorderedIndex {
    using UnorderedIndex::UnorderedIndex;
    void replace(LogRecord* head, LogRecord* with) {
        with->set_older(head->older());
        UnorderedIndex::replace(head, with);
    }
};
struct VisitsTwice : archetypes::UnorderedIndex {
    using UnorderedIndex::UnorderedIndex;
    void for_each(auto&& visit) const { UnorderedIndex::for_each(visit), UnorderedIndex::for_each(visit); }
};
struct PeeksNothing : archetypes::EvictingIndex {
    using EvictingIndex::EvictingIndex;
    LogRecord* peek(Bytes) const { return nullptr; }
};
struct NeedsNothing : archetypes::EvictingIndex {
    using EvictingIndex::EvictingIndex;
    std::size_t bytes_needed(std::size_t) const { return 0; }
};

template <class Index, Capability... provided>
std::string index_violation() {
    return laws::check_memtable<archetypes::MemTable<threads::One, Index, provided...>>(1, 100, 100);
}

// ---- conflict

enum class Bug {
    first_wins,
    greatest_wins,
    hides_time,
    has_context,
    forgets_deadline,
    never_erases,
    trusts_sizes,
    appends_to_scratch,
    empty_is_erased,
    needs_value
};

struct Planted : archetypes::Expiring {
    static inline Bug bug{};

    static Result<Cell> write(const Cell* present, Bytes context, WriteStamp by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        if (bug == Bug::forgets_deadline) by.deadline = no_deadline;
        if (bug == Bug::appends_to_scratch && !scratch.empty()) return Cell{RecordKind::put, scratch, value};
        if (bug == Bug::empty_is_erased && value.empty()) kind = RecordKind::tombstone;
        return Expiring::write(present, context, by, bug == Bug::never_erases ? RecordKind::put : kind, value, scratch);
    }
    static bool covers(const Cell& a, const Cell& b) {
        if (bug == Bug::greatest_wins && a.value != b.value) return a.value > b.value;
        if (bug == Bug::needs_value && values(b) == 1 && b.value.empty()) return a.stamp == b.stamp;
        return bug == Bug::first_wins ? Expiring::covers(b, a) : Expiring::covers(a, b);
    }
    static std::uint64_t time(const Cell& cell) { return bug == Bug::hides_time ? 0 : Expiring::time(cell); }
    static std::string context(const Cell& cell) { return std::string(bug == Bug::has_context ? cell.stamp : ""); }
    static bool well_formed(const Cell& cell) {
        return bug == Bug::trusts_sizes ? cell.kind == RecordKind::put : Expiring::well_formed(cell);
    }
};

struct PrunesValues : conflict::VectorClock<> {
    static Cell pruned(const Cell& cell, std::string& scratch) { return expired(cell, no_deadline - 1, scratch); }
};

} // namespace

TEST_CASE("the replication policies obey the laws") {
    using replication::LeaderFollower, replication::MultiLeader, replication::Quorum;
    const auto check = []<class... Rs>(Rs...) { return (laws::check_replication<Rs>() + ...); };
    CHECK(check(Quorum<>(), Quorum<1, 1, 1>(), Quorum<3, 1, 1>(), Quorum<3, 2, 2, QuorumMode::sloppy>(), Linearizable(),
                Quorum<3, 1, 3, QuorumMode::linearizable>(), LeaderFollower<>(), LeaderFollower<2, Ack::all>(),
                LeaderFollower<3, Ack::async>(), MultiLeader<>(), MultiLeader<3, 1>()) == "");
    CHECK(laws::check_replication<Quorum<>>({.slow_disks = {.request_timeout = 0s}}) ==
          "validate() rejects the options");
}

TEST_CASE("the laws catch plans that do not deliver their level") {
    CHECK(violation_of([](WritePlan&, ReadPlan&) {}) == "");
    CHECK(violation_of([](WritePlan& write, ReadPlan&) { write.needed = 2; }) ==
          "a plan needs fewer replicas than its level names (level all)");
    CHECK(violation_of([](WritePlan&, ReadPlan& read) { read.needed = 4; }).starts_with("a plan needs more replicas"));
    CHECK(violation_of([](WritePlan& write, ReadPlan&) { write.versions_needed = 0; }).starts_with("version_first is"));
    CHECK(
        violation_of([](WritePlan&, ReadPlan& read) { read.write_back_needed = 0; }).starts_with("write_back is set"));
    using enum ConsistencyLevel;
    CHECK(laws::check_replication<Flipped<Linearizable, two>>().starts_with("a level that is not offered has a plan"));
    CHECK(
        laws::check_replication<Flipped<archetypes::Replication, two>>().starts_with("a level that is offered has no"));
    CHECK(laws::check_replication<Flipped<Linearizable, linearizable>>().starts_with("offers<linearizable> disagrees"));
    CHECK(laws::check_replication<FailsWithIo>().contains("another error than Errc::invalid_argument"));
}

TEST_CASE("the laws catch plans that do not deliver the policy's capabilities") {
    CHECK(violation_of([](WritePlan&, ReadPlan& read) { read.needed = 1; }).contains("a replica in common"));
    CHECK(
        violation_of([](WritePlan& write, ReadPlan&) { write.uses_fallback_nodes = true; }).contains("fallback nodes"));
    CHECK(violation_of([](WritePlan& write, ReadPlan&) { write.needed = 3; }).starts_with("the plans disagree with"));
    CHECK(violation_of([](WritePlan& write, ReadPlan&) {
              write.version_first = false;
          }).contains("newest version first"));
    CHECK(violation_of([](WritePlan&, ReadPlan& read) { read.write_back = false; }).contains("write its result back"));
    using WaitsForAll = replication::LeaderFollower<3, Ack::all>;
    CHECK(violation_of<WaitsForAll>([](WritePlan&, ReadPlan& read) { read.needed = 1; }).contains("a deposed leader"));
}

TEST_CASE("the laws catch an index that keeps views of freed keys, repeats keys or misleads the evictor") {
    CHECK(index_violation<KeepsKeyViews>().starts_with("the index reads the key of a record that is no longer a head"));
    CHECK(index_violation<VisitsTwice>().starts_with("for_each() does not visit each key once"));
    CHECK(index_violation<PeeksNothing, Capability::evicting>().starts_with("peek() disagrees with find()"));
    CHECK(index_violation<NeedsNothing, Capability::evicting>().starts_with("bytes_needed() is less than"));
}

TEST_CASE("the laws catch an index whose replace() breaks a rollback") {
    CHECK(index_violation<RelinksOnReplace>().starts_with("replace() changes the version chain"));
}

TEST_CASE("the laws catch stamps that the ring would misread") {
    const auto violation = [](Bug bug) {
        Planted::bug = bug;
        return laws::check_conflict<Planted>();
    };
    CHECK(violation(Bug::first_wins).starts_with("a later write does not replace an earlier one"));
    CHECK(violation(Bug::greatest_wins).starts_with("a later write does not replace an earlier one"));
    CHECK(violation(Bug::hides_time).starts_with("time() must return WriteStamp::time"));
    CHECK(violation(Bug::has_context).starts_with("context() is not empty"));
    CHECK(violation(Bug::forgets_deadline).starts_with("deadline() does not return WriteStamp::deadline"));
    CHECK(violation(Bug::never_erases).starts_with("an erase does not produce a tombstone"));
    CHECK(violation(Bug::trusts_sizes).starts_with("well_formed() accepts a stamp that is shorter"));
    CHECK(violation(Bug::appends_to_scratch).starts_with("write() depends on the previous contents of the scratch"));
    CHECK(violation(Bug::empty_is_erased).starts_with("a put does not store an empty or binary value"));
    CHECK(laws::check_conflict<PrunesValues>().starts_with("pruned() does not keep the values"));

    Planted::bug = Bug::needs_value;
    std::vector<laws::detail::OwnedCell> cells;
    std::string scratch;
    for (const std::uint64_t time : {1U, 2U})
        cells.emplace_back(Planted::write(nullptr, {}, {.time = time}, RecordKind::put, "v", scratch).value());
    CHECK(laws::check_conflict<Planted>(cells).starts_with("covers() needs the value of its second argument"));
}
