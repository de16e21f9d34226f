// Tests a store whose directory also holds the user's files, or is used by several users.
#include <kvilt/backup.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/testing/detail/sim/crash_tester.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include "../error_of.hpp"
#include <filesystem>
#include <fstream>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <sys/prctl.h>
#include <sys/syscall.h>
#include <sys/wait.h>

namespace shared_directory_tests {

using namespace kvilt;
using namespace kvilt::testing;
namespace fs = std::filesystem;
using test_stores::Tree;
using Feed = test_stores::SharedFeedTree;
using Shards = test_stores::HashShards<Tree>;
using Names = std::vector<std::string>;

constexpr unsigned nobody = 65'534;

template <class S>
void work(S store) {
    for (int round = 0; round < 2; ++round) {
        store.put("key", std::string(9'000, 'v'), {.sync = true}).value();
        store.flush().value();
    }
    store.compact().value();
    store.put("last", "1").value();
    store.close().value();
}

Names lookalikes() {
    Names names{"history-2026.csv",
                "history-202612-28",
                "log-20261228",
                "table-20261228",
                "CURRENT.new",
                "HISTORY.new",
                "CLOCK",
                "CLOCK.new",
                "OWNER",
                "LINEAGE",
                "LOCK",
                "ballast",
                "latency-probe",
                "MEMBERS-2026"};
    for (const std::string number : {"000001", "000002", "000004", "000007"})
        for (const std::string& name : {"log-" + number, "table-" + number, "manifest-" + number})
            names.insert(names.end(), {name, name + ".new"});
    return names;
}

TEST_CASE_TEMPLATE("the user's files survive a store's whole life whatever their names", S, Tree, Feed, Shards) {
    MemoryWorld world;
    const auto open = [&] { return S::open("store", {}, world.environment()).value(); };
    Names planted;
    const auto plant = [&] {
        for (const char* directory : {"store/", "store/shard-0/"}) {
            world.files().create_directory(directory).value();
            for (const std::string& name : lookalikes())
                if (auto file = world.files().open(directory + name, OpenMode::create))
                    (*file)->write_at(0, "mine: " + planted.emplace_back(directory + name)).value();
        }
    };
    SUBCASE("before it is created") { plant(); }
    SUBCASE("while it is closed") {
        work(open());
        plant();
    }
    SUBCASE("while it is open") {
        auto store = open();
        plant();
        work(std::move(store));
    }
    for (int run = 0; run < 2; ++run) work(open());
    CHECK(open().get("last").value() == "1");
    destroy("store", {.environment = world.environment()}).value();
    for (const std::string& path : planted) CHECK(world.contents(path).value_or("") == "mine: " + path);
    CHECK(world.files().list("store")->size() + world.files().list("store/shard-0")->size() == planted.size() + 1);
}

TEST_CASE("an operation that needs the name of the user's file fails") {
    MemoryWorld world;
    world.files().create_directory("store").value();
    for (const char* path : {"store/HISTORY", "store/CLOCK"}) world.replace(path, "mine").value();
    work(Tree::open("store", {}, world.environment()).value());
    CHECK(error_of(Feed::open("store", {}, world.environment())) == Errc::exists);
    world.files().rename("store/HISTORY", "store/moved").value();
    auto store = Feed::open("store", {}, world.environment()).value();
    CHECK(error_of(store.put("a", "1", {.expires_in = std::chrono::hours(1)})) == Errc::exists);
    for (const char* path : {"store/moved", "store/CLOCK"}) CHECK(world.contents(path).value() == "mine");
}

TEST_CASE("symbolic links, directories and another store's files are left alone") {
    const TemporaryDirectory root;
    work(Tree::open(root / "other").value());
    work(Tree::open(root / "store").value());
    for (const auto& entry : fs::directory_iterator(root / "other"))
        if (entry.path().filename().string().starts_with("table-")) fs::copy(entry, root / "store/table-000090");
    fs::create_symlink("../other/CURRENT", root / "store/CURRENT.new");
    fs::create_symlink("nowhere", root / "store/table-000091");
    fs::remove(root / "store/ballast");
    for (const char* name : {"store/log-000092", "store/table-000093", "store/ballast"})
        fs::create_directory(root / name);
    std::ofstream(root / "store/LOCK") << "mine";
    work(Tree::open(root / "store").value());
    destroy(root / "store").value();
    CHECK(Environment::system().files->list(root / "store").value().size() == 7);
    CHECK(fs::file_size(root / "store/LOCK") == 4);
}

TEST_CASE("every file that a crash leaves behind is recognized") {
    MemoryWorld world({.file_bytes_max = 4_MiB});
    sim::detail::CrashTester crashes({.every = crash_every()}, [](const sim::detail::CrashState& crash) -> std::string {
        const auto after = crash.world();
        for (const std::string& name : after->files().list("store").value_or(Names()))
            if (kvilt::detail::origin_of(after->files(), "store/" + name).value_or(kvilt::detail::Origin::other) !=
                kvilt::detail::Origin::store)
                return name;
        return "";
    });
    crashes.watch(world);
    work(Tree::open("store", {}, world.environment()).value());
    crashes.unwatch(world);
    CHECK(crashes.violation() == "");
}

TEST_CASE("history that was added to a store binds its other users from the first subscription on") {
    MemoryWorld world;
    const Environment environment = world.environment();
    work(Tree::open("store", {}, environment).value());
    for (int run = 0; run < 2; ++run) work(Feed::open("store", {}, environment).value());
    work(Tree::open("store", {}, environment).value());
    auto store = Feed::open("store", {}, environment).value();
    const std::string position(subscribe(store).value().position());
    work(std::move(store));
    CHECK(error_of(Tree::open("store", {}, environment)) == Errc::incompatible);
    CHECK(Tree::open("store", {.read_only = true}, environment));
    for (const char* path : {"HISTORY", "manifest-", "CURRENT", "log-", "table-"}) {
        CAPTURE(path);
        world.inject({.kind = CallKind::open, .os_code = EACCES, .for_ever = true, .path = path});
        CHECK(error_of(Feed::open("store", {}, environment)) == Errc::io);
        world.clear_faults();
    }
    auto again = Feed::open("store", {}, environment).value();
    CHECK(subscribe(again, position).value().next().value().has_value());
}

TEST_CASE("a directory of backups keeps the user's files and is not opened as a store") {
    MemoryWorld world;
    auto store = Tree::open("store", {}, world.environment()).value();
    store.put("a", "1").value();
    Backups backups("backups", world.environment());
    backups.add(store).value();
    const Names folders{"backups/000001", "backups/000002", "backups/000003.incomplete", "backups/20261228"};
    for (const std::string& folder : folders) {
        world.files().create_directory(folder).value();
        world.replace(folder + "/table-000050", "mine").value();
    }
    CHECK(backups.add(store).value().number == 4);
    backups.keep_last(1).value();
    CHECK(backups.list().value().size() == 1);
    CHECK(world.files().list("backups/000001.incomplete").value() == Names{"table-000050"});
    for (std::size_t n = 1; n < folders.size(); ++n) CHECK(world.contents(folders[n] + "/table-000050"));

    for (const char* directory : {"backups", "backups/000004"}) {
        const Names before = world.files().list(directory).value();
        CHECK(error_of(Tree::open(directory, {}, world.environment())) == Errc::incompatible);
        CHECK(world.files().list(directory).value() == before);
    }
    world.inject({.kind = CallKind::open, .os_code = EACCES, .for_ever = true, .path = "000004/FILES"});
    CHECK(error_of(backups.restore("restored")) == Errc::io);
    CHECK(error_of(backups.verify()) == Errc::io);
}

// Runs `act` as the user nobody, in a process that is killed if it calls fchown().
bool run_as_service(const std::function<void()>& act) {
    const pid_t child = ::fork();
    if (child == 0) {
        sock_filter rules[] = {BPF_STMT(BPF_LD | BPF_W | BPF_ABS, 0), BPF_JUMP(BPF_JMP | BPF_JEQ, SYS_fchown, 0, 1),
                               BPF_STMT(BPF_RET, SECCOMP_RET_KILL_PROCESS), BPF_STMT(BPF_RET, SECCOMP_RET_ALLOW)};
        const sock_fprog filter{4, rules};
        if (::setgid(nobody) != 0 || ::setuid(nobody) != 0 || ::prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0) != 0 ||
            ::prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &filter) != 0)
            ::_exit(1);
        ::umask(027);
        [&]() noexcept { act(); }();
        ::_exit(0);
    }
    int status = 1;
    return ::waitpid(child, &status, 0) == child && status == 0;
}

// https://github.com/etcd-io/etcd/issues/12522, https://github.com/rancher/rke2/issues/6466
TEST_CASE_TEMPLATE("what root writes or copies keeps the store's owner and mode", S, Tree, Shards) {
    const TemporaryDirectory root("/tmp");
    if (::chown(root.path().c_str(), 1, 1) != 0) {
        MESSAGE("skipped: needs root");
        return;
    }
    fs::permissions(root.path(), fs::perms::all);
    REQUIRE(run_as_service([&] { work(S::open(root / "store").value()); }));
    fs::remove(root / "store/LOCK");
    fs::create_directory(root / "restored");
    fs::permissions(root / "restored", fs::perms::all);
    auto store = S::open(root / "store").value();
    store.checkpoint(root / "checkpoint").value();
    Backups(root / "backups").add(store).value();
    work(std::move(store));
    Backups(root / "backups").restore(root / "restored").value();
    salvage<S>(root / "store", root / "salvaged").value();
    for (const auto& entry : fs::recursive_directory_iterator(root.path())) {
        const std::string path = entry.path();
        CAPTURE(path);
        const FileStatus status = Environment::system().files->status(path).value();
        CHECK((status.user == nobody && status.group == nobody));
        CHECK(status.mode == (entry.is_directory() ? 0750U : 0640U));
    }
    REQUIRE(::chown((root / "store/CURRENT").c_str(), nobody, 0) == 0); // as after chown -R without a group
    CHECK(run_as_service([&] {
        for (const char* name : {"store", "restored"}) S::open(root / name).value().put("a", "1").value();
    }));
}

} // namespace shared_directory_tests
