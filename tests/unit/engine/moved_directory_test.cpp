// Checks that an open store keeps using its directory when the directory is renamed.
#include <kvilt/codec/key_codec.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include <filesystem>

using namespace kvilt;

REGISTER_EXCEPTION_TRANSLATOR(const Exception& refused) { return doctest::String(refused.error().message().c_str()); }

namespace {

using OfLog = test_stores::HashLog;
using OfTables = test_stores::UnloggedTree;
using OfBoth = test_stores::SharedTree;
using OfShards = test_stores::HashShards<test_stores::Tree>;

// Creates a temporary directory and makes it the working directory.
class WorkingDirectory {
public:
    WorkingDirectory() {
        files.create_directory(root / "here/elsewhere").value();
        change_to("here");
    }
    ~WorkingDirectory() { static_cast<void>(!::chdir("/")); }

    void change_to(const char* directory) const { REQUIRE(::chdir((root / directory).c_str()) == 0); }

    kvilt::detail::PosixFileSystem files{};
    TemporaryDirectory root{};
};

template <class S>
typename S::Options small() {
    typename S::Options options;
    options.memory_bytes_max = 24_MiB; // small enough to cause flushes
    return options;
}

// Enough for new segments and tables. Each round writes different keys.
constexpr int keys = 6'000;
template <class S>
void write(S& store, int round) {
    for (int key = round * keys; key < (round + 1) * keys; ++key)
        store.put(kvilt::key<int>(key), std::string(1'000, 'x')).value();
}
template <class S>
int present(const S& store, int rounds) {
    int found = 0;
    for (int key = 0; key < rounds * keys; ++key) found += store.get(kvilt::key<int>(key)).value().has_value();
    return found;
}

template <class S>
void check(const std::string& directory, int rounds) {
    const auto store = S::open(directory, small<S>()).value();
    CHECK(present(store, rounds) == rounds * keys);
}

} // namespace

TEST_CASE_TEMPLATE("a relative path is resolved only when the store is opened", S, OfLog, OfTables, OfBoth, OfShards) {
    WorkingDirectory working_directory;
    {
        auto store = S::open("data", small<S>()).value();
        write(store, 0);
        working_directory.change_to("here/elsewhere");
        write(store, 1);
        store.compact().value();
        store.verify().value();
        store.close().value();
    }
    CHECK(working_directory.files.list(".").value().empty());
    check<S>("../data", 2);
}

TEST_CASE_TEMPLATE("a store follows its renamed directory and another store can use the old name", S, OfLog, OfTables,
                   OfBoth, OfShards) {
    WorkingDirectory working_directory;
    {
        auto store = S::open(working_directory.root / "here/data", small<S>()).value();
        write(store, 0);
        working_directory.files.rename("data", "old").value();
        auto other = S::open("data", small<S>()).value();
        other.put("other", "store").value();
        write(store, 1);
        other.close().value();
        store.close().value();
    }
    CHECK(S::open("data", small<S>()).value().get("other").value() == "store");
    check<S>("old", 2);
}

TEST_CASE_TEMPLATE("the path of a checkpoint is resolved when the checkpoint is made", S, OfLog, OfTables, OfBoth,
                   OfShards) {
    WorkingDirectory working_directory;
    auto store = S::open("data", small<S>()).value();
    write(store, 0);
    working_directory.change_to("here/elsewhere");
    store.checkpoint("data").value();
    store.checkpoint("inner/copy").value();
    working_directory.change_to("here");
    working_directory.files.rename("data", "old").value();
    store.checkpoint(working_directory.root / "here/data").value();
    store.close().value();
    for (const char* copy : {"elsewhere/data", "elsewhere/inner/copy", "data", "old"}) check<S>(copy, 1);
}

TEST_CASE_TEMPLATE("sync and close return an error if the directory was deleted", S, OfLog, OfTables, OfBoth,
                   OfShards) {
    for (const bool with_all_files : {false, true}) {
        CAPTURE(with_all_files);
        WorkingDirectory working_directory;
        auto store = S::open("data", small<S>()).value();
        write(store, 0);
        if constexpr (S::template has<Capability::syncs>) store.sync().value();
        // A worker may create a file at the same time.
        for (std::error_code failed; std::filesystem::exists("data");) std::filesystem::remove_all("data", failed);
        if (!with_all_files) std::filesystem::create_directory("data");
        if constexpr (S::template has<Capability::syncs>) CHECK(store.sync().error() == Errc::not_found);
        CHECK(present(store, 1) == keys);
        CHECK_FALSE(store.close());
    }
}

TEST_CASE("a synced write also returns an error if the log files were deleted") {
    WorkingDirectory working_directory;
    auto store = OfBoth::open("data").value();
    store.put("a", "1", {.sync = true}).value();
    const auto names = working_directory.files.list("data").value();
    for (const std::string& name : names) working_directory.files.remove("data/" + name).value();
    CHECK_FALSE(store.put("b", "2", {.sync = true}));
    CHECK_FALSE(store.resume());
}
