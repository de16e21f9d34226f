// Working policies that have exactly the members that their concepts require. If the library uses anything else, the
// stores in archetype_test.cpp do not compile.
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/memtable/concept.hpp>
#include <kvilt/partition/concept.hpp>
#include <kvilt/replication/concept.hpp>

#include <map>
#include <mutex>
#include <string>
#include <tuple>
#include <utility>

namespace archetypes {

using namespace kvilt;
using ext::LogRecord;

template <Slot chosen, class Chosen, Capability... provided>
struct Common {
    using Options = Chosen;
    static constexpr Slot slot = chosen;
    static constexpr std::string_view name = "archetype", format = "archetype";
    static constexpr Capabilities provides{provided...};
    static Result<void> validate(const Options&) { return {}; }
};

// ---- memtable

struct Limits {
    std::size_t bytes_max = 64_KiB;
    std::size_t entries_max = 0;
};

// Can be neither copied nor moved.
class Index {
public:
    Index(const Limits&, auto& /*epochs*/) {}

    LogRecord* put(LogRecord* record) {
        const std::lock_guard lock(mutex_);
        LogRecord*& head = heads_[std::string(record->key())];
        record->set_older(head);
        return std::exchange(head, record);
    }
    LogRecord* find(Bytes key) const {
        return search([&](const Heads& all) { return all.find(key); });
    }
    void replace(LogRecord* head, LogRecord* with) {
        const std::lock_guard lock(mutex_);
        heads_.find(head->key())->second = with;
    }
    void erase(LogRecord* head) {
        const std::lock_guard lock(mutex_);
        heads_.erase(heads_.find(head->key()));
    }
    std::size_t count() const {
        const std::lock_guard lock(mutex_);
        return heads_.size();
    }
    std::size_t bytes_used() const { return 100 * count(); }

protected:
    using Heads = std::map<std::string, LogRecord*, std::less<>>;

    LogRecord* search(auto choose) const {
        const std::lock_guard lock(mutex_);
        const auto found = choose(heads_);
        return found == heads_.end() ? nullptr : found->second;
    }

    mutable std::mutex mutex_{};
    Heads heads_{};
};

struct UnorderedIndex : Index {
    using Index::Index;
    void for_each(auto&& visit) const {
        for (auto at = heads_.rbegin(); at != heads_.rend(); ++at) visit(at->second);
    }
};

struct EvictingIndex : UnorderedIndex {
    using UnorderedIndex::UnorderedIndex;
    bool promote(LogRecord*) { return false; }
    bool second_chance(LogRecord*) { return false; }
    LogRecord* peek(Bytes key) const { return find(key); }
    std::size_t bytes_needed(std::size_t batch_bytes) const { return bytes_used() + 100 + batch_bytes; }
};

struct OrderedIndex : Index {
    using Index::Index;

    // Can be moved, but neither copied nor assigned.
    class Cursor {
    public:
        explicit Cursor(const OrderedIndex& index) : index_(index) {}
        Cursor(Cursor&&) = default;

        void seek(Bytes key) {
            move([&](const Heads& all) { return all.lower_bound(key); });
        }
        void seek_before(Bytes key) {
            move([&](const Heads& all) { return before(all, all.lower_bound(key)); });
        }
        void seek_first() { seek({}); }
        void seek_last() {
            move([](const Heads& all) { return before(all, all.end()); });
        }
        void next() { seek(key_ + '\0'); }
        void previous() { seek_before(key_); }
        bool valid() const { return head_ != nullptr; }
        LogRecord* record() const { return head_; }

    private:
        static Heads::const_iterator before(const Heads& all, Heads::const_iterator at) {
            return at == all.begin() ? all.end() : std::prev(at);
        }
        void move(auto choose) {
            if ((head_ = index_.search(choose)) != nullptr) key_ = head_->key();
        }

        const OrderedIndex& index_;
        std::string key_{};
        LogRecord* head_ = nullptr;
    };
};

template <class Tag, class Chosen, Capability... provided>
struct MemTable : Common<Slot::memtable, Limits, provided...> {
    using Threads = Tag;
    using Index = Chosen;
};

// ---- partition

struct Nodes {
    NodeList nodes{};
};

// Eight shards, by the first byte of the key or by its hash.
template <bool in_order>
class Map {
public:
    static constexpr bool ordered = in_order;

    Map(const Nodes& options, std::size_t copies) : topology_(options.nodes, copies + 1, copies) {}

    ShardId shard_of(Bytes key) const {
        if (!in_order) return static_cast<ShardId>(hash_key(key) % 8);
        return key.empty() ? 0 : static_cast<unsigned char>(key.front()) / 32U;
    }
    std::size_t shards() const { return 8; }
    const NodeList& nodes() const { return topology_.nodes(); }
    NodeId owner(ShardId shard) const { return {static_cast<std::uint32_t>(shard * topology_.count() / 8)}; }
    void preference_list(ShardId shard, std::vector<NodeId>& order) const {
        topology_.owner_and_successors(owner(shard), order);
    }
    std::string layout() const { return topology_.layout(); }

private:
    partition::Topology topology_;
};

struct MovableMap : Map<false> {
    using Map::Map;
    std::vector<double> shard_sizes() const { return {}; }
};

template <class Chosen>
struct Partition : Common<Slot::partition, Nodes, Capability::sharded> {
    using Map = Chosen;
};

// ---- replication

struct Replication : Common<Slot::replication, NoOptions, Capability::replicated, Capability::reads_see_writes> {
    static constexpr ReplicationKind kind = ReplicationKind::quorum;
    static constexpr std::size_t replication_factor = 3;
    template <ConsistencyLevel level>
    static constexpr bool offers = level != ConsistencyLevel::two && level != ConsistencyLevel::linearizable;

    static Result<WritePlan> write_plan(ConsistencyLevel level, const NoOptions&) { return plan<WritePlan>(level); }
    static Result<ReadPlan> read_plan(ConsistencyLevel level, const NoOptions&) { return plan<ReadPlan>(level); }

private:
    template <class Plan>
    static Result<Plan> plan(ConsistencyLevel level) {
        if (level == ConsistencyLevel::two || level == ConsistencyLevel::linearizable)
            return failure(Errc::invalid_argument, "choose level", "not offered");
        return Plan{.needed = ext::required_answers(level, 3, 2)};
    }
};

// ---- conflict

struct Unstamped : Common<Slot::conflict, NoOptions> {
    static constexpr bool total_order = true;
    static constexpr std::size_t stamp_bytes = 0;
};

// The stamp is the time, a flag for tombstones, and the deadline. The numbers are big-endian.
template <Capability... provided>
struct Stamped : Common<Slot::conflict, NoOptions, provided...> {
    static constexpr bool total_order = true;
    static constexpr std::size_t stamp_bytes = 17;
    static constexpr bool needs_current_value = false;

    static Result<Cell> write(const Cell*, Bytes, const WriteStamp& by, RecordKind kind, Bytes value,
                              std::string& scratch) {
        const bool erases = kind == RecordKind::tombstone;
        scratch = encode(by.time) + (erases ? '\1' : '\0') + encode(erases ? no_deadline : by.deadline);
        return Cell{RecordKind::put, scratch, value};
    }
    static Cell join(const Cell& a, const Cell& b, std::string&) { return covers(a, b) ? a : b; }
    static bool covers(const Cell& a, const Cell& b) {
        return std::tie(a.stamp, a.value) >= std::tie(b.stamp, b.value);
    }
    static std::size_t values(const Cell& cell) { return cell.stamp[8] == '\0'; }
    static void for_each_value(const Cell& cell, auto&& visit) {
        if (values(cell) != 0) visit(cell.value);
    }
    static std::string context(const Cell&) { return {}; }
    static bool well_formed(const Cell& cell) {
        return cell.kind == RecordKind::put && cell.stamp.size() == stamp_bytes;
    }
    static std::uint64_t time(const Cell& cell) { return decode(cell.stamp.substr(0, 8)); }

protected:
    static std::string encode(std::uint64_t number) {
        std::string bytes;
        for (int shift = 56; shift >= 0; shift -= 8) bytes.push_back(static_cast<char>(number >> shift));
        return bytes;
    }
    static std::uint64_t decode(Bytes bytes) {
        std::uint64_t number = 0;
        for (const char byte : bytes) number = number << 8 | static_cast<unsigned char>(byte);
        return number;
    }
};

struct Expiring : Stamped<Capability::expires> {
    static Deadline deadline(const Cell& cell) { return decode(cell.stamp.substr(9)); }
    static Cell expired(const Cell& cell, Deadline, std::string& scratch) {
        return *write(nullptr, {}, {.time = time(cell)}, RecordKind::tombstone, {}, scratch);
    }
};

} // namespace archetypes
