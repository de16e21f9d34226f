// Checks the histories of real threads while disks turn slow, hang, are quarantined and recover.
#include <kvilt/testing/detail/checkers/linearizability.hpp>

#include "../../../from_environment.hpp"
#include "slow_world.hpp"
#include <atomic>
#include <chrono>

using namespace ring;

namespace {

using Linearizable = assemble<memtable::Art<threads::Many>, log::Written, table::None, partition::Slots<64>,
                              replication::Quorum<3, 2, 2, QuorumMode::linearizable>, conflict::LastWriteWins<>>;

// Moves on to a new key every few operations, which keeps the search for a linearization short.
template <class Store>
class Clients {
public:
    explicit Clients(Store& store) : store_(store) {
        for (std::uint32_t client = 0; client < 4; ++client)
            threads_.emplace_back([this, client](const std::stop_token& stop) {
                while (!stop.stop_requested()) step(client);
            });
    }

    const sim::detail::Histories& finish() {
        threads_.clear();
        return recorder_.histories();
    }
    std::uint64_t succeeded() const { return succeeded_; }

private:
    using Operation = sim::detail::Operation;

    void step(std::uint32_t client) {
        std::unique_lock lock(mutex_);
        const std::uint64_t number = ++operations_;
        const std::string name = key(static_cast<int>(number / 24));
        const bool writes = mix(number) % 2 == 0;
        const auto ticket = recorder_.begin(
            name, {.client = client, .kind = writes ? Operation::Kind::write : Operation::Kind::read, .value = number},
            ++time_);
        lock.unlock();
        sim::detail::ValueId seen = number;
        auto outcome = Operation::Outcome::ok;
        if (writes) {
            if (const auto written = store_.put(name, std::to_string(number)); !written)
                outcome =
                    written.error() == Errc::unavailable ? Operation::Outcome::failed : Operation::Outcome::unknown;
        } else if (const auto read = store_.get(name); read.ok()) {
            seen = *read ? std::stoull(**read) : sim::detail::no_value;
        } else {
            outcome = Operation::Outcome::failed;
        }
        lock.lock();
        ticket->value = seen;
        succeeded_ += outcome == Operation::Outcome::ok;
        sim::detail::Recorder::finish(ticket, outcome, ++time_);
        lock.unlock();
        std::this_thread::sleep_for(std::chrono::microseconds(mix(number, 1) % 2'000));
    }

    Store& store_;
    std::mutex mutex_{};
    sim::detail::Recorder recorder_{};
    std::uint64_t operations_ = 0;
    std::uint64_t time_ = 0; // a logical clock
    std::atomic<std::uint64_t> succeeded_{0};
    std::vector<std::jthread> threads_{};
};

} // namespace

TEST_CASE_TEMPLATE("threads see a linearizable store while its disks stall", Store, Linearizable, SlottedLeaders) {
    SlowWorld world;
    auto options = synced<Store>();
    options.replication.slow_disks = {.request_timeout = 300ms, .disk_timeout = 900ms, .queue_bytes_max = 32_KiB};
    auto store = world.open<Store>(options);
    Clients<Store> clients(store);
    for (std::uint32_t turn = 0; turn < from_environment("KVILT_DISK_STALLS", 4); ++turn) {
        const std::uint32_t node = turn % 3;
        if (turn % 4 == 0) world.hang_device(node);
        if (turn % 4 == 1) world.hang_even_writes(node);
        if (turn % 4 == 2)
            world.hang([=](const Call& call) { return call.kind == CallKind::sync && !is_on(call, node); });
        if (turn % 4 == 3) store.cluster().faults().delay_disk(NodeId{node}, 50ms).value();
        std::this_thread::sleep_for(std::chrono::milliseconds(turn % 4 == 2 ? 400 : 1'200));
        world.heal();
        store.cluster().faults().delay_disk(NodeId{node}, 0s).value();
        const std::uint64_t before = clients.succeeded();
        REQUIRE(eventually([&] { return clients.succeeded() > before + 100; }));
    }
    sim::detail::LinearizabilityChecker<> checker;
    CHECK(sim::detail::check_keys(clients.finish(), checker) == "");
    for (std::uint32_t node = 0; node < 3; ++node)
        CHECK(eventually([&] { return liveness(store, node) == Liveness::alive; }));
}
