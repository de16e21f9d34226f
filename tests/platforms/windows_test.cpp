// Replays the problems that users of other stores have reported on Windows. run_under_wine builds it alone.
#define DOCTEST_CONFIG_IMPLEMENT
#include <kvilt/codec/path.hpp>
#include <kvilt/database.hpp>
#include <kvilt/destroy.hpp>
#include <kvilt/detail/env/windows/removal.hpp>
#include <kvilt/testing/laws/file_system.hpp>

#if defined(KVILT_SEPARATE_COMPILATION) && defined(_WINDOWS_)
#error "kvilt has included <windows.h>"
#endif

#include <doctest/doctest.h>

#include "../unit/env/temporary_directory.hpp"
#include "main.hpp"
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;
namespace fs = std::filesystem;

int platforms::run_child(const std::vector<std::string>& words) {
    if (words.at(0) == "plugin") { // see windows_plugin_test.cpp
        const auto open = ::GetProcAddress(::LoadLibraryA("platform_plugin.dll"), "open_until_exit");
        reinterpret_cast<void (*)(const char*)>(reinterpret_cast<void (*)()>(open))(words.at(1).c_str());
        return 0;
    }
    std::optional<Database> db;
    if (words.at(0) == "open") db = Database::open(words.at(1)).value();
    if (words.at(0) == "open") db->put("session", "", {.expires_in = 1h}).value();
    say("ready");
    ::Sleep(600'000);
    return 0;
}

namespace {

FileSystem& files = *Environment::system().files;

std::wstring wide(const std::string& path) { return kvilt::detail::to_native_path("", path).value(); }

HANDLE hold(const std::string& path, DWORD sharing) {
    return ::CreateFileW(wide(path).c_str(), GENERIC_READ, sharing, nullptr, OPEN_EXISTING, 0, nullptr);
}

std::vector<std::wstring> entries_of(const std::string& directory) {
    std::vector<std::wstring> names;
    kvilt::detail::for_each_entry(wide(directory), [&](std::wstring_view name) { names.emplace_back(name); });
    return names;
}

// Opens each new file in a directory for a moment, and does not let others rename or delete it meanwhile.
class VirusScanner {
public:
    explicit VirusScanner(std::string directory) : thread_([=, this](std::stop_token stop) { run(directory, stop); }) {}
    std::atomic<int> scanned{0};

private:
    void run(const std::string& directory, std::stop_token stop) {
        while (!stop.stop_requested()) {
            std::vector<HANDLE> held;
            for (const std::string& name : files.list(directory).value_or(std::vector<std::string>()))
                if (const HANDLE file = hold(directory + "/" + name, FILE_SHARE_READ | FILE_SHARE_WRITE);
                    file != INVALID_HANDLE_VALUE)
                    held.push_back(file);
            ::Sleep(10);
            for (const HANDLE file : held) ::CloseHandle(file);
            scanned += static_cast<int>(held.size());
            ::Sleep(10);
        }
    }

    std::jthread thread_;
};

void check_round_trip(const Path& directory) {
    Database::open(directory).value().put("key", "value").value();
    CHECK(Database::open(directory, {.create = false}).value().get("key").value() == "value");
}

} // namespace

TEST_CASE("the Windows file system obeys the laws") {
    const TemporaryDirectory place;
    CHECK(laws::check_file_system(files, place.path()) == "");
    CHECK(entries_of(place.path()).empty());
}

// https://github.com/google/leveldb/issues/775
TEST_CASE("a store is reopened while a virus scanner opens its files") {
    const TemporaryDirectory place;
    const VirusScanner scanner(place.path());
    for (int n = 0; n < 10 || scanner.scanned == 0; ++n) {
        auto db = Database::open(place.path()).value();
        REQUIRE(db.get<int>("runs").value().value_or(0) == n);
        db.put("runs", n + 1).value();
        db.flush().value();
        db.close().value();
    }
}

// https://github.com/fjall-rs/lsm-tree/issues/304
TEST_CASE("a virus scanner does not stop flushes and compactions") {
    const TemporaryDirectory place;
    auto db = Database::open(place.path(), {.memtable_bytes_max = 64_KiB}).value();
    const VirusScanner scanner(place.path());
    for (int n = 0; n < 1000; ++n) db.put(std::to_string(n % 100), std::string(1000, 'v')).value();
    db.compact().value();
    CHECK(db.stats().writable);
    db.close().value();
    CHECK(files.list(place.path()).value().size() < 12); // the obsolete files are gone
}

// https://github.com/bitcoin/bitcoin/issues/8250
TEST_CASE("opening waits for a file that another program has opened exclusively") {
    const TemporaryDirectory place;
    check_round_trip(place.path());
    const HANDLE file = hold(place / "CURRENT", 0);
    const Error error = Database::open(place.path()).error();
    CHECK(error.os_code == EBUSY);
    CHECK(error.message().contains("virus scanning"));
    const std::jthread closer([file] { ::Sleep(100), ::CloseHandle(file); });
    CHECK(Database::open(place.path()).value().get("key").value() == "value");
}

// https://github.com/facebook/rocksdb/issues/3408, https://github.com/rust-rocksdb/rust-rocksdb/issues/85
TEST_CASE("every kind of string names the same directory") {
    const TemporaryDirectory place;
    const std::wstring name = L"Félix 中文 𝄞";
    const fs::path path = fs::path(wide(place.path()).substr(4)) / name;
    check_round_trip(path);
    check_round_trip(path.native());
    check_round_trip(path.u8string());
    check_round_trip(place / "Félix 中文 𝄞");
    CHECK(entries_of(place.path()) == std::vector{name});
    CHECK(files.list(place.path()).value() == std::vector<std::string>{"Félix 中文 𝄞"});
}

// https://github.com/google/leveldb/issues/102
TEST_CASE("a path that Windows cannot take is an error that says why") {
    const TemporaryDirectory place;
    CHECK(Database::open(place / "F\xe9lix").error().message().contains("not UTF-8"));
    CHECK(Database::open(place / "what?").error().message().contains("cannot contain"));
    CHECK(!Database::open(place / "NUL").has_value());
    CHECK(destroy(wide(place.path()) + L"\\dot.").error() == Errc::invalid_argument);
    CHECK(!Database::open("").has_value());
    CHECK(entries_of(place.path()).empty());
}

// https://github.com/google/leveldb/issues/519, https://github.com/facebook/rocksdb/issues/14256
TEST_CASE("a path may be long and may have the extended-length prefix") {
    const TemporaryDirectory place;
    std::string path = place.path();
    for (int n = 0; n < 5; ++n) path += "\\" + std::string(100, 'd');
    check_round_trip(path);
    check_round_trip(wide(path));
    destroy(wide(path)).value();
    CHECK(!files.exists(path).value());
}

TEST_CASE("paths are normalized as Windows does it") {
    CHECK(files.absolute(R"(c:\a\.\b\..\c\)") == "C:/a/c");
    CHECK(files.absolute(R"(C:\)") == "C:/");
    CHECK(files.absolute(R"(\\?\C:\a)") == "C:/a");
    CHECK(files.absolute(R"(\\server\share\a)") == "//server/share/a");
    CHECK(files.absolute(R"(\\?\UNC\server\share)") == "//server/share/");
    CHECK(files.absolute("relative") == files.absolute(Path(fs::current_path() / "relative")));
    CHECK(lexically_normal("//server/share/a/../../b") == "//server/share/b");
    CHECK(kvilt::detail::respelled("C:/a") == "C:/./a");
}

TEST_CASE("path keys keep their drives and servers") {
    using Codec = KeyCodec<fs::path>;
    std::vector<std::string> keys;
    for (const wchar_t* path : {LR"(C:\a)", LR"(D:\a)", LR"(\a)", LR"(\\a\b)", LR"(\a\b)", L"a\xd800"}) {
        std::string key;
        Codec::append(key, path);
        CHECK(std::count(keys.begin(), keys.end(), key) == 0);
        CHECK(Codec::decode(key).value().make_preferred().native() == path);
        keys.push_back(key);
    }
    CHECK(ValueCodec<fs::path>::decode("a\\b").error() == Errc::incompatible);
    CHECK(ValueCodec<fs::path>::decode("F\xe9lix").error() == Errc::incompatible);
}

// https://github.com/Level/levelup/issues/476
TEST_CASE("a store is locked under every spelling and the error names the holder") {
    const TemporaryDirectory place;
    {
        const auto db = Database::open(place / "db").value();
        for (const char* name : {"db", "DB", "db.", "x\\..\\db\\"})
            CHECK(Database::open(place / name).error().message().contains("held by this process"));
        files.remove(place / "db/LOCK").value();
        CHECK(Database::open(place / "db").error() == Errc::locked);
    }
    platforms::Process other({"open", place / "db"});
    REQUIRE(other.read_line() == "ready");
    CHECK(Database::open(place / "db").error().message().contains("process " + std::to_string(other.id())));
    CHECK(Database::open(place / "db", {.read_only = true}).error() == Errc::locked);
    other.kill();
    CHECK(Database::open(place / "db", {.lock_timeout = 1min}).has_value());
}

TEST_CASE("killing a process does not move the clock of its TTLs ahead") {
    const TemporaryDirectory place;
    Database::open(place.path()).value().put("key", "value", {.expires_in = 1h}).value();
    const auto began = std::chrono::steady_clock::now();
    for (int kill = 0; kill < 5; ++kill) REQUIRE(platforms::Process({"open", place.path()}).read_line() == "ready");
    const auto left = Database::open(place.path(), {.lock_timeout = 1min}).value().ttl("key").value();
    CHECK(left > 1h - 15s - (std::chrono::steady_clock::now() - began)); // each kill could add 10 s
}

TEST_CASE("waiting stores take their turns") {
    const TemporaryDirectory place;
    const auto lock = files.lock(place.path(), LockMode::exclusive).value();
    auto first = files.queue_for_lock(place.path());
    ::Sleep(1);
    const auto second = files.queue_for_lock(place.path());
    CHECK(!first->has_predecessor());
    CHECK(second->has_predecessor());
    first.reset();
    CHECK(!second->has_predecessor());
}

// https://github.com/Level/level/issues/245
TEST_CASE("the files of an open store can be copied") {
    const TemporaryDirectory place;
    auto db = Database::open(place / "db").value();
    db.put("key", "value", {.sync = true}).value();
    files.create_directory(place / "copy").value();
    for (const auto names = files.list(place / "db").value(); const std::string& name : names)
        CHECK(::CopyFileW(wide(place / "db/" + name).c_str(), wide(place / "copy/" + name).c_str(), TRUE));
    CHECK(Database::open(place / "copy").value().get("key").value() == "value");
}

// https://github.com/symbol/symbol/pull/2071
TEST_CASE("a directory can be moved after close() but not before it") {
    const TemporaryDirectory place;
    auto db = Database::open(place / "db").value();
    db.put("key", "value").value();
    db.flush().value();
    const auto snapshot = db.snapshot();
    const platforms::Process child({"sleep"}); // inherits whatever it can
    CHECK(!::MoveFileW(wide(place / "db").c_str(), wide(place / "moved").c_str()));
    db.close().value();
    CHECK(::MoveFileW(wide(place / "db").c_str(), wide(place / "moved").c_str()));
    CHECK(Database::open(place / "moved").value().get("key").value() == "value");
}

TEST_CASE("a removal that a crash has interrupted is finished by the next writer") {
    const TemporaryDirectory place;
    files.open(place / "KVILT-REMOVED-1", OpenMode::create).value();
    CHECK(files.list(place.path()).value().empty());
    files.lock(place.path(), LockMode::exclusive).value();
    CHECK(entries_of(place.path()) == std::vector<std::wstring>{L"LOCK"});
}

TEST_CASE("the number of a thread is reused after it has ended") {
    std::size_t highest = 0;
    for (int n = 0; n < 100; ++n)
        std::thread([&] { highest = (std::max)(highest, kvilt::detail::ThreadNumber::place().in_block); }).join();
    CHECK(highest < 32);
}
