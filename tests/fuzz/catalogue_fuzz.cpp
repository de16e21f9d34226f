// Fuzzes the catalogue, its schemas, rows and index entries. The target edits the stored values, and then reads,
// writes, upgrades and drops the collections using older and newer types.
#include <kvilt/kvilt.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>

#include "input.hpp"
#include <map>
#include <variant>
#include <vector>

namespace {

using namespace kvilt;
using namespace kvilt::ext;
using Memory = Store<>;
using Entries = std::map<std::string, std::string>;

struct Deposit {
    std::int32_t cents = 0;
};
struct OldNode {
    std::variant<std::monostate, Deposit, std::string> event{};
    std::vector<OldNode> children{};
    std::int16_t weight = 0;
};
struct Node {
    std::int64_t weight = 0;
    std::vector<Node> children{};
    std::variant<std::string, Deposit, std::monostate, double> event{};
    std::map<std::string, std::optional<float>> labels{};
};

struct OldUser {
    std::int32_t id = 0;
    std::string name{};
};
struct User {
    std::int32_t id = 0;
    std::string name{};
    std::optional<std::string> email{};
};
using OldUsers = Table<OldUser, PrimaryKey<&OldUser::id>, Index<&OldUser::name>>;
using Users = Table<User, PrimaryKey<&User::id>, Index<&User::name>, UniqueIndex<&User::email>>;

// Rows of an older schema, of the current one, and with fields of both.
Entries valid_entries() {
    Memory store;
    const OldNode old{Deposit{5}, {{"leaf", {}, 2}}, 1};
    Map<int, OldNode>::open(store, "nodes").value().put(1, old).value();
    Map<int, Node>::open(store, "nodes").value().put(2, {3, {}, "text", {{"a", 1.5F}}}).value();
    OldUsers::open(store, "users").value().put({1, "ann"}).value();
    Users::open(store, "users").value().put({2, "bob", "bob@example.org"}).value();
    OldUsers::open(store, "users").value().put({2, "rob"}).value();
    Entries entries;
    for (auto rows = detail::collections::scan_all(detail::BackendAccess::backend(store), all()); rows.next();)
        entries.emplace(rows.key(), rows.value());
    return entries;
}

// Any call may fail, unless the entries are intact.
struct Checker {
    bool intact = false;

    template <class Outcome>
    bool operator()(const Outcome& outcome, std::source_location where = std::source_location::current()) const {
        fuzz::require(outcome.ok() || !intact, where);
        return outcome.ok();
    }
};

constexpr auto ignore = [](const auto&...) {};

void use_maps(Memory& store, Checker check) {
    if (auto nodes = Map<int, Node>::open_existing(store, "nodes"); check(nodes)) {
        check(nodes->scan().for_each(ignore));
        check(nodes->put(1, Node{}));
        check(nodes->migrate());
    }
    check(map_names(store));
    check(rename_map(store, "nodes", "trees"));
    check(Map<int, Node>::open(store, "woods", renamed_from("trees")));
    check(drop_map(store, "woods"));
    for (const char* name : {"woods", "trees"}) check(retire_map(store, name));
}

void use_tables(Memory& store, Checker check) {
    // This version maintains a field and an index that only the catalogue describes.
    if (auto old = OldUsers::open(store, "users"); check(old)) {
        check(old->scan().for_each(ignore));
        check(old->put({2, "robert"}));
        check(old->erase(1));
    }
    if (auto users = Users::open(store, "users"); check(users)) {
        check(users->by<&User::name>("robert").count());
        check(users->verify());
    }
    const auto add_title = migration<1>([](const User& user) { return User{user.id, "Dr " + user.name, user.email}; });
    if (auto migrated = Users::open(store, "users", add_title); check(migrated))
        check(migrated->scan().for_each(ignore));
}

} // namespace

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    static const Entries valid = valid_entries();
    Entries entries = valid;
    std::vector<std::string*> values;
    for (auto& entry : entries) values.push_back(&entry.second);
    fuzz::Input(data, size).edit(values);

    Memory store;
    Batch batch;
    for (const auto& [key, value] : entries) batch.add({.key = key, .cell = {.kind = RecordKind::put, .value = value}});
    detail::BackendAccess::backend(store).commit(batch, Always(), {}).value();
    use_maps(store, {.intact = size == 0});
    use_tables(store, {.intact = size == 0});
    return 0;
}
