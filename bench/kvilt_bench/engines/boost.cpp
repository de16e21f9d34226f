// Boost's open-addressing hash maps of strings. They need Boost 1.83 or later.
#include <boost/unordered/concurrent_flat_map.hpp>
#include <boost/unordered/unordered_flat_map.hpp>
#include <boost/version.hpp>

#include "all.hpp"
#include <stdexcept>

namespace bench {

namespace {

// Transparent, so that lookups do not build a std::string.
struct Hash : boost::hash<Bytes> {
    using is_transparent = void;
    using is_avalanching = std::true_type;
};
using FlatMap = boost::unordered_flat_map<std::string, std::string, Hash, std::equal_to<>>;
using ConcurrentMap = boost::concurrent_flat_map<std::string, std::string, Hash, std::equal_to<>>;

void put_into(FlatMap& map, Bytes key, Bytes value) { map.insert_or_assign(key, value); }
void put_into(ConcurrentMap& map, Bytes key, Bytes value) { map.insert_or_assign(key, value); }

bool get_from(const FlatMap& map, Bytes key, std::string& value) {
    const auto found = map.find(key);
    if (found != map.end()) value = found->second;
    return found != map.end();
}
bool get_from(const ConcurrentMap& map, Bytes key, std::string& value) {
    return map.cvisit(key, [&](const auto& entry) { value = entry.second; }) != 0;
}

template <class Map>
class BoostSession final : public Session {
public:
    explicit BoostSession(Map& map) : map_(map) {}

    void put(Bytes key, Bytes value) override { put_into(map_, key, value); }
    void put_synced(Bytes key, Bytes value) override { put(key, value); }
    void put_batch(std::span<const Entry> entries) override {
        for (const Entry& entry : entries) put(entry.key, entry.value);
    }
    void remove(Bytes key) override { map_.erase(key); }
    bool get(Bytes key, std::string& value) override { return get_from(map_, key, value); }
    void scan(Bytes, Direction, std::size_t, ScanTotals&) override {
        throw std::logic_error("a hash map is unordered");
    }

private:
    Map& map_;
};

template <class Map>
class BoostEngine final : public Engine {
public:
    std::unique_ptr<Session> session() override { return std::make_unique<BoostSession<Map>>(map_); }
    void wait_until_idle() override {}

private:
    Map map_{};
};

template <class Map>
Candidate candidate(std::string name, std::string settings) {
    return {{.name = std::move(name),
             .version =
                 "Boost " + std::to_string(BOOST_VERSION / 100'000) + "." + std::to_string(BOOST_VERSION / 100 % 1000),
             .settings = std::move(settings),
             .after_kill = "nothing",
             .after_power = "nothing",
             .ordered = false,
             .threads = std::is_same_v<Map, ConcurrentMap>,
             .durable = false,
             .by_name = true},
            [](const EngineOptions&) -> std::unique_ptr<Engine> { return std::make_unique<BoostEngine<Map>>(); }};
}

} // namespace

std::vector<Candidate> boost_candidates() {
    return {candidate<ConcurrentMap>("boost-concurrent", "concurrent_flat_map<std::string, std::string>"),
            candidate<FlatMap>("boost-flat", "unordered_flat_map<std::string, std::string>")};
}

} // namespace bench
