// Checks that nodes keep using the directory in which the ring was opened, even when they are restarted later.

#include <kvilt/destroy.hpp>

#include "../../env/temporary_directory.hpp"
#include "../isolation/slow_world.hpp"
#include "../ring.hpp"
#include <filesystem>
#include <fstream>
#include <unistd.h>

using namespace kvilt;
using namespace kvilt::testing;
using namespace ring;

namespace {

void fill(Slotted& store) {
    for (int i = 0; i < 100; ++i) store.put(key(i), value(i)).value();
}
void check_complete(Slotted& store) {
    for (const HealthProblem& problem : store.cluster().health()) FAIL_CHECK(problem.text);
    CHECK(store.cluster().differences().value() == 0);
    for (int i = 0; i < 100; ++i) REQUIRE(store.get(key(i)).value() == value(i));
}

void copy_directory(const std::string& from, const std::string& to) {
    using enum std::filesystem::copy_options;
    std::filesystem::copy(from, to, recursive | copy_symlinks);
}

void check_opens_complete(const std::string& directory, const Slotted::Options& options) {
    auto store = Slotted::open(directory, options).value();
    check_complete(store);
    store.close().value();
}

// Returns the message.
std::string check_refused(const std::string& directory, const Slotted::Options& options) {
    const auto opened = Slotted::open(directory, options);
    REQUIRE(!opened);
    CHECK(opened.error() == Errc::incompatible);
    return opened.error().message();
}

// Three nodes in root/ring, and a fourth in root/fourth.
void make_ring_with_external_node(const TemporaryDirectory& root) {
    auto store = Slotted::open(root / "ring", {.partition = {.nodes = 3}}).value();
    fill(store);
    store.cluster().join({.directory = root / "fourth"}).value();
    store.close().value();
}

} // namespace

TEST_CASE("relative directories of nodes are resolved once and a renamed ring keeps its nodes") {
    const TemporaryDirectory root;
    kvilt::detail::PosixFileSystem files;
    files.create_directory(root / "elsewhere").value();
    REQUIRE(::chdir(root.path().c_str()) == 0);
    auto options = small<Strict>();
    options.partition.nodes = {{}, {}, {}, {.directory = "disks/3"}, {.directory = "disks/4"}};
    {
        auto store = Strict::open("ring", options).value();
        for (int i = 0; i < 100; ++i) store.put(key(i), value(i)).value();
        REQUIRE(::chdir((root / "elsewhere").c_str()) == 0);
        files.rename("../ring", "../renamed").value();
        CHECK(store.cluster().health().empty());
        for (const std::uint32_t node : {0u, 3u}) {
            store.cluster().faults().crash(NodeId{node}).value();
            store.cluster().start(NodeId{node}).value();
            store.cluster().faults().crash(NodeId{node}).value();
            store.cluster().rebuild(NodeId{node}).value();
        }
        for (int i = 0; i < 100; ++i) REQUIRE(store.get(key(i)).value() == value(i));
        store.close().value();
    }
    CHECK(files.list(".").value().empty());
    REQUIRE(::chdir("..") == 0);
    CHECK_FALSE(files.exists("ring").value());
    auto again = Strict::open("renamed", options).value();
    for (const NodeStatus& node : again.cluster().nodes()) CHECK(node.is_up);
    for (int i = 0; i < 100; ++i) REQUIRE(again.get(key(i)).value() == value(i));
    REQUIRE(::chdir("/") == 0);
}

TEST_CASE("a joining node never takes another node's directory regardless of user-chosen names") {
    const TemporaryDirectory root;
    auto store = Slotted::open(root / "ring", {.partition = {.nodes = 3}}).value();
    fill(store);
    store.cluster().join({.directory = root / "ring/node-5"}).value();
    store.cluster().join().value(); // would be number 5
    store.cluster().replace(NodeId{1}, {.directory = root / "ring/node-7"}).value();
    store.cluster().join().value();
    check_complete(store);
    for (const char* taken : {"ring/node-0", "ring/node-0/inside", "ring/node-5/../node-5/inside"})
        CHECK(!store.cluster().join({.directory = root / taken}));
    check_complete(store);
}

TEST_CASE("a ring with changed membership opens from any working directory and its copy is independent") {
    const TemporaryDirectory root;
    kvilt::detail::PosixFileSystem files;
    files.create_directory(root / "elsewhere").value();
    Slotted::Options options;
    REQUIRE(::chdir(root.path().c_str()) == 0);
    options.partition.nodes = {{.directory = "ring/first"}, {.directory = "second"}, {}};
    {
        auto store = Slotted::open("ring", options).value();
        fill(store);
        store.cluster().join({.directory = "ring/extra"}).value();
        store.close().value();
    }
    REQUIRE(::chdir("elsewhere") == 0);
    options.partition.nodes = {{.directory = "../ring/first"}, {.directory = "../second"}, {}};
    {
        auto store = Slotted::open("../ring", options).value();
        check_complete(store);
        for (const char* own : {"../ring/first", "../second"}) // where they are already
            CHECK(!store.cluster().replace({own[3] == 's'}, {.directory = own}));
        check_complete(store);
        store.cluster().replace(NodeId{1}, {.directory = "../ring/second"}).value();
        store.close().value();
    }
    REQUIRE(::chdir("/") == 0);
    std::filesystem::copy(root / "ring", root / "copy", std::filesystem::copy_options::recursive);
    for (const char* one : {"copy", "ring", "copy", "ring"}) {
        auto store = Slotted::open(root / one, {}).value();
        check_complete(store);
        store.close().value();
    }
}

TEST_CASE("a rebuild deletes only the node's files even at the root of a disk") {
    const TemporaryDirectory root;
    std::filesystem::create_directories(root / "disk/lost+found");
    std::filesystem::create_directories(root / "joined/lost+found");
    auto store = Slotted::open(root / "ring", {.partition = {.nodes = {{.directory = root / "disk"}, {}, {}}}}).value();
    fill(store);
    std::filesystem::create_directories(root / "disk/photos");
    std::ofstream(root / "disk/photos/one") << "a photo";
    std::ofstream(root / "disk/notes") << "a note";
    store.cluster().rebuild(NodeId{0}).value();
    store.cluster().join({.directory = root / "joined"}).value();
    check_complete(store);
    CHECK(std::filesystem::exists(root / "disk/photos/one"));
    CHECK(std::filesystem::exists(root / "disk/notes"));
    CHECK(std::filesystem::exists(root / "disk/lost+found"));
}

TEST_CASE("a copy of a ring's directory never uses the original's nodes however it refers to them") {
    const TemporaryDirectory root;
    Slotted::Options options{.partition = {.nodes = 3}};
    SUBCASE("by the member table") { make_ring_with_external_node(root); }
    SUBCASE("by the options") { options.partition.nodes = {{}, {}, {.directory = root / "third"}}; }
    SUBCASE("by options that name a directory inside the original") {
        options.partition.nodes = {{}, {}, {.directory = root / "ring/disks/third"}};
    }
    SUBCASE("by a symbolic link") {
        for (const char* directory : {"ring", "third"}) std::filesystem::create_directories(root / directory);
        std::filesystem::create_directory_symlink(root / "third", root / "ring/node-2");
    }
    {
        auto store = Slotted::open(root / "ring", options).value();
        fill(store);
        store.close().value();
    }
    copy_directory(root / "ring", root / "copy");
    CHECK_FALSE(check_refused(root / "copy", options).contains("remove"));
    check_opens_complete(root / "ring", options);
}

TEST_CASE("a renamed ring keeps its external nodes while a copy is rejected") {
    const TemporaryDirectory root;
    make_ring_with_external_node(root);
    std::filesystem::create_directory_symlink(root / "ring", root / "link");
    check_opens_complete(root / "link", {});
    check_opens_complete(root / "ring", {});
    std::filesystem::rename(root / "ring", root / "renamed");
    copy_directory(root / "renamed", root / "ring");
    check_refused(root / "ring", {});
    check_opens_complete(root / "renamed", {});
}

TEST_CASE("a ring moved to another file system opens after following the error's advice") {
    const TemporaryDirectory root;
    make_ring_with_external_node(root);
    copy_directory(root / "ring", root / "moved");
    std::filesystem::remove_all(root / "ring");
    CHECK(check_refused(root / "moved", {}).ends_with("remove " + root / "fourth/OWNER"));
    std::filesystem::remove(root / "fourth/OWNER");
    check_opens_complete(root / "moved", {});
    CHECK(std::filesystem::exists(root / "fourth/OWNER"));
}

TEST_CASE("a copy of a ring that includes copies of its external nodes is independent") {
    const TemporaryDirectory root;
    const auto options = [&](const std::string& site) {
        return Slotted::Options{.partition = {.nodes = {{}, {}, {.directory = root / site.c_str() + "/third"}}}};
    };
    {
        auto store = Slotted::open(root / "a/ring", options("a")).value();
        fill(store);
        store.close().value();
    }
    copy_directory(root / "a", root / "b");
    for (const std::string site : {"b", "a", "b"}) check_opens_complete(root / site.c_str() + "/ring", options(site));
}

TEST_CASE("following the advice of health() loses no key after a copy has overtaken a ring") {
    const TemporaryDirectory root;
    make_ring_with_external_node(root);
    copy_directory(root / "ring", root / "copy");
    std::filesystem::remove(root / "fourth/OWNER"); // as with release 0.6.0
    check_opens_complete(root / "copy", {});
    std::filesystem::remove(root / "fourth/OWNER");
    {
        auto store = Slotted::open(root / "ring", {}).value();
        const std::string advice = store.cluster().health().front().text;
        CHECK(advice.contains("out of the way"));
        CHECK_FALSE(advice.contains("back, or rebuild"));
    }
    std::filesystem::rename(root / "fourth", root / "aside");
    auto store = Slotted::open(root / "ring", {}).value();
    store.cluster().rebuild(NodeId{4}).value();
    store.cluster().repair().value();
    check_complete(store);
}

TEST_CASE("node directories stay small if short-lived processes only read the ring") {
    MemoryWorld world;
    for (int run = 0; run < 60; ++run) {
        auto store = Strict::open("ring", small<Strict>(3), world.environment()).value();
        if (run == 0) store.put(key(0), value(0)).value();
        REQUIRE(store.get(key(0)).value() == value(0));
        if (run % 3 != 0) store.close().value();
        REQUIRE(world.files().list("ring/node-0").value().size() <= 16);
    }
}

TEST_CASE("a ring that exists fails error_if_exists until destroy has removed all of its nodes") {
    const TemporaryDirectory root;
    make_ring_with_external_node(root);
    const Slotted::Options fresh{.partition = {.nodes = 3}, .error_if_exists = true};
    const auto refused = [&] {
        const auto opened = Slotted::open(root / "ring", fresh);
        return !opened && opened.error() == Errc::exists;
    };
    CHECK(refused());
    std::filesystem::remove(root / "ring/CURRENT");
    CHECK(refused());
    std::filesystem::rename(root / "fourth", root / "unmounted");
    CHECK(!kvilt::destroy(root / "ring"));
    std::filesystem::rename(root / "unmounted", root / "fourth");
    kvilt::destroy(root / "ring").value();
    CHECK(!std::filesystem::exists(root / "ring"));
    CHECK(std::filesystem::is_empty(root / "fourth"));
    CHECK(!Slotted::open(root / "ring", fresh).value().contains(key(1)).value());
}

TEST_CASE("destroy leaves no node behind that would bring a ring's data back") {
    const TemporaryDirectory root;
    const Slotted::Options options{.partition = {.nodes = {{}, {.directory = root / "1"}, {.directory = root / "2"}}}};
    {
        auto store = Slotted::open(root / "ring", options).value();
        fill(store);
        store.close().value();
    }
    const auto refused = kvilt::destroy(root / "ring", {.node_directories = {root / "1"}});
    REQUIRE(!refused);
    CHECK(refused.error().message().contains("only 2 of the 3"));
    check_opens_complete(root / "ring", options);

    auto formats = detail::engine::Manifest::read(Environment::system(), root / "ring").value().state().formats;
    std::erase_if(formats, [](const auto& format) { return format.first == "partition layout"; });
    CHECK(detail::removal::initial_node_count(formats) == 3); // as with partition::Single, whose layout is empty

    kvilt::destroy(root / "ring", {.node_directories = {root / "1", root / "2"}}).value();
    CHECK(!Slotted::open(root / "ring", options).value().contains(key(1)).value());
}

TEST_CASE("options that name a directory which the ring has never used are reported") {
    const TemporaryDirectory root;
    const auto options = [&](const char* first) {
        return Slotted::Options{.partition = {.nodes = {{.directory = root / first}, {}, {}}}};
    };
    auto store = Slotted::open(root / "ring", options("old")).value();
    fill(store);
    store.cluster().replace(NodeId{0}, {.directory = root / "new"}).value();
    store.close().value();
    std::filesystem::create_directory_symlink(root / "new", root / "link");
    for (const char* first : {"old", "new", "link"}) check_opens_complete(root / "ring", options(first));
    store = Slotted::open(root / "ring", options("edited")).value();
    CHECK(store.cluster().health().at(0).kind == HealthProblem::Kind::node_misplaced);
    store.cluster().replace(NodeId{0}, {.directory = root / "edited"}).value();
    check_complete(store);
}

TEST_CASE("an unused directory is reported at any position in the options, with or without the history") {
    namespace fs = std::filesystem;
    const TemporaryDirectory root;
    const auto options = [&](const std::array<std::string, 3>& names) {
        std::vector<NodeSpec> nodes;
        for (const std::string& name : names) nodes.push_back({.directory = root / name.c_str()});
        return Slotted::Options{.partition = {.nodes = NodeList(nodes)}};
    };
    auto store = Slotted::open(root / "ring", options({"a", "b", "c"})).value();
    fill(store);
    store.cluster().replace(NodeId{1}, {.directory = root / "d"}).value();
    const NodeId joined = store.cluster().join({.directory = root / "e"}).value().node;
    store.cluster().leave(NodeId{0}).value();
    store.close().value();
    for (const char* failed : {"a", "b"}) fs::remove_all(root / failed);
    copy_directory(root / "e", root / "copy");
    fs::create_directory(root / "empty");
    for (const char* lost : {"nothing", "ring/KVILT-DIRECTORIES", "ring"})
        for (const std::uint32_t position : {0U, 1U, 2U})
            for (const std::string unused : {"copy", "empty", "absent"}) {
                INFO(std::string(lost), " ", position, " ", unused);
                std::array<std::string, 3> names{"e", "d", "c"};
                names[position] = unused;
                fs::remove_all(root / lost);
                for (int run = 0; run < 2; ++run) {
                    auto opened = Slotted::open(root / "ring", options(names));
                    const auto problems = opened.value().cluster().health();
                    REQUIRE(problems.size() == 1);
                    CHECK(problems[0].text.contains(root / unused.c_str()));
                    CHECK(problems[0].node == (position == 0 ? joined : NodeId{position}));
                    opened->close().value();
                }
                check_opens_complete(root / "ring", options({"a", "b", "c"}));
            }
    check_opens_complete(root / "ring", options({"c", "d", "e"}));
}

TEST_CASE("destroy empties the directories that nodes have left, unless they belong to others now") {
    const TemporaryDirectory root;
    const auto open = [&](const char* ring, const char* first) {
        return Slotted::open(root / ring, {.partition = {.nodes = {{.directory = root / first}, {}, {}}}}).value();
    };
    auto store = open("ring", "first");
    for (const char* next : {"second", "ring/inner", "reused", "lost", "last"})
        store.cluster().replace(NodeId{0}, {.directory = root / next}).value();
    store.cluster().leave(store.cluster().join({.directory = root / "left"}).value().node).value();
    store.close().value();
    for (const char* name : {"reused", "lost"}) std::filesystem::remove_all(root / name);
    open("other", "reused").close().value();

    std::filesystem::rename(root / "last", root / "unmounted");
    CHECK(!kvilt::destroy(root / "ring", {.node_directories = {root / "first"}}));
    std::filesystem::rename(root / "unmounted", root / "last");
    kvilt::destroy(root / "ring").value();
    CHECK(!std::filesystem::exists(root / "ring"));
    for (const char* name : {"first", "second", "last", "left"}) CHECK(std::filesystem::is_empty(root / name));
    CHECK(open("other", "reused").cluster().health().empty());
}

TEST_CASE_TEMPLATE("health() notices without maintenance that a running node's directory has gone", S, Slotted,
                   Careful) {
    namespace fs = std::filesystem;
    const TemporaryDirectory root;
    typename S::Options options{.partition = {.nodes = {{.directory = root / "disk"}, {}, {}}}};
    options.replication.maintenance.every = never;
    auto store = S::open(root / "ring", options).value();
    const auto is_healthy = [&] { return store.cluster().health().empty(); };
    const auto is_misplaced = [&] {
        const auto problems = store.cluster().health();
        return problems.size() == 1 && problems[0].kind == HealthProblem::Kind::node_misplaced;
    };
    fs::rename(root / "ring", root / "moved");
    fs::rename(root / "disk", root / "away");
    CHECK(eventually(is_misplaced));
    copy_directory(root / "away", root / "disk");
    store.put("key", "value").value();
    store.cluster().maintain();
    CHECK(eventually(is_misplaced));
    CHECK(store.cluster().rebuild(NodeId{0}).error() == Errc::incompatible);
    fs::remove_all(root / "disk");
    fs::rename(root / "away", root / "disk");
    CHECK(eventually(is_healthy));

    for (const bool is_deleted : {false, true}) {
        is_deleted ? void(fs::remove_all(root / "disk")) : fs::rename(root / "disk", root / "away");
        CHECK(eventually([&] { return !is_healthy(); }));
        store.cluster().rebuild(NodeId{0}).value();
        CHECK(eventually(is_healthy));
        CHECK(store.get("key", level::all).value() == "value");
    }
}

TEST_CASE("the lookup of a directory on a hung disk is neither awaited nor repeated") {
    using namespace kvilt::detail::ring;
    const auto disk = std::make_shared<NodeDisk>("disk", nullptr, nullptr, replication::SlowDiskOptions());
    std::atomic<bool> hangs = true;
    std::atomic<int> calls = 0;
    const auto look_up = [&] { return ++calls, hangs.wait(true), false; };
    for (int poll = 0; poll < 3; ++poll) CHECK(disk->poll(look_up));
    CHECK(calls <= 1);
    hangs = false;
    hangs.notify_all();
    CHECK(eventually([&] { return !disk->poll(look_up); }));
    disk->shut_down();
}
