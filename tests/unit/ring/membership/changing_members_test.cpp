// Changes a ring's membership while the network delays, duplicates and drops messages and nodes lose power. Each node
// has its own view of the placement, as if it ran on a separate machine.
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/detail/ring/member/member.hpp>
#include <kvilt/detail/ring/protocol/owned_message.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/partition/scatter_gather.hpp>
#include <kvilt/partition/slots.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/detail/sim/random.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../seed.hpp"
#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using detail::ring::MemberChange;
using detail::ring::MemberState;
using detail::ring::MemberTable;

namespace {

// As in ring::SlottedOf, so that other tests have compiled the nodes already.
using EnginePolicies =
    detail::engine::EnginePolicies<memtable::Art<>, log::Written, table::None, conflict::LastWriteWins<>>;
using Partition = partition::ScatterGather<partition::Slots<64>>;

constexpr std::uint32_t first_nodes = 4;

struct Settings {
    std::uint64_t seed = 1;
    std::uint64_t lost_percent = 1;
    std::uint64_t repeated_percent = 5;
    std::uint64_t crash_ppm = 200;                  // of the steps
    std::function<bool(Message&)> tamper = nullptr; // a planted bug: may change a message, or return false to drop it
};

template <class Replication>
class ChangingRing final : public Network, public ReplySink {
public:
    using Ring = detail::ring::RingParts<EnginePolicies, Partition, Replication>;
    using Member = detail::ring::Member<Ring>;
    using Placement = typename Ring::Placement;

    explicit ChangingRing(Settings settings) : settings_(std::move(settings)), random_(settings_.seed), keys_(40) {
        for (std::uint32_t node = 0; node < first_nodes; ++node) add_node();
    }
    ~ChangingRing() override {
        for (Node& node : nodes_) node.calls.clear();
    }

    // Makes `changes` changes while clients read and write. Returns what went wrong, or an empty text.
    std::string run(int changes) {
        for (std::uint64_t step = 0; (changes > 0 || changing_) && violation_.empty(); ++step) {
            if (step > 4'000'000) return "the changes do not end";
            if (!changing_ && random_.below(2'000) == 0) {
                choose_change();
                --changes;
            }
            act();
        }
        settings_.lost_percent = settings_.repeated_percent = settings_.crash_ppm = 0;
        for (int step = 0; step < 100'000 && violation_.empty(); ++step) act();
        return violation_;
    }

    bool send(const Message& request, ReplySink&) override {
        post(request);
        return true;
    }
    bool reachable(NodeId, NodeId to) const override { return nodes_[to.number].member != nullptr; }
    void reply(const Message& message) override { post(message); }

    std::uint64_t reads = 0, failed_reads = 0, writes = 0, failed_writes = 0, purged = 0, moved = 0, crashes = 0;

private:
    struct Call {
        std::unique_ptr<detail::ring::Operation> operation{};
        std::function<void(detail::ring::Operation*)> done{}; // with null if the node has stopped
        std::uint64_t age = 0;
    };
    struct Node {
        std::unique_ptr<Placement> placement{};
        std::unique_ptr<MemoryWorld> world{};
        std::unique_ptr<Member> member{};
        bool dead = false;                     // for ever
        std::map<std::uint64_t, Call> calls{}; // refer to member
    };
    // The writes of a key are numbered from 1. Every fourth one erases it, the others put their number.
    struct Key {
        std::uint64_t begun = 0;
        std::uint64_t acknowledged = 0;
        bool busy = false; // one call at a time, so that it is clear what a read may return
    };

    // ---- nodes

    static std::unique_ptr<Placement> first_placement() {
        return std::make_unique<Placement>(
            typename Ring::Partition::Map({.nodes = first_nodes}, Replication::replication_factor),
            Replication::replication_factor);
    }
    void add_node() {
        Node& node = nodes_.emplace_back();
        node.world = std::make_unique<MemoryWorld>(MemoryWorld::Options{.seed = settings_.seed + nodes_.size()});
        open(node, true);
        node.member->metadata().set_complete().value();
    }
    // A process that starts knows only what is on its disk.
    void open(Node& node, bool fresh) {
        node.placement = first_placement();
        detail::engine::OptionsOf<EnginePolicies> options;
        options.create = fresh;
        options.log.sync = Sync::every_write;
        const Environment environment = node.world->environment();
        auto engine = detail::engine::EngineOf<EnginePolicies>::open(options, "node", environment).value();
        const detail::ring::RingContext<Ring> context{*node.placement, *this, environment, {}, {}, &clock_};
        node.member = Member::open(id_of(node), std::move(engine), context).value();
    }
    void crash(Node& node) {
        ++crashes;
        auto after = node.world->crash(CrashChoice::seeded(random_.next(), 30));
        auto calls = std::exchange(node.calls, {});
        for (auto& [number, call] : calls) call.done(nullptr);
        calls.clear();
        node.member.reset();
        node.world = std::move(after);
    }
    NodeId id_of(const Node& node) const {
        for (std::uint32_t number = 0;; ++number)
            if (&nodes_[number] == &node) return {number};
    }

    // ---- steps

    void act() {
        if (!in_flight_.empty() && random_.below(100) < 85) return deliver();
        Node& node = nodes_[random_.below(nodes_.size())];
        if (node.dead) return;
        if (node.member == nullptr) {
            if (random_.below(10) == 0) open(node, false);
            return;
        }
        if (random_.chance_ppm(settings_.crash_ppm)) return crash(node);
        grow_old(node);
        if (random_.below(4) != 0)
            call(node, keys_[random_.below(keys_.size())]);
        else
            maintain(node);
    }

    void post(const Message& message) {
        auto held = std::make_unique<detail::ring::OwnedMessage>(message);
        if (settings_.tamper && !settings_.tamper(held->message())) return;
        if (random_.below(100) < settings_.lost_percent) return;
        if (message.kind != MessageKind::update && random_.below(100) < settings_.repeated_percent)
            in_flight_.push_back(std::make_unique<detail::ring::OwnedMessage>(held->message()));
        in_flight_.push_back(std::move(held));
    }
    // Mostly in order: otherwise operations with many steps would hardly ever end.
    void deliver() {
        const std::size_t at = random_.below(10) == 0 ? random_.below(in_flight_.size()) : 0;
        const auto held = std::move(in_flight_[at]);
        in_flight_.erase(in_flight_.begin() + static_cast<std::ptrdiff_t>(at));
        const Message& message = held->message();
        Node& to = nodes_[message.to.number];
        if (to.member == nullptr) return;
        if (message.kind != MessageKind::reply) return to.member->receive(message, *this);
        act_on(to, detail::ring::Operation::number_of(message), [&](Call& of) { of.operation->reply(message); });
    }

    template <class Act>
    void act_on(Node& node, std::uint64_t number, Act act) {
        const auto found = node.calls.find(number);
        if (found == node.calls.end()) return;
        act(found->second);
        if (!found->second.operation->done()) return;
        Call call = std::move(found->second);
        node.calls.erase(found);
        call.done(call.operation.get());
    }
    void grow_old(Node& node) {
        std::vector<std::uint64_t> numbers;
        for (const auto& [number, call] : node.calls) numbers.push_back(number);
        for (const std::uint64_t number : numbers)
            act_on(node, number, [](Call& call) {
                if (++call.age == 100) call.operation->retry();
                if (call.age == 200 && !call.operation->done()) call.operation->expire();
            });
    }
    // done(Op*) as in Call.
    template <class Op, class Done>
    void launch(Node& node, std::unique_ptr<Op> operation, Done done) {
        const std::uint64_t number = operation->number();
        Op* const raw = operation.get();
        node.calls[number] = {.operation = std::move(operation), .done = [raw, done](detail::ring::Operation* of) {
                                  done(of == nullptr ? nullptr : raw);
                              }};
        act_on(node, number, [](Call& call) { call.operation->start(); });
    }

    // ---- clients

    void call(Node& node, Key& key) {
        if (std::exchange(key.busy, true)) return;
        const auto name = std::make_shared<std::string>("key-" + std::to_string(&key - keys_.data()));
        auto& coordinator = node.member->coordinator();
        if (random_.below(2) == 0) {
            const std::uint64_t write = ++key.begun;
            const auto value = std::make_shared<std::string>(std::to_string(write));
            detail::ring::WriteRequest request{.key = *name, .kind = RecordKind::tombstone};
            if (write % 4 != 0) request = {.key = *name, .kind = RecordKind::put, .value = *value};
            launch(node, std::make_unique<typename Ring::Write>(coordinator, request),
                   [this, &key, write, name, value](typename Ring::Write* operation) {
                       key.busy = false;
                       ++writes;
                       if (operation != nullptr && operation->result())
                           key.acknowledged = write;
                       else
                           ++failed_writes;
                   });
        } else {
            launch(node, std::make_unique<typename Ring::Read>(coordinator, *name, ConsistencyLevel::standard),
                   [this, &key, name](typename Ring::Read* operation) {
                       key.busy = false;
                       ++reads;
                       if (operation != nullptr && operation->result())
                           check(key, *name, operation->cell());
                       else
                           ++failed_reads;
                   });
        }
    }
    void check(const Key& key, const std::string& name, const std::optional<Cell>& cell) {
        std::uint64_t seen = 0;
        if (cell && conflict::LastWriteWins<>::values(*cell) != 0) seen = std::stoull(std::string(cell->value));
        const std::uint64_t last_erase = key.begun - key.begun % 4;
        const bool right =
            seen != 0 ? seen >= key.acknowledged : key.acknowledged == 0 || last_erase >= key.acknowledged;
        if (!right && violation_.empty())
            violation_ = name + " has " + std::to_string(seen) + ", but " + std::to_string(key.acknowledged) +
                         " was acknowledged";
    }

    // ---- the operator

    const MemberTable& latest() const {
        const Node* best = &nodes_.front();
        for (const Node& node : nodes_)
            if (node.member != nullptr && node.placement->members().version >= best->placement->members().version)
                best = &node;
        static thread_local MemberTable table;
        return table = best->placement->members();
    }
    bool is_member(const Node& node) const { return node.placement->is_member(id_of(node)); }

    void choose_change() {
        const MemberTable table = latest();
        std::vector<std::uint32_t> present;
        for (std::uint32_t node = 0; node < table.members.size(); ++node)
            if (table.members[node].state == MemberState::present) present.push_back(node);
        const std::uint32_t chosen = present[random_.below(present.size())];
        change_ = {};
        if (present.size() <= Replication::replication_factor || random_.below(2) == 0) {
            change_ = {.kind = MemberChange::Kind::join, .node = {static_cast<std::uint32_t>(nodes_.size())}};
            add_node();
        } else if (Replication::writes == 1 || random_.below(2) == 0) {
            change_ = {.kind = MemberChange::Kind::leave, .node = {chosen}};
        } else {
            change_ = {.kind = MemberChange::Kind::remove, .node = {chosen}};
            if (nodes_[chosen].member != nullptr) crash(nodes_[chosen]);
            nodes_[chosen].dead = true;
        }
        changing_ = true;
    }

    // Several nodes may try to change the members at the same time.
    void maintain(Node& node) {
        const std::uint64_t what = random_.below(100);
        Member& member = *node.member;
        if (what < 3) {
            if (!changing_ || !is_member(node)) return;
            using Change = typename Ring::ChangeMembers;
            launch(node, std::make_unique<Change>(member.coordinator(), change_, 1 + random_.below(6)),
                   [this](Change* operation) {
                       if (operation == nullptr || !operation->result()) return;
                       moved += operation->table().moves.size();
                       if (operation->applied()) change_.kind = MemberChange::Kind::none;
                       if (operation->settled() && change_.kind == MemberChange::Kind::none) changing_ = false;
                   });
        } else if (what < 20) {
            if (!member.receives_shards()) return;
            using Repair = typename Ring::Repair;
            launch(node, std::unique_ptr<Repair>(new Repair(member.receive_shards())), [&node](Repair* operation) {
                if (operation != nullptr && operation->result()) node.member->finish_receiving(*operation).value();
            });
        } else if (what < 22) {
            member.erase_given_up().value();
        } else if (what < 40) {
            const NodeId to{static_cast<std::uint32_t>(random_.below(nodes_.size()))};
            if (&nodes_[to.number] != &node) launch(node, member.deliver_hints_to(to), [](detail::ring::Operation*) {});
        } else if (what < 41 && is_member(node)) {
            using Purge = typename Ring::Purge;
            launch(node, std::make_unique<Purge>(member.coordinator()), [this](Purge* operation) {
                if (operation != nullptr) purged += operation->totals().items;
            });
        }
    }

    Settings settings_;
    sim::detail::DeterministicRandom random_;
    typename Ring::StampClock clock_{{}, 0};
    std::deque<Node> nodes_{};
    std::deque<std::unique_ptr<detail::ring::OwnedMessage>> in_flight_{};
    std::vector<Key> keys_;
    MemberChange change_{};
    bool changing_ = false;
    std::string violation_{};
};

template <class Replication>
std::string run(std::uint64_t from, std::uint64_t count, const Settings& settings = {}, bool prints = true) {
    std::uint64_t reads = 0, failed_reads = 0, writes = 0, failed_writes = 0, purged = 0, moved = 0, crashes = 0;
    for (std::uint64_t n = 0; n < count; ++n) {
        Settings chosen = settings;
        chosen.seed = from + n;
        ChangingRing<Replication> ring(chosen);
        if (const std::string violation = ring.run(8); !violation.empty())
            return "seed " + std::to_string(from + n) + ": " + violation;
        reads += ring.reads, failed_reads += ring.failed_reads, writes += ring.writes, purged += ring.purged;
        failed_writes += ring.failed_writes, moved += ring.moved, crashes += ring.crashes;
    }
    if (prints)
        MESSAGE("reads ", reads, ", failed ", failed_reads, "; writes ", writes, ", failed ", failed_writes,
                "; purged keys ", purged, "; moves ", moved, "; crashes ", crashes);
    return {};
}

} // namespace

TEST_CASE("a read never misses an acknowledged write during membership changes and node deaths") {
    CHECK(run<replication::Quorum<3, 2, 2>>(seed(), 3) == "");
}

TEST_CASE("other quorum configurations keep their guarantees during membership changes") {
    CHECK(run<replication::Quorum<3, 1, 3>>(seed(), 2) == "");
    CHECK(run<replication::Quorum<1, 1, 1>>(seed(), 2) == "");
}
