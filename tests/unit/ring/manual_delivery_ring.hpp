// A ring whose messages are queued until the test delivers them, in any order it chooses.
#pragma once

#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/detail/ring/member/member.hpp>
#include <kvilt/detail/ring/operations/fence_operation.hpp>
#include <kvilt/detail/ring/protocol/owned_message.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/partition/ring.hpp>
#include <kvilt/replication/quorum.hpp>
#include <kvilt/table/none.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace manual_delivery {

using namespace kvilt;
using namespace kvilt::testing;

using EnginePolicies =
    detail::engine::EnginePolicies<memtable::Art<>, log::Written, table::None, conflict::LastWriteWins<>>;
using Ring = detail::ring::RingParts<EnginePolicies, partition::Ring<1>, replication::Quorum<3, 2, 2>>;
using Member = detail::ring::Member<Ring>;
using HeldMessage = std::unique_ptr<detail::ring::OwnedMessage>;

class ManualDeliveryRing final : public Network, public ReplySink {
public:
    explicit ManualDeliveryRing(std::uint32_t nodes = 3)
        : placement_(Ring::Partition::Map({.nodes = nodes}, 3), 3), worlds_(nodes), members_(nodes) {
        for (std::uint32_t node = 0; node < nodes; ++node) {
            worlds_[node] = std::make_unique<MemoryWorld>(MemoryWorld::Options{.seed = node + 1});
            open(node, true);
        }
    }

    Member& operator[](std::uint32_t node) { return *members_[node]; }
    ManualClock& clock(std::uint32_t node) { return worlds_[node]->clock(); }
    const Ring::Placement& placement() const { return placement_; }

    void crash(std::uint32_t node) {
        auto after = worlds_[node]->crash(CrashChoice::nothing_unsynced());
        members_[node].reset();
        worlds_[node] = std::move(after);
        open(node, false);
    }
    // Replaces the disk of a node with an empty one.
    void lose_disk(std::uint32_t node) {
        members_[node].reset();
        worlds_[node] = std::make_unique<MemoryWorld>(MemoryWorld::Options{.seed = node + 100});
        open(node, true);
    }

    // Removes and returns the first waiting message that `wanted` accepts, or null if there is none.
    template <class Wanted>
    HeldMessage take(Wanted wanted) {
        for (auto at = in_flight_.begin(); at != in_flight_.end(); ++at) {
            if (!wanted((*at)->message())) continue;
            HeldMessage held = std::move(*at);
            in_flight_.erase(at);
            return held;
        }
        return nullptr;
    }
    HeldMessage take(MessageKind kind, std::uint32_t to) {
        return take([=](const Message& message) { return message.kind == kind && message.to.number == to; });
    }

    // Delivers a request. Its reply then waits in the network.
    void deliver(const detail::ring::OwnedMessage& held) {
        members_[held.message().to.number]->receive(held.message(), *this);
    }

    // Starts `operation` and delivers all messages, including its replies, until none is left.
    void finish(detail::ring::Operation& operation) {
        operation.start();
        while (!in_flight_.empty()) {
            HeldMessage held = std::move(in_flight_.front());
            in_flight_.pop_front();
            deliver_to(operation, *held);
        }
    }
    void deliver_to(detail::ring::Operation& operation, const detail::ring::OwnedMessage& held) {
        const Message& message = held.message();
        if (message.kind != MessageKind::reply) return deliver(held);
        if (detail::ring::Operation::number_of(message) == operation.number() && !operation.done())
            operation.reply(message);
    }

    Result<void> put(std::uint32_t via, Bytes key, Bytes value) { return write({.key = key, .value = value}, via); }
    Result<void> erase(std::uint32_t via, Bytes key) { return write({.key = key, .kind = RecordKind::tombstone}, via); }
    std::string at(std::uint32_t node, Bytes key) {
        std::string text = "nothing";
        static_cast<void>(members_[node]->replica_store().read(placement_.shard_of(key), key, [&](const Cell& cell) {
            text = conflict::LastWriteWins<>::values(cell) == 0 ? "erased" : std::string(cell.value);
        }));
        return text;
    }

    bool send(const Message& request, ReplySink&) override {
        in_flight_.push_back(std::make_unique<detail::ring::OwnedMessage>(request));
        return true;
    }
    bool reachable(NodeId, NodeId) const override { return true; }
    void reply(const Message& message) override {
        in_flight_.push_back(std::make_unique<detail::ring::OwnedMessage>(message));
    }

private:
    Result<void> write(const detail::ring::WriteRequest& request, std::uint32_t via) {
        Ring::Write operation(members_[via]->coordinator(), request);
        finish(operation);
        return operation.result();
    }

    void open(std::uint32_t node, bool fresh) {
        detail::engine::OptionsOf<EnginePolicies> options;
        options.create = fresh;
        options.log.sync = Sync::every_write;
        const Environment environment = worlds_[node]->environment();
        auto engine = detail::engine::EngineOf<EnginePolicies>::open(options, "node", environment).value();
        const detail::ring::RingContext<Ring> context{placement_, *this, environment};
        members_[node] = Member::open(NodeId{node}, std::move(engine), context).value();
    }

    Ring::Placement placement_;
    std::vector<std::unique_ptr<MemoryWorld>> worlds_;
    std::vector<std::unique_ptr<Member>> members_;
    std::deque<HeldMessage> in_flight_{};
};

} // namespace manual_delivery
