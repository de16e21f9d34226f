// The keys, maps and tables of a store under stress, and the audit that compares all of them with the oracle.
#pragma once

#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include "oracle.hpp"

namespace stress {

using kvilt::Database;
using kvilt::Errc;
using Snapshot = decltype(std::declval<Database&>().snapshot());
using Transaction = kvilt::Transaction<Database>;

struct Item {
    unsigned owner = 0;
    unsigned slot = 0;
    Stamp stamp = absent;
    std::vector<unsigned> tags{};
    std::string value{};

    bool operator==(const Item&) const = default;
};
using Items = kvilt::Table<Item, kvilt::PrimaryKey<&Item::owner, &Item::slot>, kvilt::UniqueIndex<&Item::stamp>,
                           kvilt::Index<&Item::tags>>;
using Texts = kvilt::Map<unsigned, std::string>;

inline constexpr unsigned tags_per_owner = 3;
inline bool has_tag(Stamp stamp, unsigned tag) { return (stamp / 4 >> tag & 1) != 0; }

inline Item item_of(unsigned owner, unsigned slot, Stamp stamp) {
    Item item{owner, slot, stamp, {}, value_of(stamp)};
    for (unsigned tag = 0; tag < tags_per_owner; ++tag)
        if (has_tag(stamp, tag)) item.tags.push_back(owner * tags_per_owner + tag);
    return item;
}

inline Stamp stamp_in(const Item& item) {
    require(item == item_of(item.owner, item.slot, item.stamp), "read a row that nobody wrote");
    return item.stamp;
}
template <class Value>
Stamp stamp_in(const std::optional<Value>& value) {
    return value ? stress::stamp_in(*value) : absent;
}

inline std::string key_of(unsigned worker, unsigned slot) {
    return "key/" + std::to_string(worker * 1000 + slot + 1000);
}
inline unsigned slot_in(std::string_view key) { return leading_number(key.substr(4)) % 1000; }
inline kvilt::Range keys_of(unsigned worker, unsigned first = 0, unsigned end = slots) {
    return kvilt::range(key_of(worker, first), key_of(worker, end));
}

// All workers contend for the accounts and the seats. Money is conserved, and at most `seats` seats are taken.
inline constexpr unsigned accounts = 5, seats = 2;
struct Account {
    std::int64_t balance = 0;
    unsigned debits = 0;
};
inline std::string account_key(unsigned account) { return "account/" + std::to_string(account); }
inline std::string transfers_key(unsigned worker) { return "transfers/" + std::to_string(worker); }

// `view` is a Snapshot or a Transaction.
Account read_account(const auto& view, unsigned account) {
    return view.template get<Account>(account_key(account)).value().value_or(Account{});
}
std::vector<std::string> taken_seats(const auto& view) {
    std::vector<std::string> taken;
    for (const auto [key, value] : view.scan(kvilt::prefix("seat/"))) taken.emplace_back(key);
    require(taken.size() <= seats, "write skew: too many seats are taken");
    return taken;
}

struct Dataset {
    explicit Dataset(Database& database) : db(database) {
        for (unsigned n = 0; n < workers; ++n) maps.push_back(Texts::open(db, "map" + std::to_string(n)).value());
    }

    State read(auto& view, unsigned worker) const {
        State state{.transfers = view.template get<unsigned>(transfers_key(worker)).value().value_or(0)};
        const auto note = [&](Space space, unsigned slot, Stamp stamp) {
            require(std::exchange(state.stamps[space].at(slot), stamp) == absent, "a scan repeats a key");
        };
        const auto entries = view.in(maps[worker]);
        const auto rows = view.in(items);
        for (const auto [key, value] : view.scan(keys_of(worker))) note(plain, slot_in(key), stamp_in(value));
        for (const auto& [slot, value] : entries.scan()) note(map, slot, stamp_in(value));
        for (const Item& item : rows.query(worker)) note(table, item.slot, stamp_in(item));
        return state;
    }

    // Checks a snapshot of the store, which must show a moment within `window`. Returns the state of each worker.
    std::vector<State> audit(Window& window) const {
        const Snapshot snapshot = db.snapshot();
        window.close();
        std::vector<State> states;
        Account total;
        unsigned transfers = 0;
        for (unsigned worker = 0; worker < workers; ++worker) {
            window.check(worker, states.emplace_back(read(snapshot, worker)));
            transfers += states.back().transfers;
        }
        for (unsigned n = 0; n < accounts; ++n) {
            const Account account = read_account(snapshot, n);
            total = {total.balance + account.balance, total.debits + account.debits};
        }
        require(total.balance == 0 && total.debits == transfers, "the accounts do not add up");
        taken_seats(snapshot);
        snapshot.in(items).verify().value();
        snapshot.in(leases).verify().value();
        return states;
    }

    Database& db;
    Items items = Items::open(db, "items").value();
    Items leases = Items::open(db, "leases").value(); // short-lived rows that compete for a few unique values
    std::vector<Texts> maps;
};

} // namespace stress
