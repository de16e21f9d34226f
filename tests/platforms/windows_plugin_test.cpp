// Checks that a program can share its stores with a DLL.
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../unit/env/temporary_directory.hpp"
#include "../unit/store/plugin.hpp"
#include "process.hpp"

using namespace kvilt;

namespace {

// The DLL is freed at once, because it has to stay loaded by itself.
const Plugin& load_plugin() {
    const HMODULE library = ::LoadLibraryA("platform_plugin.dll");
    REQUIRE(library != nullptr);
    const auto get = reinterpret_cast<void (*)()>(::GetProcAddress(library, "get_plugin"));
    ::FreeLibrary(library);
    return *reinterpret_cast<const Plugin* (*)()>(get)();
}

bool is_refused(const Result<void>& result) { return !result && result.error() == Errc::invalid_argument; }

} // namespace

TEST_CASE("a DLL knows of the transactions and callbacks of its host") {
    const Plugin& plugin = load_plugin();
    REQUIRE(plugin.own_process_state() != static_cast<const void*>(&detail::ThisModule::process));
    const TemporaryDirectory place;
    auto db = Database::open(place.path()).value();
    auto numbers = plugin.open_numbers(db);
    CHECK(!transact(db, [&](Transaction<>& t) {
        t.put("key", "value");
        CHECK(is_refused(plugin.put(numbers)));
    }));
    db.put("key", "value").value();
    CHECK(db.view("key", [&](Bytes) { CHECK(is_refused(plugin.close(db))); }).value());
    CHECK(plugin.put(numbers));
    CHECK(numbers.get(1).value() == 1);
    CHECK(plugin.close(db));
}

TEST_CASE("a DLL's error codes equal those of its host") {
    const std::error_code code = load_plugin().error_code(Errc::locked);
    CHECK(code == Errc::locked);
    CHECK(code.message() == "locked");
}

TEST_CASE("a static store in a DLL does not hang the exit of its process") {
    const TemporaryDirectory place;
    CHECK(platforms::Process({"plugin", place.path()}).wait());
    CHECK(Database::open(place.path()).value().get("key").value() == "value");
}
