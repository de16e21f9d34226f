// Tests copies whose steps are repeated, or taken in the wrong order.
#include <kvilt/copy.hpp>
#include <kvilt/database.hpp>
#include <kvilt/dual_store.hpp>

#include <doctest/doctest.h>

#include "../env/temporary_directory.hpp"
#include "../error_of.hpp"
#include <stdexcept>

using namespace kvilt;

TEST_CASE("a resumed copy fails if the part that it has copied is out of date") {
    const TemporaryDirectory directory;
    auto old = Database::open(directory / "old").value();
    auto moved = Database::open(directory / "new").value();
    for (const char* key : {"b", "c", "d"}) old.put(key, "1", {.expires_in = std::chrono::hours(1)}).value();
    const auto interrupt = [](const CopyProgress&) { throw std::runtime_error("interrupted"); };
    CHECK_THROWS((void)copy(old, moved, {.memory_bytes_max = 1, .on_progress = interrupt}));
    SUBCASE("an update") { old.put("b", "2").value(); }
    SUBCASE("a new TTL") { old.put("b", "1", {.expires_in = std::chrono::hours(2)}).value(); }
    SUBCASE("an insert") { old.put("a", "1").value(); }
    SUBCASE("an erase") { old.erase("b").value(); }
    SUBCASE("another source") { old = Database::open(directory / "other").value(); }
    SUBCASE("but not after a change to the rest") {
        old.put("d", "2").value();
        CHECK(copy(old, moved).value().entries == 3);
        return;
    }
    CHECK(error_of(copy(old, moved)) == Errc::conflict);
    CHECK(error_of(copy(old, moved)) == Errc::exists);
}

TEST_CASE("a write that the old store has refused does not block the cutover") {
    const TemporaryDirectory directory;
    auto old = Database::open(directory / "old").value();
    auto moved = Database::open(directory / "new").value();
    auto both = write_to_both(old, moved).value();
    both.copy().value();
    CHECK(error_of(both.put(std::string(70'000, 'k'), "")) == Errc::invalid_argument);
    CHECK(both.missed() == 0);
    CHECK(both.finish());
}

TEST_CASE("nothing that has filled a store changes it after the cutover") {
    const TemporaryDirectory directory;
    auto old = Database::open(directory / "old", {.change_feed = true}).value();
    auto moved = Database::open(directory / "new").value();
    SUBCASE("a DualStore") {
        auto both = write_to_both(old, moved).value();
        auto straggler = write_to_both(old, moved).value();
        both.copy().value();
        both.finish().value();
        moved.put("key", "new").value();
        for (auto* const late : {&both, &straggler}) {
            CHECK(error_of(late->copy()) == Errc::exists);
            CHECK(error_of(late->put_if_absent("key", "late")) == Errc::exists);
        }
        CHECK(both.finish());
    }
    SUBCASE("a LiveCopy") {
        LiveCopy straggler(old, moved);
        straggler.catch_up().value();
        LiveCopy(old, moved).finish().value();
        moved.put("key", "new").value();
        old.erase("key").value();
        CHECK(error_of(straggler.catch_up()) == Errc::exists);
    }
    CHECK(moved.get("key").value() == "new");
}
