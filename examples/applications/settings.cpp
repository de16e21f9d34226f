// Service settings and feature flags with a change history. The same code runs on one disk, on three replicated disks
// or on etcd; only the store's type changes.
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <iostream>
#include <variant>

#if defined(ON_ETCD)
#include <kvilt/etcd.hpp>

using Store = kvilt::remote::Etcd;
Store open(const std::string& where) { return Store::open({.endpoints = {where}, .prefix = "settings/"}).value(); }

#elif defined(ON_THREE_DISKS)
#include <kvilt/ring.hpp>

using Store = kvilt::Store<kvilt::memtable::Art<>, kvilt::log::Written, kvilt::table::None, kvilt::partition::Single,
                           kvilt::replication::LeaderFollower<3>>;
Store open(const std::string& where) { return Store::open(where, {.partition = {.nodes = 3}}).value(); }

#else

using Store = kvilt::Store<kvilt::memtable::Art<>, kvilt::log::Written>;
Store open(const std::string& where) { return Store::open(where).value(); }

#endif

using Value = std::variant<bool, std::int64_t, double, std::string>;

// Every change is stored as a separate row. The newest row is the current setting, and older rows are its history.
struct Change {
    std::string service;
    std::string name;
    std::uint64_t version = 0;
    std::string author;
    Value value;
};
using Changes =
    kvilt::Table<Change, kvilt::PrimaryKey<&Change::service, &Change::name, &Change::version, &Change::author>, Store>;

class Settings {
public:
    explicit Settings(Store& store) : changes_(Changes::open(store, "changes").value()) {}

    // If two people change a setting concurrently, the history keeps both changes.
    void set(const std::string& service, const std::string& name, const Value& value, const std::string& author) {
        const std::optional<Change> old = newest(service, name);
        changes_.put({service, name, old ? old->version + 1 : 1, author, value}).value();
    }

    void undo(const std::string& service, const std::string& name) {
        if (const std::optional<Change> last = newest(service, name))
            changes_.erase(service, name, last->version, last->author).value();
    }

    // Returns `otherwise` if the setting does not exist or has a different type.
    template <class T>
    T get(const std::string& service, const std::string& name, const T& otherwise) const {
        const std::optional<Change> change = newest(service, name);
        const T* const value = change ? std::get_if<T>(&change->value) : nullptr;
        return value != nullptr ? *value : otherwise;
    }

    // Percentage rollout: hashing the user name gives each user a stable answer.
    bool is_on(const std::string& service, const std::string& flag, const std::string& user) const {
        const auto percent = static_cast<std::uint64_t>(get(service, flag, std::int64_t{0}));
        return kvilt::hash_key(flag + user) % 100 < percent;
    }

    auto history(const std::string& service, const std::string& name) const { return changes_.query(service, name); }

private:
    std::optional<Change> newest(const std::string& service, const std::string& name) const {
        return changes_.query(service, name).reverse().first().value();
    }

    Changes changes_;
};

int main(int count, char** arguments) {
    const std::string where = count > 1 ? arguments[1] : "settings"; // a directory or an etcd endpoint
    {
        Store store = open(where);
        Settings settings(store);
        settings.set("shop", "greeting", "Hello", "ann");
        settings.set("shop", "seconds until a request fails", 2.5, "ann");
        settings.set("shop", "new basket", std::int64_t{10}, "ann"); // enabled for 10% of users
        settings.set("shop", "new basket", std::int64_t{100}, "bob");
    }
    Store store = open(where); // reopen, as after a restart
    Settings settings(store);
    expect(settings.get("shop", "seconds until a request fails", 1.0) == 2.5, "a setting keeps its value and type");
    expect(settings.get("mail", "greeting", std::string("Dear")) == "Dear", "another service has its own settings");
    expect(settings.is_on("shop", "new basket", "carl"), "the new basket is enabled for all users");

    for (const Change& change : settings.history("shop", "new basket"))
        std::cout << "version " << change.version << " by " << change.author << '\n';
    settings.undo("shop", "new basket");
    int users = 0;
    for (int user = 0; user < 100; ++user) users += settings.is_on("shop", "new basket", std::to_string(user));
    expect(users > 0 && users < 20, "after the undo, it is enabled for about 10% of users");
}
