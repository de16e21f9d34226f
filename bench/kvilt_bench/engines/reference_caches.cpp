// Plain implementations of LRU and S3-FIFO, as references for the miss ratio. They are not tuned for speed.
#include "caches.hpp"
#include <list>
#include <stdexcept>
#include <unordered_map>

namespace bench {

namespace {

struct Item {
    std::string key{};
    std::string value{};
    int hits = 0;
};
using Queue = std::list<Item>; // oldest first

// Evicts the least recently used item.
class Lru {
public:
    explicit Lru(std::size_t) {}

    void hit(Queue::iterator item) { queue_.splice(queue_.end(), queue_, item); }
    Queue& queue_for(Bytes) { return queue_; }
    // Returns the queue whose first item is to be evicted.
    Queue& choose_victim() { return queue_; }

private:
    Queue queue_{};
};

// Yang et al., "FIFO Queues are All You Need for Cache Eviction", SOSP 2023, with libCacheSim's defaults: a small queue
// of 10%, a ghost queue of 90%, and promotion after two hits.
class S3Fifo {
public:
    explicit S3Fifo(std::size_t capacity) : main_capacity_(capacity * 9 / 10) {}

    void hit(Queue::iterator item) { item->hits = std::min(item->hits + 1, 3); }
    Queue& queue_for(Bytes key) {
        const auto ghost = ghosts_.extract(std::hash<Bytes>()(key));
        return ghost && is_recent(ghost.mapped()) ? main_ : small_;
    }
    Queue& choose_victim() {
        for (;;) {
            const bool from_main = main_.size() > main_capacity_;
            Queue& queue = from_main ? main_ : small_;
            Item& oldest = queue.front();
            if (oldest.hits < (from_main ? 1 : 2)) {
                if (!from_main) add_ghost(oldest.key);
                return queue;
            }
            oldest.hits = from_main ? oldest.hits - 1 : 0;
            main_.splice(main_.end(), queue, queue.begin());
        }
    }

private:
    bool is_recent(std::size_t eviction) const { return eviction + main_capacity_ > evictions_; }
    void add_ghost(Bytes key) {
        ghosts_[std::hash<Bytes>()(key)] = ++evictions_;
        if (ghosts_.size() > 2 * main_capacity_)
            std::erase_if(ghosts_, [&](const auto& ghost) { return !is_recent(ghost.second); });
    }

    std::size_t main_capacity_;
    Queue small_{};
    Queue main_{};
    std::size_t evictions_ = 0;                             // from the small queue
    std::unordered_map<std::size_t, std::size_t> ghosts_{}; // maps a key's hash to the number of its eviction
};

template <class Policy>
class ReferenceCache final : public Engine {
public:
    explicit ReferenceCache(std::size_t capacity) : capacity_(capacity), policy_(capacity) {}

    std::unique_ptr<Session> session() override { return std::make_unique<CacheSession>(*this); }
    void wait_until_idle() override {}

private:
    class CacheSession final : public Session {
    public:
        explicit CacheSession(ReferenceCache& cache) : cache_(cache) {}

        void put(Bytes key, Bytes value) override {
            Item* const item = cache_.find(key);
            (item != nullptr ? *item : cache_.insert(key)).value = value;
        }
        void put_synced(Bytes key, Bytes value) override { put(key, value); }
        void put_batch(std::span<const Entry> entries) override {
            for (const Entry& entry : entries) put(entry.key, entry.value);
        }
        void remove(Bytes) override { throw std::logic_error("the reference caches cannot remove keys"); }
        bool get(Bytes key, std::string& value) override {
            const Item* const item = cache_.find(key);
            if (item != nullptr) value = item->value;
            return item != nullptr;
        }
        void scan(Bytes, Direction, std::size_t, ScanTotals&) override {
            throw std::logic_error("a cache is unordered");
        }

    private:
        ReferenceCache& cache_;
    };

    Item* find(Bytes key) {
        const auto found = index_.find(key);
        if (found == index_.end()) return nullptr;
        policy_.hit(found->second);
        return &*found->second;
    }
    // A full cache reuses the evicted item's memory.
    Item& insert(Bytes key) {
        Queue& queue = policy_.queue_for(key);
        if (index_.size() < capacity_) {
            queue.emplace_back();
        } else {
            Queue& victims = policy_.choose_victim();
            index_.erase(victims.front().key);
            queue.splice(queue.end(), victims, victims.begin());
        }
        Item& item = queue.back();
        item.key = key;
        item.hits = 0;
        index_.emplace(item.key, std::prev(queue.end()));
        return item;
    }

    std::size_t capacity_;
    Policy policy_;
    std::unordered_map<Bytes, Queue::iterator> index_{};
};

template <class Policy>
Candidate candidate(std::string name, std::string algorithm) {
    return {{.name = std::move(name),
             .version = std::move(algorithm) + " reference",
             .settings = "std::list and std::unordered_map; charged 50 bytes per entry plus its key and value",
             .after_kill = "nothing",
             .after_power = "nothing",
             .ordered = false,
             .threads = false,
             .durable = false,
             .by_name = true},
            [](const EngineOptions& options) {
                const std::size_t capacity = reference_cache_capacity(cache_bytes(options), options.value_bytes);
                return std::make_unique<ReferenceCache<Policy>>(capacity);
            }};
}

} // namespace

std::vector<Candidate> reference_cache_candidates() {
    return {candidate<Lru>("lru", "LRU"), candidate<S3Fifo>("s3-fifo", "S3-FIFO")};
}

} // namespace bench
