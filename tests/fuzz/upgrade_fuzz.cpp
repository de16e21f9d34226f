// Fuzzes what upgrades leave in the catalogue: notes, reserved names, tenants, a held upgrade, and the floor of an id
// sequence. Only a remote store has them all. The target edits them, and then starts the next version of the program.
#include <kvilt/database/handle.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/collections/schema/upgrade_lease.hpp>
#include <kvilt/map.hpp>
#include <kvilt/remote/driver_store.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "../../examples/extending/memory_driver.hpp"
#include "input.hpp"
#include <array>

namespace {

using namespace kvilt;
using fuzz::require;
namespace stored = kvilt::detail::collections;

struct User {
    std::int32_t id = 0;
    std::string name{};
};
using Users = Table<User, PrimaryKey<&User::id>, AutoIncrement, UniqueIndex<&User::name>>;
using Prices = Map<int, int>;

Database connect(const MemoryDriver::Options& to) {
    return Database(remote::DriverStore<MemoryDriver>::open(to).value());
}

std::function<void()> during_migration;

int add_user(int price, Transaction<>& t) {
    if (during_migration) during_migration();
    return price + (t.in(Users::declare("users")).get(1).value_or(std::nullopt) ? 1 : 0);
}
template <std::uint32_t number>
auto add_user_as() {
    return migration<number>(add_user).uses(Users::declare("users"));
}
int to_cents(int price) { return 100 * price; }

// Every version has migration 2.
bool start(Database& db, const auto&... later) {
    const auto tenants = declare_each(
        "branch/*", [&](const std::string& name) { return Prices::declare(name, add_user_as<2>(), later...); });
    const auto retired = declare_each("old/*", [](const std::string& name) { return Prices::declare(name); });
    return upgrade(db, Users::declare("users"), Prices::declare("prices", renamed_from("costs")), tenants, retired)
        .ok();
}
bool start_next(Database& db) { return start(db, migration<3>(to_cents), add_user_as<4>()); }

// The store before, during and after the next upgrade.
std::array<MemoryEntries, 3> valid_states() {
    const MemoryDriver::Options options;
    Database db = connect(options);
    for (const char* name : {"branch/a", "costs", "old/a"}) Prices::open(db, name).value().put(1, 1).value();
    Prices::open(db, "late", migration<1>()).value();
    {
        auto users = Users::open(db, "users").value();
        for (int n = 0; n < 4; ++n) users.insert({0, std::to_string(n)}).value();
    }
    require(start(db));
    retire_map(db, "old/*").value();

    std::array<MemoryEntries, 3> states{*options.server->entries};
    during_migration = [&] { states[1] = *options.server->entries; };
    require(start_next(db));
    during_migration = nullptr;
    states[2] = *options.server->entries;
    for (MemoryEntries& state : states)
        for (const auto& [key, record] : MemoryEntries(state)) {
            if (!key.starts_with(stored::entry_key_prefix)) continue;
            const stored::CatalogueEntry entry = stored::decode_entry(record.value).value();
            if (!entry.upgrader.empty()) state.erase(stored::UpgradeLease::key_of(entry)); // or it is waited for
            if (const std::string floor = stored::sequence_floor_key(entry.number); entry.kind == "table")
                state[floor] = {floor, state.at(stored::sequence_key(entry.number)).value};
        }
    return states;
}

// Edits the fields of the notes, and may change their kinds. Edits to the encoding rarely keep it valid.
std::string edit_notes(fuzz::Input& input, stored::CatalogueEntry entry) {
    using namespace stored;
    constexpr std::array kinds{migration_note, consecutive_note,     placeholder_note,     used_note,
                               shared_note,    draft_note,           unique_note,          renamed_note,
                               sequence_note,  retired_pattern_note, upgraded_pattern_note};
    if (const std::size_t at = input.number(1); at % 2 == 1) {
        if (at / 2 >= entry.defaults.size()) entry.defaults.emplace_back();
        CatalogueDefault& note = entry.defaults[std::min(at / 2, entry.defaults.size() - 1)];
        note.field = kinds[input.number(1) % kinds.size()];
        note.migration = static_cast<std::uint32_t>(input.number(1) % 8 - 2);
    }
    std::vector<std::string*> targets{&entry.upgrader};
    for (CatalogueDefault& note : entry.defaults) targets.insert(targets.end(), {&note.shape, &note.value});
    input.edit(targets);
    const std::string encoded = encode_entry(entry);
    require(decode_entry(encoded).value_or(entry) == entry);
    return encoded;
}

void use(Database& db, bool intact) {
    const fuzz::Checker check{intact};
    check(start_next(db));
    check(Prices::open(db, "late", migration<1>()).ok());
    check(!Prices::open(db, "costs") && !Prices::open(db, "old/b"));
    check(retire_map(db, "old/*").ok() && map_names(db).ok());
    const auto open_branch = [&](const char* name) {
        return Prices::open(db, name, add_user_as<2>(), migration<3>(to_cents), add_user_as<4>());
    };
    check(open_branch("branch/b").ok());
    const auto branch = open_branch("branch/a");
    check(branch && branch->get(1).value_or(std::nullopt) == 201);
    auto users = Users::open(db, "users");
    for (int n = 0; n < 3; ++n) {
        const bool had_row = users && users->get(1).value_or(std::nullopt).value_or(User()).name == "0";
        check(users && users->insert({0, "new " + std::to_string(n)}).ok());
        require(!had_row || users->get(1).value().value().name == "0"); // whatever the sequence says
    }
}

} // namespace

// The first byte chooses the state and the kind of edits, and the second a key of the catalogue.
int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    static const auto valid = valid_states();
    fuzz::Input input(data, size);
    const std::size_t choice = input.number(1);
    MemoryEntries entries = valid[choice % 3];
    std::vector<remote::ext::Entry*> records;
    for (auto& [key, record] : entries)
        if (stored::is_catalogue_key(key)) records.push_back(&record);
    remote::ext::Entry& record = *records[input.number(1) % records.size()];
    const bool intact = input.empty();
    if (choice / 3 % 2 == 1 && record.key.starts_with(stored::entry_key_prefix))
        record.value = edit_notes(input, stored::decode_entry(record.value).value());
    input.edit(std::array{&record.value});

    const MemoryDriver::Options options;
    options.server->entries = std::make_shared<const MemoryEntries>(std::move(entries));
    options.server->last_version = 1'000'000;
    Database db = connect(options);
    use(db, intact);
    return 0;
}
