// Checks that a program can share its stores with a plugin.
#include <kvilt/database.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../env/temporary_directory.hpp"
#include "child_process.hpp"
#include "plugin.hpp"
#include <dlfcn.h>
#include <thread>

using namespace kvilt;
using namespace kvilt::ext;
using namespace child_process;

namespace {

class LoadedPlugin {
public:
    LoadedPlugin() : handle_(::dlopen(KVILT_TEST_PLUGIN, RTLD_NOW | RTLD_LOCAL)) {
        REQUIRE(handle_ != nullptr);
        REQUIRE((*this)->own_process_state() != static_cast<const void*>(&detail::ThisModule::process));
    }
    ~LoadedPlugin() { ::dlclose(handle_); }

    const Plugin* operator->() const { return static_cast<const Plugin*>(::dlsym(handle_, "plugin")); }

private:
    void* handle_;
};

bool fails_with(const Result<void>& result, Errc code) { return !result && result.error() == code; }

} // namespace

TEST_CASE("a store and a map outlive the plugin that used them") {
    const TemporaryDirectory directory;
    auto db = Database::open(directory / "db").value();
    auto numbers = LoadedPlugin()->open_numbers(db);
    CHECK(numbers.put(2, 2));
    CHECK(db.close());
}

TEST_CASE("a plugin refuses the store and the maps of another build") {
    const LoadedPlugin plugin;
    const TemporaryDirectory directory;
    auto db = Database::open(directory / "db").value();
    auto numbers = plugin->open_numbers(db);
    auto& build = detail::AccessFlag::word_of(detail::BackendAccess::backend(db).identity());
    ++build;
    CHECK(fails_with(plugin->put(numbers), Errc::incompatible));
    CHECK(fails_with(plugin->close(db), Errc::incompatible));
    CHECK(!db.get("key").ok());
    --build;
    CHECK(plugin->put(numbers));
}

TEST_CASE("a plugin's error codes equal those of its host and outlive the plugin") {
    const std::error_code code = LoadedPlugin()->error_code(Errc::locked);
    CHECK(code == Errc::locked);
    CHECK(code.message() == "locked");
}

TEST_CASE("a pin in a plugin belongs to its own thread") {
    const LoadedPlugin plugin;
    Epochs<threads::Many> epochs;
    const Epochs<threads::Many>::Pin pin(epochs);
    std::thread([&] {
        CHECK(!epochs.pinned_by_this_thread());
        plugin->while_pinned(epochs, [&] { CHECK(epochs.pinned_by_this_thread()); });
    }).join();
    epochs.retire_delete(0, new int);
    epochs.collect();
    CHECK(epochs.waiting() == 1);
}

TEST_CASE("a plugin knows of the transactions and callbacks and forks of its host") {
    const LoadedPlugin plugin;
    const TemporaryDirectory directory;
    auto db = Database::open(directory / "db").value();
    auto numbers = plugin->open_numbers(db);
    CHECK(!transact(db, [&](Transaction<>& t) {
        t.put("key", "value");
        CHECK(fails_with(plugin->put(numbers), Errc::invalid_argument));
        CHECK(fails_with(plugin->close(db), Errc::invalid_argument));
    }));
    db.put("key", "value").value();
    CHECK(db.view("key", [&](Bytes) { CHECK(fails_with(plugin->close(db), Errc::invalid_argument)); }).value());
    CHECK(exited_cleanly(fork_child([&] {
        auto own = Database::open(directory / "own").value();
        auto own_numbers = Plugin::Numbers::open(own, "numbers").value();
        return fails_with(plugin->put(numbers), Errc::closed) && plugin->put(own_numbers);
    })));
    CHECK(plugin->put(numbers));
    CHECK(plugin->close(db));
}
