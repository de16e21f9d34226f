// Two releases of a program with several collections share a remote store, and start with kvilt::upgrade().
#pragma once

#include <kvilt/map.hpp>
#include <kvilt/table.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include <atomic>
#include <functional>
#include <future>

namespace joint_upgrades {

using namespace kvilt;

struct Item {
    int id = 0;
    int amount = 0;
};
using Items = Table<Item, PrimaryKey<&Item::id>>;
using IndexedItems = Table<Item, PrimaryKey<&Item::id>, UniqueIndex<&Item::amount>>;
using Amounts = Map<int, int>;

// The new release changes each collection in another way:
//   prices    a plain migration, and the new name "costs"
//   stock     a new index
//   ledger    a plain migration and a new index, and is used by the tenants
//   totals    is only used
//   copies    is new and used
//   shop/*    a migration with a transaction, which also counts its rows in a plain key
template <class S>
Result<void> start_new_release(S& store, const std::function<Result<void>()>& on_row = nullptr) {
    const auto twice = [on_row](Item item) -> Result<Item> {
        if (on_row) KVILT_TRY(on_row());
        return Item{item.id, 2 * item.amount};
    };
    const auto totals = Amounts::declare("totals");
    const auto copies = Amounts::declare("copies");
    const auto ledger = Items::declare("ledger");
    const auto book = [=](Item item, Transaction<S>& t) -> Result<Item> {
        KVILT_TRY_ASSIGN(total, t.in(totals).get(0));
        KVILT_TRY_ASSIGN(booked, t.template get<int>("booked"));
        KVILT_TRY(t.in(totals).put(0, *total + 1));
        KVILT_TRY(t.put("booked", *booked + 1));
        KVILT_TRY(t.in(copies).put(item.id, item.amount));
        KVILT_TRY(t.in(ledger).put({0, 0}));
        return twice(item);
    };
    const auto shop = [&](const std::string& name) {
        return IndexedItems::declare(name, migration<3>(book).uses(totals, copies, ledger, plain_keys));
    };
    KVILT_TRY(upgrade(store, Items::declare("costs", renamed_from("prices"), migration<1>(twice)),
                      IndexedItems::declare("stock"), IndexedItems::declare("ledger", migration<2>(twice)), totals,
                      copies, declare_each("shop/*", shop)));
    KVILT_TRY(retire_map(store, "coupons"));
    return {};
}

// The old release, which counts its acknowledged writes. Each row's amount equals its id.
template <class S>
class OldRelease {
public:
    OldRelease(S store, int rows) : store_(std::move(store)), totals_(Amounts::open(store_, "totals").value()) {
        totals_.put(0, 0).value();
        store_.put("booked", 0).value();
        Amounts::open(store_, "coupons").value();
        for (const std::string name : {"prices", "stock", "ledger", "shop/a", "shop/b"}) {
            const auto fill = [&](auto table) {
                for (int first = 1; first <= rows; first += 500)
                    transact(store_, [&](Transaction<S>& t) {
                        for (int id = first; id < first + 500 && id <= rows; ++id) t.in(table).put({id, id});
                    }).value();
                table.put({1, 1}, {.expires_in = std::chrono::hours(10'000)}).value();
            };
            name == "shop/b" ? fill(IndexedItems::open(store_, name).value()) : fill(Items::open(store_, name).value());
            tables_.push_back({name, Items::open(store_, name).value(), rows});
        }
        restart().value();
    }

    Result<void> restart() {
        const auto shops = declare_each("shop/*", [](const std::string& name) { return Items::declare(name); });
        KVILT_TRY(upgrade(store_, Items::declare("prices"), Items::declare("stock"), Items::declare("ledger"),
                          Amounts::declare("totals"), shops));
        return {};
    }

    // Writes to each collection, and returns how many of them refused.
    int write() {
        int refused = 0;
        const auto count = [&](const auto& written, int& writes) {
            if (!written.ok()) CHECK((written.error() == Errc::locked || written.error() == Errc::incompatible));
            ++(written.ok() ? writes : refused);
        };
        for (Written& one : tables_) count(one.table.put({one.rows + 1, one.rows + 1}), one.rows);
        count(totals_.update(0, [](int& total) { ++total; }), total_);
        return refused;
    }

    void write_plain_key() {
        transact(store_, [](Transaction<S>& t) {
            t.put("booked", *t.template get<int>("booked").value() + 1);
        }).value();
        ++booked_;
    }

    void check_unchanged() {
        restart().value();
        CHECK(write() == 0);
        for (Written& one : tables_) check_rows(one.table, one.rows, 1);
        check_counters(0);
        CHECK(Amounts::open_existing(store_, "copies").error() == Errc::not_found);
    }

    void check_upgraded(S newer) {
        CHECK(restart().error() == Errc::incompatible);
        check_rows(Items::open_existing(newer, "costs", migration<1>()).value(), tables_[0].rows, 2);
        check_rows(IndexedItems::open_existing(newer, "stock").value(), tables_[1].rows, 1);
        check_rows(IndexedItems::open_existing(newer, "ledger", migration<2>()).value(), tables_[2].rows + 1, 2);
        for (const Written& shop : {tables_[3], tables_[4]})
            check_rows(IndexedItems::open_existing(newer, shop.name, migration<3>()).value(), shop.rows, 2);
        CHECK(Amounts::open_existing(newer, "copies")->count().value() == std::max(tables_[3].rows, tables_[4].rows));
        CHECK(Amounts::open_existing(newer, "coupons").error() == Errc::not_found);
        check_counters(tables_[3].rows + tables_[4].rows);
    }

private:
    struct Written {
        std::string name;
        Table<Item, PrimaryKey<&Item::id>, S> table;
        int rows;
    };

    static void check_rows(const auto& table, int rows, int factor) {
        int right = 0;
        for (const Item& item : table.scan()) right += item.amount == factor * item.id;
        CHECK(right == rows);
        CHECK(table.verify().value() == rows);
        CHECK(table.ttl(1).value() <= std::chrono::hours(10'000));
    }

    void check_counters(int migrated) {
        CHECK(totals_.get(0).value() == total_ + migrated);
        CHECK(store_.template get<int>("booked").value() == booked_ + migrated);
    }

    S store_;
    Map<int, int, S> totals_;
    std::vector<Written> tables_{};
    int total_ = 0;
    int booked_ = 0;
};

// In these functions, connect() returns a new client of one store, which is empty at first.

void a_failing_migration_changes_nothing(auto connect) {
    OldRelease older(connect(), 3);
    auto store = connect();
    for (int failing = 1;; failing += 7) { // check_unchanged() adds four rows to migrate
        int calls = 0;
        const auto fail = [&]() -> Result<void> {
            if (++calls != failing) return {};
            if (failing % 2 == 0) throw std::domain_error("migrate");
            return failure(Errc::io, "migrate");
        };
        try {
            const Result<void> started = start_new_release(store, fail);
            if (started) break;
            REQUIRE(started.error() == Errc::io);
        } catch (const std::domain_error&) {
        }
        older.check_unchanged();
    }
    older.check_upgraded(connect());
}

void instances_start_at_once_beside_a_writer(auto connect, int rows) {
    OldRelease older(connect(), rows);
    std::vector<std::future<Result<void>>> instances;
    for (int n = 0; n < 4; ++n)
        instances.push_back(
            std::async(std::launch::async, [store = connect()]() mutable { return start_new_release(store); }));
    int writes = 0;
    for (auto& instance : instances) {
        while (instance.wait_for(std::chrono::milliseconds(10)) != std::future_status::ready) {
            older.write();
            if (++writes < 5) older.write_plain_key();
        }
        instance.get().value();
    }
    older.check_upgraded(connect());
}

void rows_are_batched(auto connect, int rows) {
    OldRelease older(connect(), rows);
    auto store = connect();
    start_new_release(store).value();
    CHECK(store.stats().requests < 600 + 5 * rows / 20);
    older.check_upgraded(connect());
}

} // namespace joint_upgrades

// open(name) is as for check_shared_upgrades().
template <class Open>
void check_joint_upgrades(Open open) {
    const auto clients_of = [&](const char* name) { return [&open, name] { return open(name); }; };
    joint_upgrades::a_failing_migration_changes_nothing(clients_of("failing"));
    joint_upgrades::instances_start_at_once_beside_a_writer(clients_of("at_once"), 200);
    joint_upgrades::rows_are_batched(clients_of("batched"), 4'200); // more than one chunk of a scan
}
