// Clients use a ring from several threads while an operator stops, starts and repairs its nodes.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring.hpp>

#include <doctest/doctest.h>

#include "../env/temporary_directory.hpp"
#include <algorithm>
#include <atomic>
#include <string>
#include <thread>
#include <vector>

using namespace kvilt;

namespace {

using Ring = assemble<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>, partition::Ring<8>,
                      replication::Quorum<3, 2, 2, QuorumMode::sloppy>, conflict::LastWriteWins<clocks::ProcessWide>>;

constexpr int clients = 3;
constexpr int rounds = 400;
constexpr int keys = 40;

std::string key(int client, int number) { return std::to_string(client) + "/" + std::to_string(number % keys); }

} // namespace

TEST_CASE("concurrent clients read their own writes and lose none while the operator disrupts one node at a time") {
    const TemporaryDirectory directory;
    Ring::Options options{.memtable = {.entries_max = 200}, .partition = {.nodes = 5}};
    auto ring = Ring::open(directory / "ring", options).value();
    std::atomic<int> running{clients};
    std::atomic<int> wrong{0};
    std::vector<std::jthread> threads;
    for (int client = 0; client < clients; ++client)
        threads.emplace_back([&, client] {
            for (int i = 0; i < rounds; ++i) {
                wrong += !ring.put(key(client, i), std::to_string(i), level::all).has_value() &&
                         !ring.put(key(client, i), std::to_string(i)).has_value();
                const auto read = ring.get(key(client, i - i % 7));
                wrong += !read.ok() || (*read && std::stoi(**read) > i);
            }
            --running;
        });
    threads.emplace_back([&] {
        for (std::uint32_t turn = 0; running != 0; ++turn) {
            const NodeId node{turn % 5};
            wrong += !ring.cluster().stop(node).has_value();
            (void)ring.cluster().nodes();
            wrong += !ring.cluster().start(node).has_value();
            if (turn % 3 == 0) wrong += !ring.cluster().repair().has_value();
            if (turn % 4 == 0) (void)ring.stats();
        }
    });
    threads.clear();
    CHECK(wrong == 0);
    ring.cluster().repair().value();
    CHECK(ring.cluster().differences().value() == 0);
    for (int client = 0; client < clients; ++client)
        for (int i = rounds - keys; i < rounds; ++i)
            REQUIRE(ring.get(key(client, i), level::all).value() == std::to_string(i));
    ring.close().value();
}

TEST_CASE("a ring's background thread restarts crashed nodes and runs anti-entropy until the store closes") {
    const TemporaryDirectory directory;
    Ring::Options options{.memtable = {.entries_max = 200}, .partition = {.nodes = 5}};
    auto ring = Ring::open(directory / "ring", options).value();
    const auto all_live = [&] {
        const auto nodes = ring.cluster().nodes();
        return std::all_of(nodes.begin(), nodes.end(), [](const NodeStatus& node) { return node.is_up; });
    };
    const MaintainOptions maintenance{.anti_entropy_interval = 0s, .scrub_interval = 0s};
    ring.cluster().maintain_every(100us, maintenance).value();
    std::atomic<int> running{clients};
    std::atomic<int> wrong{0};
    std::vector<std::jthread> threads;
    for (int client = 0; client < clients; ++client)
        threads.emplace_back([&, client] {
            for (int i = 0; i < rounds; ++i)
                while (!ring.put(key(client, i), std::to_string(i))) std::this_thread::yield();
            --running;
        });
    for (std::uint32_t turn = 0; running != 0; ++turn) {
        wrong += !ring.cluster().faults().crash(NodeId{turn % 5}).has_value();
        while (!all_live()) (void)ring.cluster().health(); // only the ring's thread starts it
    }
    threads.clear();
    CHECK(wrong == 0);
    ring.cluster().repair().value();
    for (const HealthProblem& problem : ring.cluster().health()) FAIL_CHECK(problem.text);
    for (int client = 0; client < clients; ++client)
        for (int i = rounds - keys; i < rounds; ++i)
            REQUIRE(ring.get(key(client, i), level::all).value() == std::to_string(i));
    ring.close().value(); // the thread may be working
}
