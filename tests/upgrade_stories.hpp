// Randomized upgrade scenarios, in which versions of one program open a table in any order, fail, crash and run side by
// side. A model tracks every acknowledged field. After each step, no field may be lost and every index must match the
// rows. In most local stories, the program also has two maps and opens everything with kvilt::upgrade().
// In a shared store, upgraders also die and are succeeded, and their leases lapse. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/upgrade_lease.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <array>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <random>
#include <set>
#include <string>
#include <vector>

namespace stories {

using kvilt::Errc;
using kvilt::Index;
using kvilt::Result;
using kvilt::UniqueIndex;

enum class Role : std::uint8_t { guest, banned };
enum class NewRole : std::uint8_t { admin, guest, banned };

// The initializer of `note`. A story changes it once old rows have been given "none".
inline std::string initial_note = "none";

// A row in the terms of the newest version. `cents` counts whole units until migration 1.
struct Fields {
    std::string name{};
    std::int64_t cents = 0;
    std::int32_t group = 0;
    std::optional<std::int32_t> badge{};
    std::string note = "none";
    std::vector<std::int32_t> tags{};
    bool is_banned = false;
    bool operator==(const Fields&) const = default;
};

struct Version0 {
    std::int32_t id = 0;
    std::string name{};
    std::int32_t cents = 0;
    std::int32_t group = 0;
};
struct Version1 { // adds fields with a unique and a multi-valued index, and no longer has the index on `group`
    std::int32_t id = 0;
    std::string name{};
    std::int32_t cents = 0;
    std::int32_t group = 0;
    std::optional<std::int32_t> badge{};
    std::vector<std::int32_t> tags{};
};
struct Version2 { // adds `note`, reorders the fields, and has no index
    std::string note = initial_note;
    std::int32_t id = 0;
    std::int32_t cents = 0;
    std::string name{};
    std::vector<std::int32_t> tags{};
    std::int32_t group = 0;
    std::optional<std::int32_t> badge{};
};
struct Version3 { // has all fields, widens `cents`, and makes names unique
    std::int32_t id = 0;
    std::string name{};
    std::int64_t cents = 0;
    std::int32_t group = 0;
    std::optional<std::int32_t> badge{};
    std::string note = initial_note;
    std::vector<std::int32_t> tags{};
    Role role = Role::guest;
};
struct Version4 { // migration 1 keeps the type and multiplies `cents`; migration 2 renames `name` and renumbers
    std::int32_t id = 0;
    std::string title{};
    std::int64_t cents = 0;
    std::int32_t group = 0;
    std::optional<std::int32_t> badge{};
    std::string note = initial_note;
    std::vector<std::int32_t> tags{};
    NewRole role = NewRole::guest;
};

// Lets a story act in the middle of an index build.
inline std::function<void()> on_bracket{};

// Two releases of the newest version disagree on a computed key.
template <std::uint32_t version>
std::int64_t bracket_of(const Version4& row) {
    if (const std::function<void()> hook = on_bracket) hook();
    return row.cents / (100 * version);
}
template <std::uint32_t version>
using ByBracket = Index<kvilt::computed<"bracket", version, bracket_of<version>>>;

template <class Row, class... Indexes>
using Users = kvilt::Table<Row, kvilt::PrimaryKey<&Row::id>, Indexes...>;
template <class Row, class... Indexes>
using NumberedUsers = Users<Row, kvilt::AutoIncrement, Indexes...>;

template <class Table>
inline constexpr bool has_sequence = false;
template <class Row, class... Indexes>
inline constexpr bool has_sequence<NumberedUsers<Row, Indexes...>> = true;

// Calls visit(field of the row, field of the model) for the fields that the row's type has.
template <class Row, class Visitor>
void for_each_field(Row& row, Fields& fields, Visitor visit) {
    if constexpr (requires { row.title; })
        visit(row.title, fields.name);
    else
        visit(row.name, fields.name);
    visit(row.cents, fields.cents);
    if constexpr (requires { row.group; }) visit(row.group, fields.group);
    if constexpr (requires { row.badge; }) visit(row.badge, fields.badge);
    if constexpr (requires { row.note; }) visit(row.note, fields.note);
    if constexpr (requires { row.tags; }) visit(row.tags, fields.tags);
}
template <class Row>
Row row_of(int id, Fields fields) {
    Row row;
    row.id = id;
    for_each_field(row, fields, []<class T>(T& to, const auto& from) { to = static_cast<T>(from); });
    if constexpr (requires { row.role; })
        if (fields.is_banned) row.role = decltype(row.role)::banned;
    return row;
}
// `fields`, with those replaced that the row has.
template <class Row>
Fields overlay(Row row, Fields fields) {
    for_each_field(row, fields, [](const auto& from, auto& to) { to = from; });
    if constexpr (requires { row.role; }) fields.is_banned = row.role != decltype(row.role)::guest;
    return fields;
}

inline const auto with_title = kvilt::migration<2>(kvilt::renamed("name", "title"), kvilt::renumbered());
inline const auto no_badge = kvilt::dropped_index({"badge"});
inline const auto no_title = kvilt::dropped_index({"title"});

using Model = std::map<int, Fields>;
enum class Write { put, update, transaction, erase, clear };

// The type of two maps. "prices" has as many migrations as the table, and each multiplies the prices. Migration 1 also
// adds the old prices to "archive", which earlier versions do not have.
using Amounts = kvilt::Map<int, std::int64_t>;
using AmountsModel = std::map<int, std::int64_t>;
inline constexpr int amount_keys = 8;
inline constexpr std::int64_t price_factors[] = {1, 100, 700};

// One running program with its open table.
struct Program {
    int version = 0;
    std::function<Result<bool>(Write, int id, const Fields&)> write{}; // returns whether the row has changed
    std::function<Result<int>(const Fields&)> insert{};                // empty unless the table has AutoIncrement
    std::function<Fields(const Fields& written, const Fields& stored)> result{};
    std::function<Result<std::string>(const Model&)> check{}; // returns what is wrong
    std::function<Result<void>(bool drops_index)> maintain{};
    std::function<Result<void>(int id, std::int64_t)> set_price{}; // empty unless the program has the maps
    std::function<AmountsModel()> prices{};
};

// Returns how the rows and indexes of `table` differ from the model, or an empty string.
template <class Table>
Result<std::string> compare(const Table& table, const Model& model) {
    for (const auto& [id, fields] : model) {
        KVILT_TRY_ASSIGN(row, table.get(id));
        if (!row || overlay(*row, fields) != fields) return "row " + std::to_string(id) + " has lost a field";
        KVILT_TRY_ASSIGN(count, table.query(id).count());
        if (count != 1) return "row " + std::to_string(id) + " is miscounted";
    }
    KVILT_TRY_ASSIGN(rows, table.verify());
    return rows == model.size() ? "" : "an erased row has returned";
}

template <class S, class Table>
Program program_of(int version, S& store, Table table) {
    using Row = typename Table::RowType;
    const auto changed = [](const Result<void>& done) {
        return done ? Result<bool>(true) : std::unexpected(done.error());
    };
    Program program{version};
    program.write = [&store, table, changed](Write kind, int id, const Fields& fields) mutable -> Result<bool> {
        const Row row = row_of<Row>(id, fields);
        if (kind == Write::put) return changed(table.put(row));
        const auto assign = [&](Row& old) { old = row; };
        if (kind == Write::update && id % 2 == 0) return table.update(id, assign);
        if (kind == Write::update) {
            KVILT_TRY_ASSIGN(updated, table.update_and_get(id, assign));
            return updated && overlay(*updated, {}) == overlay(row, {});
        }
        if (kind == Write::erase) return changed(table.erase(id));
        if (kind == Write::clear) return changed(table.clear());
        if (id % 2 == 0) {
            KVILT_TRY_ASSIGN(t, kvilt::begin_transaction(store));
            t.in(table).put(row);
            const Result<void> done = t.commit(); // conflicts if another process has changed the schema
            if (done || done.error() != Errc::conflict) return changed(done);
        }
        return changed(kvilt::transact(store, [&](kvilt::Transaction<S>& t) { t.in(table).put(row); }));
    };
    if constexpr (has_sequence<Table>)
        program.insert = [table](const Fields& fields) mutable { return table.insert(row_of<Row>(0, fields)); };
    program.result = [](const Fields& written, const Fields& stored) {
        return overlay(row_of<Row>(0, written), stored);
    };
    program.check = [table](const Model& model) { return compare(table, model); };
    program.maintain = [table](bool drops_index) mutable -> Result<void> {
        if (drops_index)
            KVILT_TRY(table.drop_index({"group"}));
        else
            KVILT_TRY(table.migrate());
        return {};
    };
    return program;
}

template <class Map>
AmountsModel amounts_in(const Map& map) {
    AmountsModel all;
    for (int key = 0; key < amount_keys; ++key) // hashed shards have no scans
        if (const auto amount = map.get(key).value()) all[key] = *amount;
    return all;
}

struct Interruption {};

// The upgrade of the table "users" in a shared store, as the client `store` sees it.
template <class S>
struct SharedUpgrade {
    using Lease = kvilt::detail::collections::UpgradeLease;

    // Returns a key that identifies the upgrade, or an empty string if there is none.
    std::string key() const {
        const auto entry = catalogue().find("users").value().entry;
        return entry.upgrader.empty() ? "" : Lease::key_of(entry);
    }
    Lease lease() const { return key().empty() ? Lease() : Lease::decode(catalogue().read(key()).value()); }

    // Rewrites the lease as if it had been renewed by a clock that is off by `skew_us`, for `duration_us`.
    void shift_lease(std::int64_t skew_us, std::uint64_t duration_us) const {
        if (key().empty()) return;
        Lease shifted = lease();
        shifted.renewed_us += static_cast<std::uint64_t>(skew_us);
        shifted.duration_us = duration_us;
        kvilt::detail::BackendAccess::backend(store)
            .write(key(), kvilt::Bytes(shifted.encode()), kvilt::ext::Always(), kvilt::WriteOptions())
            .value();
    }
    void let_lapse() const { shift_lease(-3'600'000'000, 1'000); }

    // Call this from a function that the upgrader runs. It leaves the store as a crash would, because the upgrader
    // cannot cancel an upgrade whose entry has changed.
    [[noreturn]] void kill_upgrader() const {
        auto stored = catalogue().find("users").value();
        catalogue().replace(stored, stored.entry).value();
        throw Interruption();
    }

    kvilt::detail::collections::Catalogue catalogue() const {
        return kvilt::detail::collections::catalogue_of(store).value();
    }

    S& store;
};

// Mistakes of the library, most of them imitated by editing its catalogue. The stories must find each of them.
enum class Bug {
    none,
    forgets_indexes,
    forgets_schemas,
    forgets_migrations,
    publishes_unbuilt_indexes,
    publishes_one_by_one
};

struct Totals {
    std::size_t opens = 0;
    std::size_t writes = 0;
    std::size_t failed_upgrades = 0;
    std::size_t disturbed_migrations = 0;
    std::size_t crashes = 0;
    std::size_t joint_recoveries = 0;
    std::size_t killed_upgraders = 0;
    std::size_t resumptions = 0;
    std::size_t bystanders = 0;

    std::string text() const {
        return std::to_string(opens) + " opens, " + std::to_string(writes) + " acknowledged writes, " +
               std::to_string(failed_upgrades) + " failed upgrades, " + std::to_string(disturbed_migrations) +
               " disturbed migrations, " + std::to_string(crashes) + " crashes, " + std::to_string(joint_recoveries) +
               " starts after a failed or interrupted upgrade of several collections, " +
               std::to_string(killed_upgraders) + " killed upgraders, " + std::to_string(resumptions) +
               " resumed upgrades, " + std::to_string(bystanders) + " opens by older programs during an upgrade";
    }
};

// `World` has: static processes; S& store(process); bool crashes_during(random, action), which runs the action, and
// returns true if it has then replaced the stores by those of a crash at some moment of it. A local World also has
// secondary(), which returns a refreshed secondary of the store.
template <class World>
class Story {
public:
    Story(World& world, std::uint64_t seed, Totals& totals, Bug bug = Bug::none)
        : world_(world), totals_(totals), random_(seed), bug_(bug), has_maps_(World::processes == 1 && seed % 3 != 0) {}

    // Returns what went wrong, or an empty string.
    std::string run() {
        initial_note = "none";
        const std::size_t steps = 10 + below(30);
        for (step_ = 0; step_ < steps && wrong_.empty(); ++step_) {
            std::size_t slot = below(programs_.size());
            if (!programs_[slot] && programs_[1 - slot] && below(3) != 0) slot = 1 - slot;
            const std::size_t choice = below(20);
            if (!programs_[slot] || choice < 3)
                restart(slot, steps);
            else if (choice == 3)
                maintain(slot);
            else if (choice == 4)
                open_carelessly(slot);
            else
                for (std::size_t writes = 1 + below(5); writes > 0; --writes) write(slot);
            if (bug_ != Bug::none && below(4) == 0) plant_bug();
            if (below(4) == 0) check(slot);
        }
        // The newest version always gets through, once its unique index can hold.
        programs_ = {};
        let_lapse(0);
        if (wrong_.empty()) open(0, 5, false);
        if (wrong_.empty() && !programs_[0]) fail("the newest version cannot open the table");
        if (wrong_.empty()) check(0);
        return wrong_;
    }

private:
    static constexpr bool is_shared = World::processes > 1;
    using Hook = std::function<Result<void>()>;
    struct Start {
        std::size_t slot;
        int version;
        Hook price_hook; // runs for each price that is migrated
    };

    std::size_t below(std::size_t end) { return random_() % end; }
    void fail(const std::string& what) {
        if (wrong_.empty()) wrong_ = "step " + std::to_string(step_) + ": " + what + "; after " + log_;
    }
    auto& store(std::size_t slot) { return world_.store(slot % World::processes); }

    auto upgrade_seen_by(std::size_t slot) { return SharedUpgrade{store(slot)}; }
    bool is_leased(std::size_t slot) { return is_shared && upgrade_seen_by(slot).lease().duration_us > 1'000; }
    void let_lapse(std::size_t slot) {
        if constexpr (is_shared) upgrade_seen_by(slot).let_lapse();
    }

    static std::uint32_t migration_of(int version) { return version < 4 ? 0 : static_cast<std::uint32_t>(version - 3); }

    Result<Program> open_version(std::size_t slot, int version, bool is_troubled) {
        // Functions stay with their collection, but only an open() is disturbed.
        const auto calls_left = std::make_shared<std::size_t>(is_troubled ? 1 + below(is_shared ? 5 : 3) : 0);
        const Hook trouble = [this, slot, calls_left] {
            return *calls_left != 0 && --*calls_left == 0 ? disturb(slot) : Result<void>();
        };
        const Hook calm = [] { return Result<void>(); };
        const bool in_prices = has_maps_ && below(3) != 0;
        const auto to_cents =
            kvilt::migration<1>([hook = in_prices ? calm : trouble](Version3 row) -> Result<Version3> {
                KVILT_TRY(hook());
                row.cents *= 100;
                return row;
            });
        const Start start{slot, version, in_prices ? trouble : calm};
        const auto open_table = [&]() -> Result<Program> {
            using Third = NumberedUsers<Version3, Index<&Version3::group>, UniqueIndex<&Version3::name>,
                                        Index<&Version3::note, &Version3::cents>>;
            switch (version) {
            case 0:
                return open_as<Users<Version0, Index<&Version0::group>, Index<&Version0::cents>>>(start);
            case 1:
                return open_as<NumberedUsers<Version1, UniqueIndex<&Version1::badge>, Index<&Version1::tags>>>(start);
            case 2:
                return open_as<Users<Version2>>(start);
            case 3:
                return open_as<Third>(start);
            case 4:
                return open_as<Third, 1>(start, to_cents, no_badge);
            default:
                if (step_ % 2 == 0)
                    return open_as<NumberedUsers<Version4, ByBracket<1>>, 2>(start, to_cents, with_title, no_badge,
                                                                             no_title);
                return open_as<Users<Version4, Index<&Version4::title>, ByBracket<2>>, 2>(start, no_badge, to_cents,
                                                                                          no_title, with_title);
            }
        };
        struct Unhook {
            ~Unhook() { on_bracket = nullptr; }
        } const unhook;
        if (is_shared)
            on_bracket = [trouble] {
                if (!trouble()) throw Interruption();
            };
        Result<Program> program = open_table();
        *calls_left = 0;
        return program;
    }

    template <class Table, std::size_t migration = 0, class... Migrations>
    Result<Program> open_as(const Start& start, const Migrations&... migrations) {
        auto& in = store(start.slot);
        if (!has_maps_ || bug_ == Bug::publishes_one_by_one) {
            KVILT_TRY_ASSIGN(table, Table::open(in, "users", migrations...));
            if (!has_maps_) return program_of(start.version, in, std::move(table));
        }
        if constexpr (World::processes == 1) {
            KVILT_TRY_ASSIGN(all, upgrade_with_maps<migration>(start, Table::declare("users", migrations...)));
            Program program = program_of(start.version, in, std::move(std::get<0>(all)));
            add_prices(program, std::get<1>(all));
            return program;
        }
        std::unreachable();
    }

    template <std::size_t migration>
    auto upgrade_with_maps(const Start& start, const auto& users) {
        auto& in = store(start.slot);
        const auto [first, second] = price_migrations(in, start.price_hook);
        if constexpr (migration == 0)
            return kvilt::upgrade(in, users, Amounts::declare("prices"));
        else if constexpr (migration == 1)
            return kvilt::upgrade(in, users, Amounts::declare("prices", first), Amounts::declare("archive"));
        else
            return kvilt::upgrade(in, users, Amounts::declare("prices", first, second), Amounts::declare("archive"));
    }

    template <class S>
    static auto price_migrations(S&, const Hook& hook) {
        const auto first = [hook](std::int64_t price, kvilt::Transaction<S>& t) -> Result<std::int64_t> {
            auto archive = t.in(Amounts::declare("archive")); // counts each price, so a repeated write would show
            KVILT_TRY_ASSIGN(count, archive.get(static_cast<int>(price)));
            archive.put(static_cast<int>(price), count.value_or(0) + 1);
            KVILT_TRY(hook());
            return price * 100;
        };
        const auto second = [hook](std::int64_t price) -> Result<std::int64_t> {
            KVILT_TRY(hook());
            return price * 7;
        };
        return std::pair(kvilt::migration<1>(first).uses(Amounts::declare("archive")), kvilt::migration<2>(second));
    }

    static void add_prices(Program& program, auto prices) {
        program.set_price = [prices](int id, std::int64_t price) mutable { return prices.put(id, price); };
        program.prices = [prices] { return amounts_in(prices); };
    }

    // Opens the table with the newest struct, but with only half of the migration that it needs.
    void open_carelessly(std::size_t slot) {
        log_ += "careless ";
        const auto to_cents = kvilt::migration<1>([](Version3 row) { return row.cents *= 100, row; });
        const auto half = kvilt::migration<2>(with_title.function[below(2)]);
        const auto table = Users<Version4>::open(store(slot), "users", to_cents, half, no_badge, no_title);
        if (table || table.error() != Errc::incompatible) fail("an edit without its migration was not refused");
    }

    // Runs in the middle of a migration.
    Result<void> disturb(std::size_t slot) {
        const std::size_t choice = below(is_shared ? 8 : 2);
        log_ += "(disturb " + std::to_string(choice) + ") ";
        ++totals_.disturbed_migrations;
        if (choice == 0) return kvilt::failure(Errc::invalid_argument, "migrate", "this row is refused");
        if (choice == 1) throw Interruption();
        const std::size_t other = 1 - slot;
        if (choice >= 5) {
            ++totals_.killed_upgraders;
            upgrade_seen_by(other).kill_upgrader();
        }
        if (choice == 4) let_lapse(other); // the upgrader is only slow, but others may cancel its upgrade
        if (below(3) != 0) open(other, static_cast<int>(below(6)), false);
        if (programs_[other]) write(other);
        return {};
    }

    void restart(std::size_t slot, std::size_t steps) {
        if (below(2) == 0) programs_ = {};
        const std::size_t released = std::min<std::size_t>(6, 3 + 5 * step_ / steps);
        const auto version = static_cast<int>(below(3) == 0 ? released - 1 : below(released));
        const auto start = [&] { open(slot, version, version > 3 && (is_shared ? below(4) != 0 : below(2) == 0)); };
        bool has_failed = false;
        if (below(3) != 0) {
            start();
            has_failed = !programs_[slot];
        } else {
            programs_ = {};
            has_failed = crash_during(start);
        }
        if (has_failed && is_leased(slot)) return outlive_upgrader(slot, version);
        if (has_failed && below(2) == 0) recover(slot); // otherwise, any version may meet the leftovers
    }

    // The previous version runs as a periodic job, and then the upgrade is resumed, lapses, or is left as it is.
    void outlive_upgrader(std::size_t slot, int version) {
        if (below(4) != 0) open(1 - slot, previous_, false);
        if (programs_[1 - slot]) write(1 - slot);
        const std::size_t choice = below(4);
        if (choice == 0) let_lapse(slot);
        if (choice > 1) open(slot, version, version > 3 && below(2) == 0);
    }

    // The previous version must start, unless a newer one has published its upgrade. Then that one must.
    void recover(std::size_t slot) {
        programs_ = {};
        let_lapse(slot);
        open(slot, is_outdated(previous_) ? 3 + static_cast<int>(migration_) : previous_, false);
        if (!programs_[slot]) fail("neither version starts");
        totals_.joint_recoveries += has_maps_;
    }

    bool crash_during(const std::function<void()>& action) {
        const int previous = previous_;
        const bool crashed = world_.crashes_during(random_, [&] {
            action();
            programs_ = {};
        });
        totals_.crashes += crashed;
        log_ += crashed ? "crash " : "stop ";
        if (!crashed) return false;
        previous_ = previous;
        // The crash may have come before or after the moment at which a migration or a wider type took effect.
        follow_catalogue();
        return true;
    }

    void open(std::size_t slot, int version, bool is_troubled) {
        programs_[slot].reset();
        log_ += "open" + std::to_string(version) + "@" + std::to_string(slot) + " ";
        Result<Program> program = kvilt::failure(Errc::invalid_argument, "migrate");
        const std::string leased = is_leased(slot) ? upgrade_seen_by(slot).key() : "";
        const bool has_progress = !leased.empty() && !upgrade_seen_by(slot).lease().position.empty();
        try {
            program = open_version(slot, version, is_troubled);
        } catch (const Interruption&) {
        }
        if (!leased.empty()) {
            const bool has_ended = upgrade_seen_by(slot).key() != leased;
            if (has_ended && version < 4) fail("an older program has discarded an upgrade that has a lease");
            totals_.bystanders += program && !has_ended;
            totals_.resumptions += program && has_ended && has_progress;
            if (!program && program.error() == Errc::locked) return;
        }
        const std::uint32_t before = migration_;
        const bool was_wide = is_wide_;
        follow_catalogue(slot); // the other process may be inside a migration function
        if (program) {
            if (migration_ != migration_of(version)) fail("an open() has succeeded with another migration");
            ++totals_.opens;
            previous_ = version;
            programs_[slot] = std::move(*program);
            return check(slot);
        }
        totals_.failed_upgrades += program.error() == Errc::exists || program.error() == Errc::invalid_argument;
        if (!is_troubled && (migration_ != before || is_wide_ != was_wide)) fail("a failed open() has left a trace");
        if (!may_refuse_open(program.error(), slot, version, is_troubled)) fail(program.error().message());
    }

    bool may_refuse_open(const kvilt::Error& error, std::size_t slot, int version, bool is_troubled) const {
        if (error == Errc::incompatible) return is_outdated(version);
        if (error == Errc::locked) return World::processes == 1 && programs_[1 - slot];
        if (error == Errc::invalid_argument) return is_troubled;
        std::set<std::string> names;
        std::set<int> badges;
        bool has_duplicate = false;
        for (const auto& [id, fields] : model_)
            has_duplicate |=
                version == 1 ? fields.badge && !badges.insert(*fields.badge).second : !names.insert(fields.name).second;
        return error == Errc::exists && has_duplicate;
    }
    bool is_outdated(int version) const { return migration_of(version) < migration_ || (version < 3 && is_wide_); }

    kvilt::detail::collections::Catalogue catalogue(std::size_t slot = 0) {
        return kvilt::detail::collections::catalogue_of(store(slot)).value();
    }

    void follow_catalogue(std::size_t slot = 0) {
        const auto entry = catalogue(slot).find("users").value().entry;
        const std::uint32_t now = entry.stage().first;
        for (auto& [id, fields] : model_) {
            if (migration_ == 0 && now != 0) fields.cents *= 100;
            if (migration_ != 0 && now == 0 && bug_ == Bug::none) fields.cents /= 100; // lost in the crash
        }
        if (migration_ == 0 && now != 0) {
            archive_.clear();
            for (const auto& [id, price] : prices_) ++archive_[static_cast<int>(price)];
        }
        if (bug_ == Bug::none || now > migration_) migration_ = now;
        is_wide_ = false;
        for (const auto& schema : entry.schemas) is_wide_ |= schema.shape.contains("i64");
        initial_note = "none";
        for (const auto& schema : entry.schemas)
            if (schema.shape.contains("note") && !entry.schemas[0].shape.contains("note")) initial_note = "changed";
    }

    void write(std::size_t slot) {
        const Program& program = *programs_[slot];
        const auto kind = below(40) == 0 ? Write::clear : static_cast<Write>(below(4));
        int id = 1 + static_cast<int>(below(8));
        if (id == 8) id = std::max(id, last_inserted_);
        Fields fields{"name " + std::to_string(below(30)), static_cast<std::int64_t>(below(100)) - 50,
                      static_cast<int>(below(3)), std::nullopt, "note " + std::to_string(below(3))};
        if (below(2) == 0) fields.badge = static_cast<int>(below(20));
        fields.is_banned = below(2) == 0;
        if (fields.badge) fields.tags = {*fields.badge % 3, fields.group};
        log_ += "write" + std::to_string(static_cast<int>(kind)) + ":" + std::to_string(id) + "@" +
                std::to_string(slot) + " ";
        const bool inserts = kind == Write::put && program.insert && id % 2 == 1;
        const Result<bool> written = inserts ? insert(program, fields, id) : program.write(kind, id, fields);
        if (!written.ok()) {
            const Errc code = written.error().code;
            const bool is_alone = !programs_[1 - slot] && World::processes == 1 && !is_outdated(program.version);
            if (code != Errc::exists && (is_alone || (code != Errc::incompatible && code != Errc::locked)))
                fail(written.error().message());
            return;
        }
        if (!*written) return model_.contains(id) ? fail("an update has missed its row") : void();
        if (is_shared && kind == Write::erase && !model_.contains(id))
            return; // no commit, so no check of the schema check
        if (migration_of(program.version) != migration_) fail("a program has written that lacks a migration");
        ++totals_.writes;
        if (has_maps_) {
            const std::int64_t price = prices_[id % amount_keys] = static_cast<std::int64_t>(below(amount_keys));
            program.set_price(id % amount_keys, price * price_factors[migration_]).value();
        }
        if (kind == Write::clear)
            model_.clear();
        else if (kind == Write::erase)
            model_.erase(id);
        else
            model_[id] = program.result(fields, model_[id]);
    }

    // Sets `id` to the id of the new row.
    Result<bool> insert(const Program& program, const Fields& fields, int& id) {
        KVILT_TRY_ASSIGN(assigned, program.insert(fields));
        log_ += "inserted:" + std::to_string(assigned) + " ";
        if (assigned <= last_inserted_ || model_.lower_bound(assigned) != model_.end()) fail("an id was reused");
        id = last_inserted_ = assigned;
        return true;
    }

    void maintain(std::size_t slot) {
        const bool drops_index = below(2) == 0;
        log_ += drops_index ? "drop_index " : "convert ";
        const auto act = [&] {
            const Result<void> done = programs_[slot]->maintain(drops_index);
            if (!done && done.error() != Errc::locked && done.error() != Errc::incompatible)
                fail(done.error().message());
        };
        if (below(3) == 0)
            crash_during(act);
        else
            act();
    }

    // A program that may not write any more has nothing to promise, except that it gets errors and no wrong values.
    void check(std::size_t slot) {
        if (!programs_[slot]) return;
        const Result<std::string> found = programs_[slot]->check(model_);
        if (found && migration_of(programs_[slot]->version) == migration_ && !found->empty()) fail(*found);
        const bool may_be_refused = World::processes > 1 || is_outdated(programs_[slot]->version);
        if (!found && (found.error() != Errc::incompatible || !may_be_refused)) fail(found.error().message());
        if constexpr (requires { world_.secondary(); }) {
            const Result<std::string> seen = read_secondary(world_.secondary());
            if (!seen || !seen->empty()) fail("in a secondary: " + (seen ? *seen : seen.error().message()));
            if (has_maps_) check_maps(slot);
        }
    }

    void check_maps(std::size_t slot) {
        AmountsModel expected = prices_;
        for (auto& [id, price] : expected) price *= price_factors[migration_];
        if (programs_[slot]->prices() != expected) fail("the prices do not match the table's migration");
        const auto archive = Amounts::open_existing(store(slot), "archive");
        if (migration_ == 0 ? archive.has_value() : !archive || amounts_in(*archive) != archive_)
            fail("the archive was not published together with the migration");
    }

    // Reads the table with a type that has every field, and with the migrations that the writer has applied.
    template <class Secondary>
    Result<std::string> read_secondary(Secondary& secondary) {
        const auto read = [&](const auto& table) -> Result<std::string> {
            KVILT_TRY(table);
            KVILT_TRY_ASSIGN(bytes, table->approximate_size());
            if (bytes == 0 && !model_.empty()) return "the table has no size";
            return compare(*table, model_);
        };
        const auto to_cents = kvilt::migration<1>([](Version3 row) { return row.cents *= 100, row; });
        if (migration_ == 0) return read(Users<Version3>::open(secondary, "users"));
        if (migration_ == 1) return read(Users<Version3>::open(secondary, "users", to_cents));
        return read(Users<Version4>::open(secondary, "users", to_cents, with_title));
    }

    void plant_bug() {
        using namespace kvilt::detail::collections;
        StoredEntry stored = catalogue().find("users").value();
        CatalogueEntry entry = stored.entry;
        if (entry.kind.empty()) return;
        programs_ = {};
        if (bug_ == Bug::forgets_indexes) entry.indexes.clear();
        for (CatalogueIndex& index : entry.indexes)
            if (bug_ == Bug::publishes_unbuilt_indexes) ++index.number;
        for (CatalogueSchema& schema : entry.schemas)
            if (bug_ == Bug::forgets_schemas) schema.state = SchemaState::retired;
        if (bug_ == Bug::forgets_migrations && entry.stage().first != 0) {
            kvilt::detail::erase_where(entry.schemas,
                                       [](const CatalogueSchema& schema) { return schema.migration != 0; });
            if (entry.schemas.empty()) return;
        }
        const CatalogueEntry right = stored.entry;
        catalogue().replace(stored, entry).value();
        if (bug_ != Bug::forgets_indexes) return;
        open(0, 2, false); // writes without index entries, as an older program did with kvilt 0.6.0
        if (programs_[0]) write(0);
        programs_ = {};
        stored = catalogue().find("users").value();
        entry = stored.entry;
        entry.indexes = right.indexes;
        catalogue().replace(stored, entry).value();
    }

    World& world_;
    Totals& totals_;
    std::mt19937_64 random_;
    Bug bug_;
    bool has_maps_;
    std::array<std::optional<Program>, 2> programs_{};
    Model model_{};
    AmountsModel prices_{}; // without the factor of the migrations
    AmountsModel archive_{};
    int previous_ = 0; // the last version that has started
    int last_inserted_ = 0;
    std::uint32_t migration_ = 0;
    bool is_wide_ = false;
    std::size_t step_ = 0;
    std::string log_{};
    std::string wrong_{};
};

} // namespace stories
