// The store in memory that evicts entries.
#include <kvilt/memtable/cache.hpp>

#include "caches.hpp"
#include "kvilt.hpp"

namespace bench {

namespace {

class KviltCache final : public Engine {
public:
    explicit KviltCache(std::size_t bytes_max) : store_({.memtable = {.bytes_max = bytes_max}}) {}

    std::unique_ptr<Session> session() override { return std::make_unique<KviltSession<CacheStore>>(store_); }
    void wait_until_idle() override {}

private:
    using CacheStore = kvilt::Store<kvilt::memtable::Cache<>>;

    CacheStore store_;
};

} // namespace

std::vector<Candidate> kvilt_cache_candidates() {
    Description description = kvilt_description("kvilt-cache", "memtable::Cache<threads::One>");
    description.after_kill = description.after_power = "nothing";
    description.ordered = description.threads = description.durable = false;
    description.by_name = true;
    return {
        {description, [](const EngineOptions& options) { return std::make_unique<KviltCache>(cache_bytes(options)); }}};
}

} // namespace bench
