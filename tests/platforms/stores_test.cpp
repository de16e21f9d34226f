// Runs every kind of store, and every operation on whole stores, on the real file system of the platform.
#define DOCTEST_CONFIG_IMPLEMENT
#include <kvilt/backup.hpp>
#include <kvilt/change_feed.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/salvage.hpp>
#include <kvilt/testing/laws/file_system.hpp>

#include <doctest/doctest.h>

#include "../stores.hpp"
#include "exchange.hpp"
#include "kills.hpp"
#include "main.hpp"
#include <filesystem>
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

int platforms::run_child(const std::vector<std::string>& words) {
    if (words.at(0) == "write") return kills::write(words.at(1), std::stoi(words.at(2)));
    if (words.at(0) == "read") return kills::read(words.at(1));
    say("checked the rows of " + std::to_string(exchange::Visitor(words.at(1)).run()) + " earlier visits");
    return 0;
}

namespace {

FileSystem& files = *Environment::system().files;

using Ring = Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Ring<>,
                   replication::Quorum<3, 2, 2>, conflict::VectorClock<>>;

std::string value_of(int n) { return std::to_string(n) + std::string(500, 'v'); }

void fill(auto& store, int from, int to) {
    for (int n = from; n < to; ++n) store.put("key" + std::to_string(n), value_of(n)).value();
}

bool holds(const auto& store, int count) {
    for (int n = 0; n < count; ++n)
        if (store.get("key" + std::to_string(n)).value() != value_of(n)) return false;
    return true;
}

// Fails one sync of the WAL, after it has taken effect.
class FailingSync final : public FileSystem {
public:
    explicit FailingSync(FileSystem& real) : real_(&real) {}
    explicit FailingSync(std::unique_ptr<FileSystem> held) : held_(std::move(held)), real_(held_.get()) {}
    static inline std::atomic<bool> is_armed{false};

    Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
        KVILT_TRY_ASSIGN(file, real_->open(path, mode));
        return path.contains("/log-") ? std::make_unique<Log>(std::move(file)) : std::move(file);
    }
    Result<std::unique_ptr<FileSystem>> open_directory(const std::string& path) const override {
        KVILT_TRY_ASSIGN(held, real_->open_directory(path));
        return std::make_unique<FailingSync>(std::move(held));
    }
    using Text = const std::string&;
    Result<void> remove(Text path) override { return real_->remove(path); }
    Result<void> rename(Text from, Text to) override { return real_->rename(from, to); }
    Result<void> link(Text from, Text to) override { return real_->link(from, to); }
    Result<bool> exists(Text path) const override { return real_->exists(path); }
    Result<std::vector<std::string>> list(Text path) const override { return real_->list(path); }
    Result<void> create_directory(Text path) override { return real_->create_directory(path); }
    Result<void> sync_directory(Text path) override { return real_->sync_directory(path); }
    Result<std::unique_ptr<DirectoryLock>> lock(Text path, LockMode mode) override { return real_->lock(path, mode); }

private:
    struct Log final : File {
        explicit Log(std::unique_ptr<File> file) : real(std::move(file)) {}
        Result<void> sync() override { return is_armed.exchange(false) ? failure(Errc::io, "sync") : real->sync(); }
        Result<std::size_t> read_at(std::uint64_t at, char* to, std::size_t count) const override {
            return real->read_at(at, to, count);
        }
        Result<void> write_at(std::uint64_t at, Bytes bytes) override { return real->write_at(at, bytes); }
        bool overwrites_in_place() const noexcept override { return real->overwrites_in_place(); }
        Result<std::uint64_t> size() const override { return real->size(); }
        Result<void> resize(std::uint64_t bytes) override { return real->resize(bytes); }
        Result<void> reserve(std::uint64_t bytes) override { return real->reserve(bytes); }
        Result<std::unique_ptr<Mapping>> map(MapMode mode) override { return real->map(mode); }
        Result<void> close() override { return real->close(); }
        std::unique_ptr<File> real;
    };

    std::unique_ptr<FileSystem> held_{};
    FileSystem* real_;
};

} // namespace

TEST_CASE("killing a writer loses no acknowledged write while another process reads") { platforms::kills::run(); }

TEST_CASE("the file system obeys the laws") {
    const TemporaryDirectory place;
    CHECK(laws::check_file_system(files, place.path()) == "");
}

TEST_CASE("a store with every codec can be extended") {
    const TemporaryDirectory place;
    for (std::uint32_t visit = 0; visit < 2; ++visit) CHECK(platforms::exchange::Visitor(place.path()).run() == visit);
}

TEST_CASE("golden stores open in place") {
    for (const char* name : {"v1/tree", "v6/maps", "v9/urls", "v10/urls", "v14/maps", "present/maps"}) {
        INFO(std::string(name));
        auto db = Database::open(std::filesystem::path(KVILT_GOLDEN_DIR) / name, {.read_only = true}).value();
        CHECK(db.verify().ok());
    }
}

TEST_CASE_TEMPLATE("a store is reopened and backed up and destroyed", S, Database, test_stores::HashLog,
                   test_stores::BufferedLog, test_stores::HashShards<test_stores::ArtLog>, Ring, presets::Mirrored) {
    const TemporaryDirectory place;
    const std::filesystem::path root(std::u8string(place.path().begin(), place.path().end()));
    const std::filesystem::path directory = root / u8"größe 𝄞";
    {
        auto store = S::open(directory).value();
        fill(store, 0, 300);
    }
    auto store = S::open(directory).value();
    CHECK(S::open(directory).error() == Errc::locked);
    Backups backups(root / "backups");
    for (int round = 1; round <= 3; ++round) {
        fill(store, 300 * round, 300 * (round + 1));
        store.compact().value();
        backups.add(store).value();
    }
    store.close().value();
    backups.keep_last(1).value();
    CHECK(files.list(place / "backups").value() == std::vector<std::string>{"000003", "LOCK"});
    destroy(directory).value();
    CHECK(!std::filesystem::exists(directory));
    backups.restore(directory).value();
    CHECK(holds(S::open(directory).value(), 1200));
}

TEST_CASE("a mirror rebuilds a disk that was emptied") {
    const TemporaryDirectory place;
    const presets::Mirrored::Options options{.partition = {.nodes = {{.directory = std::filesystem::path(place / "a")},
                                                                     {.directory = place / "b"},
                                                                     {.directory = place / "c"}}}};
    auto store = presets::Mirrored::open(place / "ring", options).value();
    fill(store, 0, 200);
    store.close().value();
    for (const auto names = files.list(place / "a").value(); const std::string& name : names)
        files.remove(place / "a/" + name).value();
    store = presets::Mirrored::open(place / "ring", options).value();
    store.cluster().rebuild(NodeId{0}).value();
    store.close().value();
    remove_tree(files, place / "b").value();
    CHECK(holds(presets::Mirrored::open(place / "ring", options).value(), 200));
}

TEST_CASE("a ring whose path ends in a separator keeps its nodes inside and accepts a freshly formatted disk") {
    const TemporaryDirectory place;
    const NodeList nodes{{.directory = place / "aa"}, {.directory = place / "bb"}, {.directory = place / "cc"}};
    auto store = Ring::open(place / "", {.partition = {.nodes = nodes}}).value();
    CHECK(files.exists(place / "aa/CURRENT").value());
    for (const char* name : {"dd/System Volume Information", "dd/.fseventsd"})
        files.create_directory(place / name).value();
    CHECK(store.cluster().join({.directory = place / "dd"}).ok());
}

TEST_CASE("a checkpoint and a secondary outlive the files that the writer replaces") {
    const TemporaryDirectory place;
    auto db = Database::open(place / "db", {.memtable_bytes_max = 64_KiB, .change_feed = true}).value();
    db.put("session", "x", {.expires_in = 1h}).value();
    fill(db, 0, 500);
    files.create_directory(place / "checkpoint/.Trashes").value();
    db.checkpoint(place / "checkpoint").value();
    auto reader = open_secondary(place / "db").value();
    fill(db, 0, 1000);
    db.compact().value();
    db.close().value();
    db = Database::open(place / "db").value();
    CHECK(holds(reader, 500));
    CHECK(reader.refresh().value());
    CHECK(holds(reader, 1000));
    auto copy = Database::open(place / "checkpoint").value();
    CHECK(holds(copy, 500));
    CHECK(copy.get("session").value());
}

TEST_CASE("a store resumes after a failed sync of a file that it has mapped") {
    const TemporaryDirectory place;
    FailingSync failing(files);
    Environment environment = Environment::system();
    environment.files = &failing;
    auto db = Database::open(place.path(), {.environment = &environment}).value();
    fill(db, 0, 10);
    FailingSync::is_armed = true;
    CHECK(!db.sync());
    db.resume().value();
    fill(db, 10, 20);
    db.close().value();
    CHECK(holds(Database::open(place.path()).value(), 20));
}

TEST_CASE("a store that has lost its manifest is salvaged") {
    const TemporaryDirectory place;
    auto store = test_stores::Tree::open(place / "db").value();
    fill(store, 0, 300);
    store.flush().value();
    fill(store, 300, 400);
    store.close().value();
    files.remove(place / "db/CURRENT").value();
    CHECK(test_stores::Tree::open(place / "db").error() == Errc::corruption);
    salvage<test_stores::Tree>(place / "db", place / "new").value();
    CHECK(holds(test_stores::Tree::open(place / "new").value(), 400));
}

TEST_CASE("another spelling of a store's directory is recognized") {
    const TemporaryDirectory place;
    auto db = Database::open(place / "db").value();
    if (!files.exists(place / "DB").value()) std::filesystem::create_directory_symlink("db", place / "DB");
    CHECK(Database::open(place / "DB").error() == Errc::locked);
    CHECK(Backups(place / "DB/backups").add(db).error() == Errc::invalid_argument);
    db.close().value();
    CHECK(salvage<test_stores::Tree>(place / "db", place / "DB/new").error() == Errc::invalid_argument);
}

TEST_CASE("a waiting store gets the lock when it is released") {
    const TemporaryDirectory place;
    auto db = Database::open(place.path()).value();
    std::thread closer([&] {
        Environment::system().clock->sleep_for(50ms);
        db.close().value();
    });
    CHECK(Database::open(place.path(), {.lock_timeout = 10min}).ok());
    closer.join();
}

TEST_CASE("a long that does not fit is an error") {
    Store<> store;
    store.put("wide", INT64_MAX).value();
    CHECK(store.get<long>("wide").ok() == (sizeof(long) == 8));
    CHECK(KeyCodec<long>::decode(std::string(8, '\xff')).ok() == (sizeof(long) == 8));
}
