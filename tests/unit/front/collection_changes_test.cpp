// Tests how the typed change feed reports TTLs, and dropped and renamed collections.
#include <kvilt/change_feed.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../databases/every_store.hpp"
#include "../../from_environment.hpp"
#include "../error_of.hpp"
#include <random>

namespace collection_changes_test {

using namespace kvilt;
using namespace kvilt::testing;
using namespace std::chrono_literals;

using Counts = Map<std::string, int>;
using Expiry = std::optional<std::chrono::system_clock::time_point>;

const DatabaseOptions with_feed{.change_feed = true};

Counts open_counts(Database& store, std::string_view name) { return Counts::open(store, name).value(); }

// The visitor of docs/guides/change_feed.md.
struct Mirror {
    Counts& copy;

    Result<void> operator()(const std::string& key, std::optional<int> value, Expiry expires_at) const {
        return value ? copy.put(key, *value, {.expires_at = expires_at}) : copy.erase(key);
    }
    Result<void> operator()(const ErasedRows<std::string>& erased) const {
        for (const auto& [key, value] : copy.scan())
            if (erased.contains(key)) KVILT_TRY(copy.erase(key));
        return {};
    }
    Result<void> operator()(const DroppedCollection&) const { return copy.clear(); }
};

struct Journal {
    std::string& text;

    void operator()(const std::string& key, std::optional<int> value) const { text += key + (value ? " " : "- "); }
    void operator()(const DroppedCollection& dropped) const { text += "drop:" + dropped.name + " "; }
    void operator()(const RenamedCollection& renamed) const { text += renamed.from + ">" + renamed.to + " "; }
};

// Visits the feed's commits up to the first error.
template <class Collection, class Visitor>
Result<void> follow(auto& feed, const Collection& collection, const Visitor& visit) {
    while (const auto commit = feed.next().value()) KVILT_TRY(collection.visit_changes(*commit, visit));
    return {};
}

std::string contents(const Counts& counts) {
    std::string text;
    for (const auto& [key, value] : counts.scan())
        text += key + "=" + std::to_string(value) + "/" + std::to_string(counts.ttl(key).value()->count()) + " ";
    return text;
}

struct Lease {
    int id = 0;
    std::string holder{};
};

// https://github.com/scylladb/scylladb/issues/8380: no event tells a subscriber that a row has expired.
TEST_CASE_ON(unreplicated, "a subscriber mirrors a map with its TTLs and the mirror expires without further commits") {
    MemoryWorld& world = site.simulate();
    Database source = site.open("source", with_feed);
    Database target = site.open("target", with_feed);
    auto counts = open_counts(source, "counts");
    auto copy = open_counts(target, "counts");
    for (const char* key : {"copied", "extended", "kept", "made permanent"})
        counts.put(key, 1, {.expires_in = 1h}).value();
    const auto mirror = [&](const Commit& commit) { return counts.visit_changes(commit, Mirror{copy}); };
    auto feed = copy_and_subscribe(source, mirror).value();
    counts.update("extended", [](int&) {}, {.expires_in = 3h}).value();
    counts.update("made permanent", [](int&) {}, {.expires_in = forever}).value();
    counts.update("kept", [](int& count) { ++count; }).value();
    counts.put("late", 1, {.expires_in = 10min}).value();
    world.clock().advance(20min); // the lag must not extend any TTL
    follow(feed, counts, Mirror{copy}).value();
    CHECK(contents(copy) == contents(counts));
    CHECK(copy.ttl("copied").value() == 40min);
    CHECK(copy.ttl("extended").value() == 160min);
    CHECK(copy.ttl("made permanent").value() == forever);
    CHECK(!copy.get("late").value());
    world.clock().advance(40min);
    CHECK(!feed.next().value());
    CHECK(!copy.get("kept").value());
}

TEST_CASE_ON(unreplicated, "a table's subscriber sees a change of the TTL alone and then the drop of the table") {
    using Leases = Table<Lease, PrimaryKey<&Lease::id>, Index<&Lease::holder>>;
    MemoryWorld& world = site.simulate();
    Database source = site.open("source", with_feed);
    auto feed = subscribe(source).value();
    std::vector<Expiry> seen;
    const auto note = [&](const std::tuple<int>&, const std::optional<Lease>&, Expiry at) { seen.push_back(at); };
    {
        auto leases = Leases::open(source, "leases").value();
        const auto soon = std::chrono::system_clock::time_point(world.clock().wall_time() + 1h);
        leases.put({1, "ann"}, {.expires_at = soon}).value();
        leases.update(1, [](Lease&) {}, {.expires_at = soon + 1h}).value();
        leases.update(1, [](Lease&) {}, {.expires_in = std::chrono::years(5'000)}).value();
        leases.erase(1).value();
        follow(feed, leases, note).value();
        CHECK(seen == std::vector<Expiry>{soon, soon + 1h, Expiry::value_type::max(), std::nullopt});
    }
    drop_table(source, "leases").value();
    const Result<void> followed = follow(feed, Leases::open(source, "leases").value(), note);
    REQUIRE(error_of(followed) == Errc::history_unavailable);
    CHECK(followed.error().subject.starts_with("leases was dropped"));
}

TEST_CASE_ON(unreplicated, "the error of a visitor ends the visit of a commit") {
    Database source = site.open("source", with_feed);
    auto counts = open_counts(source, "counts");
    auto feed = subscribe(source).value();
    Batch batch;
    for (const char* key : {"a", "b"}) batch.in(counts).put(key, 1).value();
    source.apply(batch).value();
    int calls = 0;
    const auto fail = [&](const std::string&, std::optional<int>) -> Result<void> {
        ++calls;
        return failure(Errc::full, "mirror", "");
    };
    CHECK(error_of(follow(feed, counts, fail)) == Errc::full);
    CHECK(calls == 1);

    counts.put("c", 1).value();
    const auto answer = [](const std::string&, std::optional<int>) {
        return Result<bool>(failure(Errc::io, "mirror"));
    };
    CHECK(error_of(follow(feed, counts, answer)) == Errc::io);
}

// https://github.com/cockroachdb/cockroach/issues/117518: a feed keeps naming a table that has been renamed.
// https://github.com/pingcap/tiflow/issues/12286: a feed fails for good when two tables swap their names.
TEST_CASE_ON(disk, "a running subscriber is told about renames and keeps following the same rows") {
    Database source = site.open("source", with_feed);
    auto first = open_counts(source, "a");
    auto second = open_counts(source, "b");
    auto feed = subscribe(source).value();
    auto unaware = subscribe(source).value();
    first.put("before", 1).value();
    rename_map(source, "a", "c").value();
    rename_map(source, "b", "a").value();
    rename_map(source, "c", "b").value();
    first.put("after", 1).value();
    second.put("other", 1).value();
    second = open_counts(source, "unrelated");
    drop_map(source, "a").value();
    std::string text;
    follow(feed, first, Journal{text}).value();
    CHECK(text == "before a>c c>b after ");

    const Result<void> followed = follow(unaware, first, [](const std::string&, std::optional<int>) {});
    REQUIRE(error_of(followed) == Errc::history_unavailable);
    CHECK(followed.error().subject.starts_with("a was renamed to c"));

    text.clear();
    const auto copy_with = [&](const Counts& counts) {
        const auto visit = [&](const Commit& commit) { return counts.visit_changes(commit, Journal{text}); };
        return error_of(copy_and_subscribe(source, visit));
    };
    CHECK(copy_with(open_counts(source, "b")) == std::nullopt); // the copy contains the traces of the renames
    CHECK(text == "after before ");
    CHECK(copy_with(first) == Errc::not_found);
}

// https://github.com/estuary/connectors/issues/1884: a table is dropped and recreated, or replaced by a staging table.
TEST_CASE_ON(unreplicated, "a subscriber that resumes learns that its collection was replaced") {
    Database source = site.open("source", with_feed);
    open_counts(source, "counts").put("old", 1).value();
    open_counts(source, "staging").put("staged", 1).value();
    const std::string position = subscribe(source).value().position();
    std::string text;
    const auto resume = [&] {
        auto feed = subscribe(source, position).value();
        return error_of(follow(feed, open_counts(source, "counts"), Journal{text}));
    };
    SUBCASE("by a new one, whose rows follow the drop in every shard") {
        drop_map(source, "counts").value();
        for (const char* key : {"a", "b", "c", "d", "e", "f", "g", "h"})
            open_counts(source, "counts").put(key, 1).value();
        CHECK(resume() == std::nullopt);
        CHECK(text.starts_with("drop:counts "));
        CHECK(text.size() == 12 + 8 * 2);
    }
    SUBCASE("by one whose rows precede the position") {
        drop_map(source, "counts").value();
        rename_map(source, "staging", "counts").value();
        CHECK(resume() == Errc::history_unavailable);
    }
    SUBCASE("after it was renamed") {
        rename_map(source, "counts", "archive").value();
        CHECK(resume() == Errc::history_unavailable);
    }
    SUBCASE("but not what happened to other collections") {
        rename_map(source, "staging", "archive").value();
        drop_map(source, "archive").value();
        CHECK(resume() == std::nullopt);
        CHECK(text == "");
    }
}

TEST_CASE_ON(unreplicated,
             "a handle on a replica reports the drop of its collection and refuses to ignore the successor") {
    Database source = site.open("source", with_feed);
    Database replica = site.open("replica", with_feed);
    open_counts(source, "counts");
    auto feed = copy_and_subscribe(source, [&](const Commit& commit) { return apply(replica, commit, "at"); }).value();
    auto counts = Counts::open_existing(replica, "counts").value();
    drop_map(source, "counts").value();
    open_counts(source, "counts").put("new", 1).value();
    std::string text;
    while (const auto commit = feed.next().value()) {
        apply(replica, *commit, "at").value();
        if (error_of(counts.visit_changes(*commit, Journal{text})) != Errc::not_found) continue;
        text += "reopen ";
        CHECK(counts.get("new").error() == Errc::not_found);
        CHECK(counts.count().error() == Errc::not_found);
        counts = Counts::open_existing(replica, "counts").value();
        counts.visit_changes(*commit, Journal{text}).value();
    }
    CHECK(text == "drop:counts reopen new ");
}

TEST_CASE_ON(unreplicated, "a drop or rename between open() and subscribe() is reported") {
    Database source = site.open("source", with_feed);
    Database replica = site.open("replica", with_feed);
    open_counts(source, "counts");
    auto upstream = copy_and_subscribe(source, [&](const Commit& part) { return apply(replica, part, "at"); }).value();
    const auto catch_up = [&] {
        while (const auto commit = upstream.next().value()) apply(replica, *commit, "at").value();
    };
    const auto stale = open_counts(replica, "counts");
    SUBCASE("a drop") { drop_map(source, "counts").value(); }
    SUBCASE("a rename") { rename_map(source, "counts", "archive").value(); }
    SUBCASE("a replacement") {
        drop_map(source, "counts").value();
        open_counts(source, "counts");
    }
    catch_up();
    auto feed = subscribe(replica).value();
    open_counts(source, "counts").put("new", 1).value();
    catch_up();
    std::string text;
    const Commit first = feed.next().value().value();
    CHECK(error_of(stale.visit_changes(first, Journal{text})) == Errc::not_found);
    const auto fresh = open_counts(replica, "counts");
    fresh.visit_changes(first, Journal{text}).value();
    follow(feed, fresh, Journal{text}).value();
    CHECK(text == "new ");
}

TEST_CASE_ON(unreplicated, "a replica refuses a commit that would leave it different from its source") {
    MemoryWorld& world = site.simulate();
    Database source = site.open("source", with_feed);
    Database replica = site.open("replica", with_feed);
    Database other = site.open("other", with_feed);
    open_counts(source, "counts").put("a", 1, {.expires_in = 1h}).value();
    const auto write = [&](const Commit& commit) { return apply(replica, commit, "at"); };
    auto feed = copy_and_subscribe(source, write).value();
    const auto write_next = [&](auto& from) { return error_of(write(from.next().value().value())); };
    std::optional<Errc> expected = Errc::history_unavailable;
    SUBCASE("after a put") { replica.put("stray", "").value(); }
    SUBCASE("after an erased row") { open_counts(replica, "counts").erase("a").value(); }
    SUBCASE("after its promotion") { replica.erase("at").value(); }
    SUBCASE("after a skipped commit") {
        source.put("skipped", "").value();
        feed.next().value();
    }
    SUBCASE("after a commit that preceded a new subscription") {
        source.put("skipped", "").value();
        feed = subscribe(source).value();
    }
    SUBCASE("but not from a later position after the same commits") {
        expected.reset();
        source.close().value();
        source = site.open("source", with_feed);
        feed = subscribe(source, subscribe(source, feed.position()).value().position()).value();
    }
    SUBCASE("but not after maintenance, a repeated commit or a refused call") {
        expected.reset();
        source.put("twice", "").value();
        const Commit commit = feed.next().value().value();
        CHECK((write(commit) && write(commit)));
        CHECK(error_of(apply(other, commit, "at")) == Errc::history_unavailable); // it lacks the earlier data
        CHECK(error_of(Counts::open(replica, "own")) == Errc::read_only);
        CHECK(error_of(drop_map(replica, "counts")) == Errc::read_only);
        CHECK(error_of(rename_map(replica, "counts", "own")) == Errc::read_only);
        other.put("a", "").value();
        auto foreign = copy_and_subscribe(other, [&](const Commit& part) { CHECK(!write(part)); }).value();
        other.put("b", "").value();
        CHECK(write_next(foreign) == Errc::history_unavailable);
        world.clock().advance(2h);
        replica.compact().value();
    }
    replica.close().value();
    replica = site.open("replica", with_feed);
    source.put("next", "").value();
    CHECK(write_next(feed) == expected);
    CHECK(replica.contains("next").value() == !expected);
}

// https://github.com/HarperFast/harper/issues/2193: a new copy after a gap destroys rows that only the replica has.
TEST_CASE_ON(disk, "an initial copy needs an empty replica and all of its chunks") {
    Database source = site.open("source", with_feed);
    Database replica = site.open("replica", with_feed);
    for (const char* key : {"a", "b"}) source.put(key, std::string(256_KiB, 'x')).value(); // one chunk each
    int chunks = 0;
    const auto write = [&](const Commit& part) { return ++chunks == 2 ? Result<void>() : apply(replica, part, "at"); };
    CHECK(error_of(copy_and_subscribe(source, write)) == Errc::history_unavailable);
    source.erase("a").value();
    CHECK(error_of(copy_and_subscribe(source, write)) == Errc::exists);
    CHECK(replica.contains("a").value());
    replica.erase("a").value();
    CHECK(copy_and_subscribe(source, write));
    source.erase("b").value();
    CHECK(error_of(copy_and_subscribe(source, write)) == Errc::exists);
}

TEST_CASE_ON(disk, "opening a collection does not spoil an initial copy") {
    Database source = site.open("source", with_feed);
    Database replica = site.open("replica", with_feed);
    source.put("first chunk", std::string(256_KiB, 'x')).value();
    open_counts(source, "counts");
    CHECK(copy_and_subscribe(source, [&](const Commit& part) {
        CHECK(apply(replica, part, "at"));
        CHECK(Counts::open(replica, "counts").has_value() == !part.position().empty());
    }));
    replica.erase("at").value();
    CHECK(Counts::open(replica, "own"));
}

void change_at_random(Database& source, std::mt19937_64& random) {
    const std::string name = random() % 3 == 0 ? "other" : "counts";
    const std::string key = std::to_string(random() % 12);
    const detail::ExpiringWriteOptions ttl{.expires_in = random() % 3 == 0 ? forever : (1 + random() % 9) * 1min};
    const std::uint64_t choice = random() % 40;
    if (choice == 0) {
        drop_map(source, name).value();
    } else if (choice == 1) {
        const std::string to = name == "other" ? "counts" : "other";
        open_counts(source, name);
        drop_map(source, to).value();
        rename_map(source, name, to).value();
    } else if (choice == 2) {
        open_counts(source, name).clear().value();
    } else if (choice < 8) {
        open_counts(source, name).erase(key).value();
    } else if (choice < 16) {
        open_counts(source, name).update(key, [](int&) {}, ttl).value();
    } else {
        open_counts(source, name).put(key, static_cast<int>(random() % 100), ttl).value();
    }
}

TEST_CASE_ON(unreplicated, "a mirror matches its map across random TTLs, drops, renames and power losses") {
    std::mt19937_64 random(test_seed());
    auto world = std::make_unique<MemoryWorld>();
    std::string position;
    for (std::uint64_t round = 0; round < from_environment("KVILT_CAMPAIGN", 40); ++round) {
        world->clock().advance(1min); // more than a store's clock can jump after a power loss
        Database source = site.open_in(*world, "source", with_feed);
        Database target = site.open_in(*world, "target");
        for (std::uint64_t n = random() % 30; n > 0; --n) change_at_random(source, random);
        {
            const auto counts = open_counts(source, "counts");
            auto copy = open_counts(target, "copy");
            auto feed = subscribe(source, position);
            const Result<void> followed = follow(feed.value(), counts, Mirror{copy});
            if (position.empty() || !followed) {
                REQUIRE(error_of(followed).value_or(Errc::history_unavailable) == Errc::history_unavailable);
                copy.clear().value();
                feed = copy_and_subscribe(source,
                                          [&](const Commit& part) { return counts.visit_changes(part, Mirror{copy}); });
            }
            position = feed.value().position();
            REQUIRE(contents(copy) == contents(counts));
        }
        target.close().value();
        for (int n = 0; n < 5; ++n) change_at_random(source, random);
        auto after = world->crash(CrashChoice::seeded(random(), 50));
        source.close().value();
        world = std::move(after);
    }
}

} // namespace collection_changes_test
