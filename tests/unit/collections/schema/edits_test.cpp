// Tests ordinary edits to stored types: each keeps the meaning of the rows, or is refused with a cure that works.
#include <kvilt/codec/descending.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../../../databases/every_store.hpp"
#include "edited_types.hpp"
#include <chrono>

using namespace kvilt;
using namespace kvilt::testing;
using namespace edited_types;

namespace {

// Row 1 of the map "m", or the error of open() or get().
template <class Value, class S, class... Migrations>
Result<Value> load(S& store, const Migrations&... migrations) {
    KVILT_TRY_ASSIGN(map, Map<int, Value>::open(store, "m", migrations...));
    KVILT_TRY_ASSIGN(row, map.get(1));
    return row.value();
}

template <class S, class Value>
void save(S& store, const Value& value) {
    Map<int, Value>::open(store, "m").value().put(1, value).value();
}

template <class T>
bool advises(const Result<T>& result, std::string_view advice) {
    const bool holds = !result && result.error() == Errc::incompatible && result.error().subject.contains(advice);
    if (!holds && !result) MESSAGE(result.error().message());
    return holds;
}

template <class Row, class... Indexes>
using Keyed = Table<Row, PrimaryKey<&Row::id>, Indexes...>;

template <class Enum>
Enum role_of(const Named& row) {
    return static_cast<Enum>(row.id);
}

} // namespace

TEST_CASE_ON(every_store, "a renamed field is refused until a migration keeps or erases its values") {
    Database store = site.open();
    save(store, Cents{1, "ann", 120});
    const auto rename = migration<1>(renamed("cents", "balance"));
    CHECK(advises(load<Balance>(store), R"(kvilt::migration<N>(kvilt::renamed("cents", "balance")))"));
    CHECK(advises(load<Balance>(store), R"(kvilt::dropped("cents"))"));
    CHECK(advises(load<Balance>(store, migration<1>(renamed("cent", "balance"))), "spelling and order"));
    CHECK(advises(load<Balance>(store, migration<1>(renamed("balance", "cents"))), "spelling and order"));
    CHECK(advises(load<Balance>(store, migration<1>(renamed("cents", "balanse"))), "`cents` is gone"));
    CHECK(load<Balance>(store, migration<1>(renamed("a.cents", "balance"))).error() == Errc::invalid_argument);
    CHECK(advises(load<Holder<Cents>>(store), "`value` is new"));
    CHECK(load<Cents>(store).value().cents == 120);
    SUBCASE("kept") {
        for (int run = 0; run < 2; ++run) CHECK(load<Balance>(store, rename).value().balance == 120);
    }
    SUBCASE("erased") { CHECK(load<Balance>(store, migration<1>(dropped("cents"))).value().balance == 0); }
    SUBCASE("erased, and the name reused") {
        CHECK(load<Cents>(store, migration<1>(dropped("cents"))).value().cents == 0);
    }
    SUBCASE("renamed twice") {
        CHECK(load<Balance>(store, migration<1>(renamed("cents", "sum")), migration<2>(renamed("sum", "balance")))
                  .value()
                  .balance == 120);
    }
    SUBCASE("also renamed in an earlier migration function") {
        const auto twice = migration<1>([](Balance row) { return row.balance *= 2, row; });
        CHECK(advises(load<Balance>(store, twice), "kvilt::renamed("));
        CHECK(load<Balance>(store, twice, migration<2>(renamed("cents", "balance"))).value().balance == 240);
    }
    SUBCASE("removed by one version, and another field added by the next") {
        CHECK(load<Named>(store));
        CHECK(advises(load<Balance>(store), "`cents` is gone"));
    }
}

TEST_CASE_ON(every_store, "edits follow a field whose name changes or is reused") {
    Database store = site.open();
    save(store, Cents{1, "ann", 120});
    SUBCASE("a rename takes the name of a dropped field") {
        CHECK(load<Named>(store, migration<1>(dropped("id"), renamed("cents", "id"))).value().id == 120);
    }
    SUBCASE("a renamed field is dropped") {
        CHECK(load<Balance>(store, migration<1>(renamed("cents", "sum")), migration<2>(dropped("sum"))));
    }
    SUBCASE("an earlier function means the first bearer of a name") {
        const auto set_id = migration<1>([](const Cents&) { return Named{7}; });
        const auto shift = migration<2>(renamed("id", "balance"), renamed("serial", "id"));
        CHECK(load<Balance>(store, set_id, shift).value().balance == 7);
    }
    SUBCASE("two names are swapped") {
        CHECK(advises(load<Cents>(store, migration<1>(renamed("id", "cents"), renamed("cents", "id"))),
                      "spelling and order"));
        const auto swap = migration<1>(renamed("id", "x"), renamed("cents", "id"), renamed("x", "cents"));
        CHECK(load<Cents>(store, swap).value().id == 120);
    }
    SUBCASE("a misspelled rename follows a program with fewer fields") {
        CHECK(load<Named>(store));
        CHECK(advises(load<Balance>(store, migration<1>(renamed("cents", "balanse"))), "`cents` is gone"));
    }
}

TEST_CASE_ON(every_store, "a migration that ignores a refused write erases nothing") {
    Database store = site.open();
    save(store, Cents{1, "ann", 120});
    const auto move_out = migration<1>([&](const Cents& old) {
        static_cast<void>(store.put(old.name, old.cents));
        return Named{old.id, old.name};
    });
    CHECK(load<Named>(store, move_out).error() == Errc::invalid_argument);
    CHECK(load<Cents>(store).value().cents == 120);
}

TEST_CASE_ON(every_store, "a rename is noticed inside containers and optionals and variants") {
    Database store = site.open();
    save(store, nest(Cents{1, "ann", 120}));
    CHECK(advises(load<Nest<Balance>>(store), R"(renamed("Holder.value.cents", "Holder.value.balance"))"));
    const auto rename = migration<1>(renamed("Holder.value.cents", "Holder.value.balance"));
    CHECK(inside(load<Nest<Balance>>(store, rename).value()).balance == 120);
}

TEST_CASE_ON(every_store, "old rows keep the default that a field had when it was added") {
    Database store = site.open();
    SUBCASE("through an index build and a migration") {
        Keyed<Named>::open(store, "t").value().put({1, "ann"}).value();
        const auto first = Keyed<Profile<false>>::open(store, "t").value().get(1).value().value();
        using Indexed = Keyed<Profile<true>, Index<&Profile<true>::is_public>>;
        CHECK(Indexed::open(store, "t").value().by<&Profile<true>::is_public>(false).count().value() == 1);
        const auto last = Indexed::open(store, "t", migration<1>(dropped("name"))).value().get(1).value().value();
        CHECK(!last.is_public);
        CHECK(last.created == first.created);
    }
    SUBCASE("in a variant whose alternatives move") {
        save(store, nest(Named{1, "ann"}));
        CHECK(!inside(load<Nest<Profile<false>>>(store).value()).is_public);
        using Moved = std::variant<Holder<std::vector<std::optional<Profile<true>>>>, int>;
        CHECK(!std::get<0>(load<Moved>(store).value()).value.at(0)->is_public);
    }
    SUBCASE("in an added struct that grows") {
        struct Grown {
            int extra = 7;
            bool is_public = true;
        };
        save(store, OnlyId{1});
        struct Settings {
            bool is_public = false;
        };
        CHECK(load<Holder<Settings>>(store));
        const Grown grown = load<Holder<Grown>>(store).value().value;
        CHECK((!grown.is_public && grown.extra == 7));
    }
}

TEST_CASE_ON(every_store, "error codes that kvilt 0.20.0 stored keep their meaning") {
    enum class OldErrc : std::uint8_t { io = 1, unknown = 14, gap = 17 };
    Database store = site.open();
    save(store, OldErrc::gap);
    CHECK(load<Errc>(store).value() == Errc::history_unavailable);
    CHECK(load<OldErrc>(store).value() == OldErrc::gap);
}

TEST_CASE_ON(every_store, "an enumerator keeps its meaning") {
    Database store = site.open();
    save(store, Role::banned);
    const auto renumber = migration<1>(renumbered());
    CHECK(advises(load<Inserted>(store), "`banned` is stored as 1, but is now 2"));
    CHECK(advises(load<Inserted>(store), "kvilt::renumbered()"));
    CHECK(advises(load<Inserted>(store, migration<1>(dropped("unrelated"))), "kvilt::renumbered()"));
    CHECK(advises(load<Replaced>(store), R"(kvilt::renamed_enumerators<edited_types::Replaced> = "banned=admin";)"));
    CHECK(advises(load<Replaced>(store, renumber), "cannot represent"));
    SUBCASE("appended, renamed and rolled back") {
        CHECK(load<Counted>(store).value() == Counted::banned);
        CHECK(load<Explained>(store).value() == Explained::blocked);
        CHECK(load<Counted>(store).value() == Counted::banned);
        CHECK(load<Role>(store).value() == Role::banned);
    }
    SUBCASE("removed, and its number reused after a migration") {
        enum class Shorter : std::uint8_t { guest };
        CHECK(load<Shorter>(store, renumber));
        CHECK(advises(load<Replaced>(store, renumber), "which now means `admin`"));
    }
    SUBCASE("renumbered") {
        for (int run = 0; run < 2; ++run) CHECK(load<Inserted>(store, renumber).value() == Inserted::banned);
        CHECK(advises(load<Role>(store, renumber), "kvilt::renumbered()"));
    }
    SUBCASE("converted by a function") {
        CHECK(load<Replaced>(store, migration<1>([](Role) { return Replaced::guest; })).value() == Replaced::guest);
    }
    SUBCASE("renumbered after a function") {
        const auto keep = migration<1>([](Role role) { return role; });
        CHECK(advises(load<Inserted>(store, keep), "kvilt::renumbered()"));
        CHECK(load<Inserted>(store, keep, migration<2>(renumbered())).value() == Inserted::banned);
    }
}

TEST_CASE_ON(every_store, "enumerators are checked in containers and keys and indexes") {
    Database store = site.open();
    const auto renumber = migration<1>(renumbered());
    save(store, nest(std::vector{Role::banned}));
    CHECK(advises(load<Nest<std::vector<Inserted>>>(store), "field `Holder.value`"));
    CHECK(inside(load<Nest<std::vector<Inserted>>>(store, renumber).value()).at(0) == Inserted::banned);

    CHECK(Map<std::pair<int, Descending<Role>>, std::string>::open(store, "keys"));
    CHECK(advises(Map<std::pair<int, Descending<Inserted>>, std::string>::open(store, "keys"), "`banned = 1`"));

    using Old = Holder<Role>;
    using New = Holder<Inserted>;
    CHECK(Table<Old, PrimaryKey<&Old::value, &Old::id>>::open(store, "primary"));
    CHECK(advises(Table<New, PrimaryKey<&New::value, &New::id>>::open(store, "primary", renumber), "`banned = 1`"));
    CHECK(advises(Table<Old, PrimaryKey<&Old::id, &Old::value>>::open(store, "primary"), "key type cannot change"));

    Keyed<Old>::open(store, "t").value().put({1, Role::banned}).value();
    CHECK(Keyed<Old, Index<&Old::value>>::open(store, "t"));
    const auto table = Keyed<New, Index<&New::value>>::open(store, "t", renumber).value();
    CHECK(table.by<&New::value>(Inserted::banned).count().value() == 1);

    CHECK(Keyed<Named, Index<computed<"role", 1, role_of<Role>>>>::open(store, "computed"));
    CHECK(advises(Keyed<Named, Index<computed<"role", 1, role_of<Inserted>>>>::open(store, "computed"),
                  "raise the version"));
}

TEST_CASE_ON(every_store, "a migration from another branch does not pass for the one that was applied") {
    Database store = site.open();
    save(store, Named{1, "ann"});
    CHECK(load<Cents>(store, migration<1>([](const Named& old) { return Cents{old.id, old.name, 5}; })));
    const auto other = [](const Named& old) { return Holder<Role>{old.id}; };
    CHECK(advises(load<Holder<Role>>(store, migration<1>(other)), "migration 1 was applied as"));
    CHECK(advises(load<Cents>(store, migration<1>([](Cents row) { return row; })), "a new number"));
    CHECK(advises(load<Cents>(store, migration<1>(dropped("name"))), "a new number"));
    struct Grown {
        int id = 0;
        std::string name{};
        std::int64_t cents = 0;
        bool flag = false;
    };
    CHECK(load<Grown>(store, migration<1>([](const Named&) { return Grown(); })).value().cents == 5);
    CHECK(load<Holder<Role>>(store, migration<1>(), migration<2>(dropped("cents"), dropped("flag")),
                             migration<3>(other)));
}

TEST_CASE_ON(unreplicated, "a removed unique field is refused unless the program can only read") {
    {
        Database store = site.open();
        Keyed<Cents>::open(store, "t").value().put({1, "ann", 5}).value();
        CHECK(Keyed<Cents, UniqueIndex<&Cents::name, &Cents::cents>>::open(store, "t"));
        CHECK(advises(Keyed<Named>::open(store, "t"), R"(kvilt::dropped("cents"))"));
        CHECK(Keyed<Named>::open(store, "rolled back"));
        CHECK(Keyed<Cents, UniqueIndex<&Cents::name, &Cents::cents>>::open(store, "rolled back"));
        CHECK(Keyed<Named>::open(store, "rolled back"));
    }
    {
        Database store = site.open("store", {.read_only = true});
        CHECK(Keyed<Named>::open(store, "t"));
        CHECK(Keyed<Named>::open(store, "t", dropped_index({"name", "cents"})));
    }
    Database store = site.open();
    auto table = Keyed<Named>::open(store, "t", migration<1>(dropped("cents"))).value();
    for (const int id : {2, 3}) CHECK(table.put({id, "bob"}));
}

TEST_CASE_ON(every_store, "an upgrade removes a unique constraint only on request") {
    Database store = site.open();
    Keyed<Cents, UniqueIndex<&Cents::name, &Cents::cents>>::open(store, "t").value().put({1, "ann", 5}).value();
    const auto rename = migration<1>(renamed("cents", "balance"));
    CHECK(advises(Keyed<Balance>::open(store, "t", rename), R"(kvilt::dropped_index({"name", "balance"}))"));
    const auto refuse = migration<1>([](const Cents&) -> Result<Cents> { return failure(Errc::io, "migrate"); });
    CHECK(Keyed<Cents>::open(store, "t", dropped_index({"name", "cents"}), refuse).error() == Errc::io);
    CHECK(Keyed<Cents>::open(store, "t").value().put({2, "ann", 5}).error() == Errc::exists);
    SUBCASE("a declared index implies it") {
        CHECK(Keyed<Balance, UniqueIndex<&Balance::balance>>::open(store, "t", rename));
    }
    SUBCASE("it is dropped") {
        CHECK(Keyed<Balance>::open(store, "t", rename, dropped_index({"name", "balance"})).value().put({5, 2, "ann"}));
    }
    SUBCASE("its field is widened") {
        using Narrow = Holder<std::int16_t>;
        CHECK(Keyed<Narrow, UniqueIndex<&Narrow::value>>::open(store, "n"));
        CHECK(advises(Keyed<Holder<int>>::open(store, "n"), R"(kvilt::dropped_index({"value"}))"));
    }
}

TEST_CASE_ON(disk, "a store of an earlier release records its enumerators at the first open that can write") {
    const auto save_without_notes = [](auto& store) {
        save(store, Role::banned);
        auto stored = detail::collections::catalogue_of(store)->find("m").value();
        auto entry = stored.entry;
        entry.defaults.clear();
        REQUIRE(detail::collections::catalogue_of(store)->replace(stored, entry).value());
    };
    const auto has_notes = [](auto& store) {
        return !detail::collections::catalogue_of(store)->find("m")->entry.defaults.empty();
    };
    MemoryWorld& world = site.simulate();
    Database store = site.open();
    save_without_notes(store);
    SUBCASE("a replica") {
        const std::string marker = detail::collections::catalogue_key(detail::collections::replica_key_prefix, "");
        detail::BackendAccess::backend(store).write(marker, Bytes("position"), Always(), WriteOptions()).value();
        store.put("position", "").value();
        CHECK(load<Role>(store));
        CHECK(!has_notes(store));
        store.erase("position").value();
        CHECK(load<Role>(store));
        CHECK(advises(load<Inserted>(store), "`banned`"));
    }
    SUBCASE("a full store") {
        world.set_capacity(4_MiB);
        for (int n = 0; store.put(std::to_string(n), std::string(400, 'x'));) ++n;
        CHECK(Map<int, Role>::open(store, "m").value().erase(1));
    }
    SUBCASE("a read-only store") {
        store.close().value();
        Database reader = site.open("store", {.read_only = true});
        CHECK(load<Role>(reader));
    }
}

TEST_CASE_ON(unreplicated, "an enumerator that open() had no room to record is recorded before a row has it") {
    enum class First : std::uint8_t { guest };
    MemoryWorld& world = site.simulate();
    {
        Database store = site.open();
        auto map = Map<int, First>::open(store, "m").value();
        for (int n = 1; n <= 5; ++n) map.put(n, First::guest).value();
    }
    world.set_capacity(4096);
    Database store = site.open();
    {
        const auto entry = [&] { return detail::collections::catalogue_of(store)->find("m")->bytes; };
        const auto before = entry();
        auto map = Map<int, Role>::open(store, "m").value();
        CHECK(map.put(1, Role::banned).error() == Errc::full);
        CHECK(map.migrate().value() == 0);
        world.set_capacity(1_GiB);
        world.clock().advance(std::chrono::seconds(10));
        REQUIRE(entry() == before);
        SUBCASE("put") { map.put(1, Role::banned).value(); }
        SUBCASE("update") {
            map.update(1, [](Role& role) { role = Role::banned; }).value();
        }
        SUBCASE("a transaction that erases first") {
            transact(store, [&](auto& t) {
                t.in(map).erase(4);
                t.in(map).put(1, Role::banned);
            }).value();
        }
        SUBCASE("a batch that erases first") {
            Batch batch;
            batch.in(map).erase(4);
            batch.in(map).put(1, Role::banned).value();
            store.apply(batch).value();
        }
    }
    CHECK(advises(load<Replaced>(store), "`admin`"));
}

TEST_CASE_ON(disk, "a reader is told which table has an index to build") {
    Database store = site.open();
    Keyed<Cents>::open(store, "accounts").value().put({1, "ann", 120}).value();
    store.close().value();
    Database reader = site.open("store", {.read_only = true});
    const auto opened = Keyed<Cents, Index<&Cents::cents>>::open(reader, "accounts");
    CHECK(opened.error().subject.contains("accounts has an index to build"));
}

TEST_CASE_ON(every_store, "times are read with the ticks of either standard library") {
    using namespace std::chrono;
    using Gnu = std::pair<sys_time<nanoseconds>, std::vector<duration<std::int64_t, days::period>>>;
    using Llvm = std::pair<sys_time<microseconds>, std::vector<duration<std::int32_t, days::period>>>;
    const Llvm llvm{Llvm::first_type(-2us), {days(-3)}};
    const Gnu gnu{Gnu::first_type(-2us), {days(-3)}};
    Database store = site.open();
    save(store, Gnu{gnu.first + 1ns, gnu.second});
    CHECK((load<Llvm>(store).value() == llvm));
    save(store, llvm);
    CHECK((load<Gnu>(store).value() == gnu));
    save(store, Llvm{Llvm::first_type::max(), {}});
    CHECK((load<Gnu>(store).value().first == Gnu::first_type::max()));
    save(store, Llvm{sys_days(year(9999) / 1 / 1), {}});
    CHECK(advises(load<Gnu>(store), "cannot represent"));

    store.put("raw", llvm).value();
    CHECK((store.get<Gnu>("raw").value() == gnu));
    CHECK(store.compare_and_set("raw", gnu, gnu).value());
    CHECK((store.get<Llvm>("raw").value() == llvm));

    using Fine = Holder<Gnu::first_type>;
    using Coarse = Holder<Llvm::first_type>;
    for (const int id : {1, 2}) {
        Keyed<Fine, Index<&Fine::value>>::open(store, "t").value().put({id, gnu.first}).value();
        CHECK(Keyed<Coarse, Index<&Coarse::value>>::open(store, "t")
                  .value()
                  .by<&Coarse::value>(llvm.first)
                  .count()
                  .value() == static_cast<unsigned>(id));
    }
    CHECK(Map<Gnu::first_type, std::string>::open(store, "keys"));
    CHECK(advises(Map<Llvm::first_type, std::string>::open(store, "keys"),
                  "std::chrono::sys_time<std::chrono::duration<std::int64_t, std::ratio<1,1000000000>>>"));
}
