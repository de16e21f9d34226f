// Transactions, maps and tables in the durable LSM store for many threads.
#include <kvilt/log/mapped.hpp>
#include <kvilt/map.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/table.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/transaction.hpp>

#include "../collections.hpp"
#include "kvilt.hpp"

namespace bench {

namespace {

using Shop = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Mapped, kvilt::table::Lsm<>>;
using Orders =
    kvilt::Table<Order, kvilt::PrimaryKey<&Order::customer, &Order::number>, kvilt::Index<&Order::invoice>, Shop>;

class KviltTransactions final : public TransactionSession {
public:
    explicit KviltTransactions(Shop& shop)
        : shop_(shop), queue_(must(kvilt::Map<std::uint64_t, std::string>::open(shop, "queue"))) {}

    void transfer(Bytes from, Bytes to) override {
        must(kvilt::transact(shop_, [&](auto& t) {
            std::string first = must(t.get(from)).value();
            std::string second = must(t.get(to)).value();
            move_one(first, second);
            t.put(from, first);
            t.put(to, second);
        }));
    }

    void push(std::uint64_t number, Bytes item) override { must(queue_.put(number, item)); }
    bool pop(std::string& item) override {
        auto first = must(queue_.pop_first());
        if (first) item = std::move(first->second);
        return first.has_value();
    }

private:
    Shop& shop_;
    kvilt::Map<std::uint64_t, std::string, Shop> queue_;
};

class KviltRows final : public RowSession {
public:
    explicit KviltRows(Shop& shop) : shop_(shop), orders_(must(Orders::open(shop, "orders"))) {}

    void insert(const Order& row) override { must(orders_.put(row)); }
    void insert_many(std::span<const Order> rows) override {
        must(kvilt::transact(shop_, [&](auto& t) {
            for (const Order& row : rows) t.in(orders_).put(row);
        }));
    }

    bool get(const std::string& customer, std::uint64_t number, Order& row) override {
        return take(must(orders_.get(customer, number)), row);
    }
    bool find(std::uint64_t invoice, Order& row) override {
        return take(must(orders_.by<&Order::invoice>(invoice).first()), row);
    }
    std::uint64_t sum(const std::string& customer, std::uint64_t first, std::uint64_t last) override {
        std::uint64_t cents = 0;
        for (const Order& row : orders_.query(customer).between(first, last)) cents += row.cents;
        return cents;
    }

private:
    static bool take(std::optional<Order> found, Order& row) {
        if (found) row = std::move(*found);
        return found.has_value();
    }

    Shop& shop_;
    Orders orders_;
};

// The raw operations, made through a typed map.
class KviltMapSession final : public Session {
public:
    explicit KviltMapSession(Shop& shop)
        : shop_(shop), map_(must(kvilt::Map<std::string, std::string>::open(shop, "map"))) {}

    void put(Bytes key, Bytes value) override { must(map_.put(key, value)); }
    void put_synced(Bytes key, Bytes value) override { must(map_.put(key, value, {.sync = true})); }
    void put_batch(std::span<const Entry> entries) override {
        kvilt::Batch batch;
        for (const Entry& entry : entries) must(batch.in(map_).put(entry.key, entry.value));
        must(shop_.apply(batch));
    }
    void remove(Bytes key) override { must(map_.erase(key)); }

    bool get(Bytes key, std::string& value) override {
        std::optional<std::string> found = must(map_.get(key));
        if (found) value = std::move(*found);
        return found.has_value();
    }

    void scan(Bytes from, Direction direction, std::size_t count, ScanTotals& sum) override {
        if (count == 0) return;
        const auto add = [&](const auto& query) {
            must(query.for_each([&](const std::string& key, const std::string& value) {
                sum.add(key, value);
                return --count == 0 ? kvilt::Visit::stop : kvilt::Visit::more;
            }));
        };
        if (direction == Direction::forward) return add(map_.query().from(from));
        from.empty() ? add(map_.query().reverse()) : add(map_.query().between(Bytes(), from).reverse());
    }

private:
    Shop& shop_;
    kvilt::Map<std::string, std::string, Shop> map_;
};

class KviltMap final : public KviltEngine<Shop> {
public:
    using KviltEngine<Shop>::KviltEngine;
    std::unique_ptr<Session> session() override { return std::make_unique<KviltMapSession>(store()); }
};

class KviltCollections final : public KviltEngine<Shop> {
public:
    using KviltEngine<Shop>::KviltEngine;

    std::unique_ptr<TransactionSession> transactions() override { return std::make_unique<KviltTransactions>(store()); }
    std::unique_ptr<RowSession> rows() override { return std::make_unique<KviltRows>(store()); }
};

} // namespace

std::unique_ptr<Engine> open_lsm_map(const EngineOptions& options) { return open_kvilt<Shop, KviltMap>(options); }

std::unique_ptr<Engine> open_lsm_collections(const EngineOptions& options) {
    return open_kvilt<Shop, KviltCollections>(options);
}

} // namespace bench
