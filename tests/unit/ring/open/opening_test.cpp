// Tests common operator mistakes when opening a ring. No data may be lost, and the error must say how to proceed.

#include "../ring.hpp"
#include <map>
#include <optional>
#include <utility>
#include <vector>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

constexpr int keys = 100;

Slotted::Options on_disks(const std::vector<std::string>& directories = {"a", "b", "c"}) {
    Slotted::Options options = small<Slotted>(0);
    std::vector<NodeSpec> nodes;
    for (const std::string& directory : directories) nodes.push_back({.directory = directory});
    options.partition.nodes = NodeList(std::move(nodes));
    return options;
}

int missing(Slotted& store) {
    int count = 0;
    for (int n = 0; n < keys; ++n) count += store.get(key(n)).value() != value(n);
    return count;
}

void make(MemoryWorld& world) {
    auto store = Slotted::open("ring", on_disks(), world.environment()).value();
    for (int n = 0; n < keys; ++n) store.put(key(n), value(n)).value();
    store.close().value();
}

std::string refusal(MemoryWorld& world, const Slotted::Options& options) {
    const auto store = Slotted::open("ring", options, world.environment());
    return store ? "opened" : store.error().message();
}
bool has(const std::string& text, const std::string& part) { return text.find(part) != std::string::npos; }

} // namespace

TEST_CASE("an unmounted disk receives no data and its node resumes once it is mounted") {
    MemoryWorld world;
    make(world);
    std::map<std::string, std::string> disk;
    const std::vector<std::string> files = world.files().list("b").value();
    for (const std::string& name : files) disk[name] = world.contents("b/" + name).value();
    lose_disk(world, "b");
    {
        auto store = Slotted::open("ring", on_disks(), world.environment()).value();
        CHECK(missing(store) == 0);
        const auto health = store.cluster().health();
        REQUIRE(!health.empty());
        CHECK(health.front().kind == HealthProblem::Kind::node_lost);
        CHECK(has(health.front().text, "b contains no data for node 1: mount its disk there"));
        store.put(key(0), "later").value();
        store.put(key(0), value(0)).value();
        while (store.cluster().maintain().more) {
        }
        store.close().value();
    }
    CHECK(world.files().list("b").value().empty());
    for (const auto& [name, text] : disk) world.replace("b/" + name, text).value();
    auto store = Slotted::open("ring", on_disks(), world.environment()).value();
    for (const NodeStatus& node : store.cluster().nodes()) CHECK(node.is_up);
    store.cluster().repair().value();
    CHECK(missing(store) == 0);
    CHECK(store.cluster().health().empty());
}

TEST_CASE("a node added only to the options is rejected and the error points to join()") {
    MemoryWorld world;
    make(world);
    const std::string why = refusal(world, on_disks({"a", "b", "c", "d"}));
    CHECK(has(why, "3 nodes, but the options list 4"));
    CHECK(has(why, "join()"));
    CHECK(!world.files().exists("d").value());
    CHECK(refusal(world, on_disks()) == "opened");
}

TEST_CASE("a ring that is opened without the directories of its nodes asks for them") {
    MemoryWorld world;
    make(world);
    CHECK(has(refusal(world, small<Slotted>(0)), "created with directories in partition.nodes, list them again"));
    auto store = Slotted::open("ring", on_disks(), world.environment()).value();
    CHECK(missing(store) == 0);
}

TEST_CASE("disks with swapped mount points are rejected even after a node has joined") {
    MemoryWorld world;
    make(world);
    {
        auto store = Slotted::open("ring", on_disks(), world.environment()).value();
        store.cluster().join({.directory = "d"}).value();
        store.close().value();
    }
    world.files().rename("d", "e").value();
    world.files().rename("a", "d").value();
    world.files().rename("e", "a").value();
    const std::string why = refusal(world, on_disks());
    CHECK(has(why, "mount the disks at their original paths"));
}

TEST_CASE("a ring opens on a full disk and erases make room") {
    MemoryWorld world;
    Slotted::Options options = small<Slotted>(3);
    const std::string large(10'000, 'x');
    std::optional<Slotted> store = Slotted::open("ring", options, world.environment()).value();
    world.set_capacity(20'000'000);
    int written = 0;
    while (store->put(key(written), large)) ++written;
    store->close().value();
    store.emplace(Slotted::open("ring", options, world.environment()).value());
    for (int n = 0; n < written; ++n) REQUIRE(store->get(key(n)).value() == large);
    for (int n = 0; n < written; n += 2) store->erase(key(n)).value();
    store->compact().value();
    for (int n = 0; n < written / 4; ++n) store->put("new " + key(n), large).value();
}
