// Tests session guarantees at low consistency levels while nodes stop and are partitioned.
#include <kvilt/ring/session.hpp>
#include <kvilt/testing/detail/checkers/sessions.hpp>
#include <kvilt/testing/detail/laws/test_data.hpp>

#include "../seed.hpp"
#include "ring.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

// Replicas that miss a write stay old.
Slotted open(MemoryWorld& world) {
    auto options = small<Slotted>();
    options.replication.read_repair = ReadRepair::none;
    return Slotted::open("ring", options, world.environment()).value();
}

// Four clients read at level one, and write at different levels, through nodes that change.
template <bool with_sessions>
class Run {
public:
    explicit Run(std::uint64_t run_seed) : random_(run_seed), store_(open(world_)) {
        for (std::uint32_t client = 0; client < 4; ++client)
            clients_.emplace_back(client == 0 ? detail::client_of(store_) : store_.via(NodeId{client}));
    }

    // The first violation, or an empty string.
    std::string violation() {
        for (int step = 0; step < 150; ++step) act();
        return sim::detail::check_keys(recorder_.histories(),
                                       [](const auto& history) { return sim::detail::check_sessions(history); });
    }

    std::size_t answered() const noexcept { return answered_; }

private:
    using Client = decltype(detail::client_of(std::declval<const Slotted&>()));
    using Session = kvilt::Session<detail::RingOf<Slotted>>;
    using Outcome = sim::detail::Operation::Outcome;

    void act() {
        const NodeId node{static_cast<std::uint32_t>(random_.below(5))};
        switch (random_.below(16)) {
        case 0:
            store_.cluster().stop(node).value();
            break;
        case 1:
            for (std::uint32_t n = 0; n < 5; ++n) (void)store_.cluster().start(NodeId{n});
            break;
        case 2:
        case 3:
            cut_off(store_, {node});
            break;
        case 4:
            store_.cluster().faults().heal_all();
            break;
        case 5:
            if (random_.one_in(3)) (void)store_.cluster().repair(); // also removes tombstones
            break;
        default:
            call(static_cast<std::uint32_t>(random_.below(clients_.size())), key(random_.below(2) != 0));
        }
    }

    void call(std::uint32_t number, const std::string& key) {
        auto& client = clients_[number];
        sim::detail::Operation operation{.client = number};
        const std::size_t what = random_.below(8);
        if (what < 5) {
            const auto ticket = recorder_.begin(key, operation, now_us_ += 2);
            const auto read = client.get(key, level::one);
            if (read.ok() && *read) ticket->value = std::stoull(**read);
            finish(ticket, read.ok() ? Outcome::ok : Outcome::failed);
            return;
        }
        const ConsistencyLevel level = random_.one_in(2) ? ConsistencyLevel::one : ConsistencyLevel::standard;
        operation.kind = what == 7 ? sim::detail::Operation::Kind::erase : sim::detail::Operation::Kind::write;
        if (what != 7) operation.value = ++last_value_;
        const auto ticket = recorder_.begin(key, operation, now_us_ += 2);
        const auto written = what == 7 ? client.erase(key, {.level = level})
                                       : client.put(key, std::to_string(last_value_), {.level = level});
        const bool unknown = !written && written.error() == Errc::outcome_unknown;
        finish(ticket, written ? Outcome::ok : unknown ? Outcome::unknown : Outcome::failed);
    }

    void finish(sim::detail::Recorder::Ticket ticket, Outcome outcome) {
        answered_ += outcome == Outcome::ok;
        sim::detail::Recorder::finish(ticket, outcome, now_us_ += 2);
    }

    laws::detail::TestRandom random_;
    MemoryWorld world_;
    Slotted store_;
    std::vector<std::conditional_t<with_sessions, Session, Client>> clients_{};
    sim::detail::Recorder recorder_{};
    std::uint64_t now_us_ = 0;
    std::uint64_t last_value_ = 0;
    std::size_t answered_ = 0;
};

} // namespace

TEST_CASE("a quorum session provides read-your-writes and monotonic reads") {
    MESSAGE("KVILT_SEED=", seed());
    const std::uint64_t runs = from_environment("KVILT_CAMPAIGN", 12);
    std::size_t broken = 0, answered = 0, answered_without = 0;
    for (std::uint64_t n = 0; n < runs; ++n) {
        CAPTURE(n);
        Run<true> sessions(mix(seed(), n));
        CHECK(sessions.violation() == "");
        answered += sessions.answered();
        Run<false> clients(mix(seed(), n));
        broken += !clients.violation().empty();
        answered_without += clients.answered();
    }
    CHECK(broken > 0); // without sessions, the same calls return older data than before
    CHECK(answered > answered_without / 2);
}

TEST_CASE("a session on a leader-based ring falls back to the leader if a replica is stale") {
    MemoryWorld world;
    Leaders store = Leaders::open("ring", small<Leaders>(), world.environment()).value();
    store.put("k", "old").value();
    const auto client = store.via(non_replicas(store, "k")[0]);
    Session session(client);
    cut_off(store, {store.cluster().owners("k")[0]});
    session.put("k", "new").value();
    store.cluster().faults().heal_all();
    CHECK(client.get("k", level::one).value() == "old");
    CHECK(session.get("k", level::one).value() == "new");
}

TEST_CASE("a session asks more replicas only if the first are stale and fails if all are") {
    MemoryWorld world;
    Slotted store = open(world);
    const auto owners = store.cluster().owners("k");
    Session session(store);
    session.put("k", "old").value();
    store.cluster().stop(owners[0]).value();
    session.put("k", "new").value();
    cut_off(store, {owners[0]}); // so that it gets no hints
    store.cluster().start(owners[0]).value();
    CHECK(store.get("k", level::one).value() == "old");
    CHECK(session.fetch("k", {.level = ConsistencyLevel::one}).value().replies == 2);
    store.cluster().stop(owners[1]).value();
    store.cluster().stop(owners[2]).value();
    const auto refused = session.get("k", level::one);
    REQUIRE(refused.error() == Errc::unavailable);
    CHECK(refused.error().message().find("behind what this session has already seen") != std::string::npos);
    CHECK(Session(store).get("k", level::one).value() == "old");
}

TEST_CASE("a full session reads untracked keys from all replicas") {
    MemoryWorld world;
    Slotted store = open(world);
    Session session(store, {.keys_max = 2});
    for (int n = 0; n < 3; ++n) session.put(key(n), value(n)).value();
    CHECK(session.fetch(key(0), {.level = ConsistencyLevel::one}).value().replies == 1);
    CHECK(session.fetch(key(2), {.level = ConsistencyLevel::one}).value().replies == 3);
}
