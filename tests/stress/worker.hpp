// Reads and writes the data that it owns, so it can predict every answer, and runs transactions on contended keys.
#pragma once

#include <kvilt/bulk_load.hpp>

#include "actor.hpp"
#include "planted.hpp"

namespace stress {

class Worker final : public Actor {
public:
    Worker(Life& life, Dataset& data, unsigned id)
        : Actor(life, data, 0ms), id_(id), oracle_(life.oracles[id]), map_(data.maps[id]) {
        add("put", 40, &Worker::put);
        add("erase or take", 12, &Worker::erase);
        add("conditional write", 20, &Worker::write_if);
        add("batch", 10, &Worker::batch);
        add("erase range or clear", 2, &Worker::erase_range);
        add("transact", 10, &Worker::transact);
        add("explicit transaction", 10, &Worker::explicit_transaction);
        add("contended unique index", 6, &Worker::lease);
        add("get and ttl", 40, &Worker::get);
        add("get_many", 6, &Worker::get_many);
        add("cursor", 8, &Worker::cursor);
        add("reverse scan or pages", 4, &Worker::scan);
        add("index query", 4, &Worker::query_indexes);
        add("held snapshot", 1, &Worker::hold_snapshot);
        if (life.bulk_loads && id < 2) add("bulk load", 1, &Worker::bulk_load);
    }

private:
    void add(const char* name, unsigned weight, void (Worker::*operation)()) {
        Actor::add(name, weight, [this, operation] {
            next_ = oracle_.acknowledged();
            if (may_expire_) await_expiry();
            space_ = random_.pick({plain, map, table});
            slot_ = random_.below(random_.one_in(3) ? 4 : slots); // a few keys get long version chains
            sync_ = random_.one_in(50);
            (this->*operation)();
        });
    }

    // ---- the model

    std::string key() const { return key_of(id_, slot_); }
    Stamp& modelled() { return next_.stamps[space_][slot_]; }
    Stamp new_stamp(Ttl ttl = Ttl::none) { return make_stamp(shared_.serial.fetch_add(1, relaxed), ttl); }

    // Runs `write`, which takes the store to `next_`, or returns false if it has written nothing.
    void try_commit(const std::function<bool()>& write) {
        oracle_.propose(next_);
        try {
            oracle_.settle(write());
        } catch (const kvilt::Exception& exception) {
            if (exception.error() == Errc::unavailable) oracle_.settle(false);
            throw;
        }
    }
    void commit(const std::function<void()>& write) {
        try_commit([&] { return write(), true; });
    }

    // Waits until the values with an imminent TTL are gone. From then on, they must never be seen again.
    void await_expiry() {
        for (const Space space : {plain, map, table}) {
            for (space_ = space, slot_ = 0; slot_ < slots; ++slot_) {
                if (ttl_of(modelled()) != Ttl::imminent) continue;
                for (Stamp found = read(); found != absent; found = read()) {
                    require(found == modelled(), "an expired value uncovers an older one");
                    random_.sleep_up_to(2ms);
                }
                modelled() = absent;
                life_.count("expiry");
            }
        }
        commit([] {});
        may_expire_ = false;
    }

    void expect_state(const State& found, const State& expected) const {
        const std::string complaint = difference(found, expected);
        require(complaint.empty(), complaint);
    }

    // ---- writes

    void put() {
        const Ttl ttl = random_.one_in(30) ? Ttl::imminent : random_.pick({Ttl::none, Ttl::none, Ttl::distant});
        const Stamp stamp = modelled() = new_stamp(ttl);
        Database::PutOptions options{.sync = sync_};
        may_expire_ = ttl == Ttl::imminent;
        if (ttl == Ttl::imminent) options.expires_in = 1ms * (1 + random_.below(5));
        if (ttl == Ttl::distant) options.expires_in = 10'000h;
        commit([&] {
            if (space_ == plain) db_.put(key(), value_of(stamp), options).value();
            if (space_ == map) map_.put(slot_, value_of(stamp), options).value();
            if (space_ == table) data_.items.put(item_of(id_, slot_, stamp), options).value();
        });
    }

    void erase() {
        const Stamp old = std::exchange(modelled(), absent);
        commit([&] {
            if (space_ == plain) db_.erase(key(), {.sync = sync_}).value();
            if (space_ == map) require(stamp_in(map_.take(slot_).value()) == old, "take() returns a wrong value");
            if (space_ == table) data_.items.erase(id_, slot_, {.sync = sync_}).value();
        });
    }

    void write_if() {
        const Stamp old = modelled(), stamp = new_stamp(old == absent ? Ttl::none : ttl_of(old)); // the TTL is kept
        const bool inserts = random_.one_in(2), succeeds = inserts == (old == absent);
        const Item item = item_of(id_, slot_, stamp);
        const auto replace = [&](auto& current, const auto& replacement) {
            require(stamp_in(current) == old, "update() sees a wrong value");
            current = replacement;
        };
        const auto write = [&] {
            if (space_ == plain && inserts) return db_.put_if_absent(key(), item.value);
            if (space_ == plain) return db_.compare_and_set(key(), value_of(old), item.value);
            if (space_ == map && inserts) return map_.put_if_absent(slot_, item.value);
            if (space_ == map) return map_.update(slot_, [&](std::string& value) { replace(value, item.value); });
            if (inserts) return data_.items.put_if_absent(item);
            return data_.items.update(id_, slot_, [&](Item& row) { replace(row, item); });
        };
        if (succeeds) modelled() = stamp;
        commit([&] { require(write().value() == succeeds, "a condition is misjudged"); });
    }

    void batch() {
        kvilt::Batch batch;
        for (unsigned left = random_.one_in(8) ? slots : 2 + random_.below(6); left > 0; --left) {
            space_ = random_.pick({plain, map});
            slot_ = random_.below(slots);
            const Stamp stamp = modelled() = random_.one_in(8) ? absent : new_stamp();
            if (space_ == plain && stamp == absent) batch.erase(key());
            if (space_ == plain && stamp != absent) batch.put(key(), value_of(stamp));
            if (space_ == map && stamp == absent) batch.in(map_).erase(slot_);
            if (space_ == map && stamp != absent) batch.in(map_).put(slot_, value_of(stamp)).value();
        }
        commit([&] { planted::apply(shared_.bug, db_, batch, {.sync = sync_}).value(); });
    }

    void erase_range() {
        const bool clears = space_ == map && random_.one_in(3);
        const unsigned first = clears ? 0 : slot_, end = clears ? slots : std::min(slots, first + random_.below(slots));
        std::fill_n(&next_.stamps[space_][first], end - first, absent);
        const auto erase_rows = [&](Transaction& t) { // not atomic outside a transaction, because of the indexes
            auto rows = t.in(data_.items);
            rows.erase(rows.query(id_).at_least(first).less_than(end)).value();
        };
        commit([&] {
            if (space_ == plain) db_.erase_range(keys_of(id_, first, end), {.sync = sync_}).value();
            if (space_ == map)
                (clears ? map_.clear() : map_.erase(map_.query().at_least(first).less_than(end))).value();
            if (space_ == table) kvilt::transact(db_, erase_rows).value();
        });
    }

    void bulk_load() {
        kvilt::BulkLoad load(db_);
        for (; slot_ < slots; slot_ += 1 + random_.below(8)) {
            load.put(key(), value_of(next_.stamps[plain][slot_] = new_stamp()));
            load.in(map_).put(slot_, value_of(next_.stamps[map][slot_] = new_stamp()));
        }
        commit([&] { load.commit().value(); });
    }

    // ---- contended writes

    void plan_transfer() {
        for (Slots& stamps : next_.stamps) stamps[slot_] = new_stamp();
        ++next_.transfers;
    }

    void transfer(Transaction& t, Bug bug = Bug::none) {
        const unsigned from = random_.below(accounts), to = (from + 1 + random_.below(accounts - 1)) % accounts;
        const unsigned amount = random_.below(1000);
        const Account payer = planted::read_account(bug, db_, t, from), payee = read_account(t, to);
        t.put(account_key(from), Account{payer.balance - amount, payer.debits + 1}).value();
        t.put(account_key(to), Account{payee.balance + amount, payee.debits}).value();
        t.put(transfers_key(id_), next_.transfers).value();
        t.put(key(), value_of(next_.stamps[plain][slot_])).value();
        t.in(map_).put(slot_, value_of(next_.stamps[map][slot_])).value();
        t.in(data_.items).put(item_of(id_, slot_, next_.stamps[table][slot_])).value();
        if (random_.one_in(2)) { // only the validation of the scanned range keeps two workers from the last seat
            const std::vector<std::string> taken = taken_seats(t);
            (taken.size() < seats ? t.put("seat/" + std::to_string(amount), "") : t.erase(taken[amount % seats]))
                .value();
        }
        if (random_.one_in(40)) expect_state(data_.read(t, id_), next_);
        if (random_.one_in(4)) random_.sleep_up_to(300us); // provokes conflicts even on one core
    }

    void transact() {
        plan_transfer();
        commit([&] { kvilt::transact(db_, [&](Transaction& t) { transfer(t); }, {.sync = sync_}).value(); });
    }

    void explicit_transaction() {
        plan_transfer();
        Transaction t = kvilt::begin_transaction(db_).value();
        transfer(t, shared_.bug);
        if (random_.one_in(8)) return t.rollback().value();
        if (life_.runs_on(StoreKind::disk) && random_.one_in(50)) { // the commit then has no WAL to validate against
            random_.sleep_up_to(20ms);
            db_.flush().value();
        }
        try_commit([&] { return succeeded(t.commit({.sync = sync_}), Errc::conflict); });
    }

    void lease() {
        Items& leases = data_.leases;
        if (random_.one_in(20)) return (random_.one_in(2) ? leases.clear() : leases.erase(leases.query(0U))).value();
        const Database::PutOptions options{.expires_in = 1ms * (1 + random_.below(100))};
        succeeded(leases.put(item_of(0, slot_ % 8, make_stamp(random_.below(8), Ttl::none)), options), Errc::exists);
    }

    // Throws any error but `allowed`.
    bool succeeded(const kvilt::Result<void>& result, Errc allowed) {
        if (result.has_value()) return true;
        if (result.error() != allowed) throw kvilt::Exception(result.error());
        life_.count(std::string("error: ") + name_of(allowed));
        return false;
    }

    // ---- reads

    Stamp read() const {
        if (space_ == table) return stamp_in(data_.items.get(id_, slot_).value());
        return stamp_in((space_ == plain ? db_.get(key()) : map_.get(slot_)).value());
    }

    void get() {
        modelled() = read();
        expect_state(next_, oracle_.acknowledged());
        const auto left = (space_ == plain ? db_.ttl(key())
                           : space_ == map ? map_.ttl(slot_)
                                           : data_.items.ttl(id_, slot_))
                              .value();
        require(left.has_value() == (modelled() != absent), "ttl() disagrees with get()");
        require((left == kvilt::forever) == (ttl_of(modelled()) == Ttl::none), "a TTL was lost or invented");
    }

    void get_many() {
        std::vector<std::string> keys(1 + random_.below(20));
        for (std::string& wanted : keys) wanted = key_of(id_, random_.below(slots));
        const auto values = db_.get_many(keys).value();
        for (std::size_t n = 0; n < keys.size(); ++n)
            require(stamp_in(values.at(n)) == next_.stamps[plain][slot_in(keys[n])], "wrong value");
    }

    // A random walk. Stepping back from slot 0 wraps around, which also leaves the range.
    void cursor() {
        const Slots& stamps = next_.stamps[plain];
        auto cursor = db_.cursor(keys_of(id_));
        bool forward = random_.one_in(2);
        (forward ? cursor.seek(key()) : cursor.seek_for_prev(key())).value();
        for (unsigned steps = 0; steps < 20; ++steps) {
            while (slot_ < slots && stamps[slot_] == absent) forward ? ++slot_ : --slot_;
            require(cursor.valid() == (slot_ < slots), "the cursor ends at the wrong place");
            if (!cursor.valid()) return;
            require(cursor.key() == key() && stamp_in(cursor.value()) == stamps[slot_], "wrong entry");
            if (random_.one_in(4)) forward = !forward;
            (forward ? cursor.next() : cursor.prev()).value();
            forward ? ++slot_ : --slot_;
        }
    }

    void scan() {
        std::vector<Stamp> found, expected(next_.stamps[space_].rbegin(), next_.stamps[space_].rend() - slot_);
        std::erase(expected, absent);
        if (space_ == plain) {
            for (const auto [name, value] : db_.scan(keys_of(id_, slot_)).reverse()) found.push_back(stamp_in(value));
        } else if (space_ == map) {
            for (const auto& [slot, value] : map_.query().at_least(slot_).reverse()) found.push_back(stamp_in(value));
        } else {
            kvilt::PageToken token;
            do {
                const auto page =
                    data_.items.query(id_).at_least(slot_).reverse().after(token).limit(16).page().value();
                for (const Item& item : page.rows) found.push_back(stamp_in(item));
                token = page.next;
            } while (!token.empty());
        }
        require(found == expected, "wrong entries");
    }

    void query_indexes() {
        const Slots& stamps = next_.stamps[table];
        const unsigned tag = random_.below(tags_per_owner);
        std::vector<Stamp> found, expected(stamps.begin(), stamps.end());
        std::erase_if(expected, [&](Stamp stamp) { return !has_tag(stamp, tag); });
        for (const Item& item : data_.items.by<&Item::tags>(id_ * tags_per_owner + tag))
            found.push_back(stamp_in(item));
        require(found == expected, "wrong rows in the multi-valued index");
        const Stamp stamp = stamps[slot_];
        require(stamp_in(data_.items.by<&Item::stamp>(stamp).first().value()) == stamp,
                "wrong row in the unique index");
    }

    // Takes a snapshot, or checks the snapshot that has been held through many writes, flushes and compactions.
    void hold_snapshot() {
        if (const std::unique_ptr<const Snapshot> snapshot = std::move(held_))
            return expect_state(data_.read(*snapshot, id_), held_state_);
        held_ = std::make_unique<const Snapshot>(db_.snapshot());
        held_state_ = next_;
    }

    const unsigned id_;
    Oracle& oracle_;
    Texts& map_;
    bool may_expire_ = true;
    std::unique_ptr<const Snapshot> held_;
    State held_state_;

    // The current operation: its random arguments, and the state that it leads to.
    Space space_ = plain;
    unsigned slot_ = 0;
    bool sync_ = false;
    State next_;
};

} // namespace stress
