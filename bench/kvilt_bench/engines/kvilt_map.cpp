// A typed map in the durable LSM store for many threads.
#include <kvilt/log/mapped.hpp>
#include <kvilt/map.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/table/lsm.hpp>

#include "kvilt.hpp"

namespace bench {

namespace {

using Shop = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Mapped,
                          kvilt::table::Lsm<kvilt::reads::Mapped>>;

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
        if (direction == Direction::forward) return add(map_.query().at_least(from));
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

} // namespace

std::unique_ptr<Engine> open_lsm_map(const EngineOptions& options) { return open_kvilt<Shop, KviltMap>(options); }

} // namespace bench
