// Implements tool::StoreReader for a ring, by merging the replicas and hints in its nodes' files as a read at
// level::all would. docs/decisions/0092-read-a-ring-from-its-files.md
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/conflict/crdt.hpp>
#include <kvilt/conflict/last_write_wins.hpp>
#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/conflict/vector_clock.hpp>
#include <kvilt/conflict/version.hpp>
#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/ring/leader/leader_order.hpp>
#include <kvilt/detail/ring/node/node_metadata.hpp>
#include <kvilt/env/system.hpp>

#include "ring_nodes.hpp"
#include <iostream>

namespace tool {

namespace {

using kvilt::Bytes;
using kvilt::Cell;
using kvilt::Deadline;
using kvilt::Errc;
using kvilt::Result;
using kvilt::detail::ring::StoredKey;
using LeaderOrder = kvilt::detail::ring::LeaderOrder<kvilt::conflict::Overwrite>;
using Values = std::map<std::string, Deadline>; // siblings with equal values count as one

// The functions of a conflict policy.
struct Conflicts {
    bool (*well_formed)(const Cell&);
    Cell (*join)(const Cell&, const Cell&, std::string&);
    Values (*values)(const Cell&);
    bool total_order;

    template <class C>
    static Conflicts of() {
        return {C::well_formed, C::join, values_of<C>, C::total_order};
    }

    template <class C>
    static Values values_of(const Cell& cell) {
        namespace clocks = kvilt::conflict::detail;
        Values found;
        if constexpr (std::same_as<C, kvilt::conflict::Crdt>) {
            const auto add = [&](Bytes value) { found.emplace(value, kvilt::no_deadline); };
            C::for_each_value(cell, add);
            // If a counter and a set were created concurrently under one key, that visited only the set.
            if (const std::int64_t count = C::count(cell); !C::check_set(cell))
                add(kvilt::detail::ValueBytes<std::int64_t>(count));
        } else if constexpr (!C::total_order) {
            for (clocks::SiblingCursor at(clocks::StampParts(cell.stamp).dots, cell.value); !at.done(); at.next()) {
                Deadline& deadline = found[std::string(at.value())];
                deadline = std::max(deadline, at.sibling().deadline);
            }
        } else if (C::values(cell) != 0) {
            found.emplace(cell.value, kvilt::no_deadline);
            if constexpr (C::provides.has(kvilt::Capability::expires)) found.begin()->second = C::deadline(cell);
        }
        return found;
    }
};

Result<Conflicts> conflicts_for(const std::string& format) {
    using namespace kvilt::conflict;
    if (format == "last_write_wins/1" || format == "expiring_last_write_wins/1")
        return Conflicts::of<LastWriteWins<>>();
    if (format == VectorClock<>::format) return Conflicts::of<VectorClock<>>();
    if (format == Crdt::format) return Conflicts::of<Crdt>();
    if (format == Version::format) return Conflicts::of<Version>();
    if (format == LeaderOrder::format) return Conflicts::of<LeaderOrder>();
    return kvilt::failure(Errc::incompatible, "open ring",
                          "the tool cannot merge replicas with the format " + format + ": read it from your program");
}

// A node stores a sorted run of keys for each shard, and one for the hints of each shard and target. This cursor merges
// all runs. There can be tens of thousands, so the runs of a node share one cursor and read ahead into small buffers.
class RingCursor final : public Cursor {
public:
    RingCursor(RingNodes& ring, Conflicts conflicts, kvilt::Range range)
        : ring_(ring), conflicts_(conflicts), range_(std::move(range)) {
        read_clock();
        seek(range_.from);
    }

    void seek(Bytes key) override {
        runs_.clear();
        values_.clear();
        status_ = ring_.check_enough();
        for (auto& [number, node] : ring_.all())
            if (node.store && status_) add_runs(node, std::max(key, Bytes(range_.from)));
    }
    bool next() override {
        if (!values_.empty()) values_.erase(values_.begin());
        while (status_ && values_.empty() && !runs_.empty()) merge_next_key();
        if (!status_ || values_.empty()) return false;
        stamp_ = kvilt::ext::DeadlineStamp(kvilt::ext::shift_deadline(values_.begin()->second, -clock_shift_));
        return true;
    }
    bool prev() override {
        status_ = kvilt::failure(Errc::invalid_argument, "scan", "the tool cannot read a ring backward");
        return false;
    }
    Bytes key() const override { return key_; }
    Bytes value() const override { return values_.begin()->first; }
    Bytes stamp() const override { return stamp_.bytes(); }
    std::size_t siblings() const override { return siblings_; }
    Result<void> status() const override { return status_; }

    // The number of keys so far, including erased ones, whose latest state is missing from a replica.
    std::uint64_t unrepaired() const noexcept { return unrepaired_; }

private:
    static constexpr std::size_t buffers_bytes = 32 << 20;

    struct Replica {
        std::string key{};
        std::string stamp{};
        std::string value{};
        const RingNode* node = nullptr; // null for a hint
        Cell cell() const { return {.stamp = stamp, .value = value}; }
    };
    struct Run {
        RingNode* node;
        std::string prefix;
        std::optional<std::string> unread; // the first key that is not yet in `buffer`
        std::vector<Replica> buffer{};     // in descending order
    };
    // A ring with TTLs has a time of its own, which does not follow the system clock when that is set back.
    void read_clock() {
        using kvilt::detail::ring::ClockRecord;
        Bytes latest;
        for (const auto& [number, node] : ring_.all())
            if (const auto own = node.metadata.find("clock");
                own != node.metadata.end() && ClockRecord::version(own->second) > ClockRecord::version(latest))
                latest = own->second;
        if (latest.empty()) return;
        kvilt::detail::engine::ExpiryClock<kvilt::threads::One> clock(*kvilt::Environment::system().clock);
        clock.restore(ClockRecord::state(latest));
        now_ = clock.now();
        clock_shift_ = static_cast<std::int64_t>(clock.shift());
    }

    static bool is_later(const Run& a, const Run& b) { return a.buffer.back().key > b.buffer.back().key; }

    Cursor& seek_in(const RingNode& node, Bytes stored) {
        std::unique_ptr<Cursor>& cursor = cursors_[node.id.number];
        if (!cursor || !cursor->status()) cursor = node.store->scan(kvilt::all());
        cursor->seek(stored);
        return *cursor;
    }

    void note_damage(RingNode& node, const std::string& why) {
        if (node.problem.empty()) node.problem = why;
        if (status_) status_ = ring_.check_enough();
    }

    void add_runs(RingNode& node, Bytes from) {
        for (std::string next = "\1";;) {
            Cursor& cursor = seek_in(node, next);
            if (!cursor.next() || cursor.key() >= "\3") {
                if (const auto status = cursor.status(); !status) note_damage(node, status.error().reason());
                return;
            }
            const bool is_hint = cursor.key().front() == '\2';
            std::string prefix(
                cursor.key().substr(0, is_hint ? StoredKey::hint_prefix_bytes : StoredKey::data_prefix_bytes));
            next = *kvilt::prefix(prefix).to;
            push({&node, std::move(prefix), std::string(from)}, 1);
        }
    }

    // Adds the run to the heap, unless it is exhausted.
    void push(Run run, std::size_t read_ahead_bytes) {
        if (run.buffer.empty() && run.unread) refill(run, read_ahead_bytes);
        if (run.buffer.empty()) return;
        runs_.push_back(std::move(run));
        std::push_heap(runs_.begin(), runs_.end(), is_later);
    }

    void refill(Run& run, std::size_t bytes_max) {
        constexpr std::size_t hint_time_bytes = 8;
        const bool is_hint = run.prefix.front() == '\2';
        kvilt::ShardId shard = 0;
        for (const char byte : run.prefix) shard = shard << 8 | static_cast<unsigned char>(byte);
        Cursor& cursor = seek_in(*run.node, run.prefix + *run.unread);
        run.unread.reset();
        for (std::size_t bytes = 0; !run.unread && cursor.next() && cursor.key().starts_with(run.prefix);) {
            const Bytes key = cursor.key().substr(run.prefix.size());
            if (range_.to && key >= *range_.to) break;
            Cell cell = cursor.cell();
            if (is_hint) cell.stamp.remove_prefix(std::min(cell.stamp.size(), hint_time_bytes));
            if (bytes >= bytes_max) {
                run.unread = key;
            } else if (!conflicts_.well_formed(cell)) {
                note_damage(*run.node, run.node->directory + " has an entry with a malformed stamp");
            } else if (is_hint || ring_.holds(*run.node, shard, key)) {
                run.buffer.push_back(
                    {std::string(key), std::string(cell.stamp), std::string(cell.value), is_hint ? nullptr : run.node});
                bytes += sizeof(Replica) + key.size() + cell.stamp.size() + cell.value.size();
            }
        }
        if (const auto status = cursor.status(); !status) note_damage(*run.node, status.error().reason());
        std::reverse(run.buffer.begin(), run.buffer.end());
    }

    void merge_next_key() {
        key_ = runs_.front().buffer.back().key;
        std::vector<Replica> replicas;
        while (!runs_.empty() && runs_.front().buffer.back().key == key_) {
            std::pop_heap(runs_.begin(), runs_.end(), is_later);
            Run run = std::move(runs_.back());
            runs_.pop_back();
            replicas.push_back(std::move(run.buffer.back()));
            run.buffer.pop_back();
            push(std::move(run), 1 + buffers_bytes / (runs_.size() + 64));
        }
        std::vector<std::string> scratch(replicas.size());
        Cell merged = replicas.front().cell();
        for (std::size_t n = 1; n < replicas.size(); ++n)
            merged = conflicts_.join(merged, replicas[n].cell(), scratch[n]);
        compare(replicas, merged);
        values_ = conflicts_.values(merged);
        std::erase_if(values_, [&](const auto& value) { return value.second <= now_; });
        if (values_.size() > 1 && kvilt::detail::is_in_catalogue(key_) && status_) status_ = merge_catalogue();
        siblings_ = values_.size();
    }

    // The files do not say which group a shard belongs to, so a write counts as overruled if it is in any such range.
    void compare(const std::vector<Replica>& replicas, const Cell& merged) {
        const auto contains_write = [&](const auto& range) {
            return range.first < LeaderOrder::position(merged) && LeaderOrder::position(merged) <= range.second;
        };
        std::size_t current = 0;
        std::size_t overruled = 0;
        for (const Replica& one : replicas) {
            if (one.node == nullptr || one.stamp != merged.stamp) continue;
            ++current;
            overruled += std::any_of(one.node->overruled.begin(), one.node->overruled.end(), contains_write);
        }
        if (current >= ring_.copies()) return;
        ++unrepaired_;
        if (overruled != 0 && overruled == current && status_)
            status_ = ring_.refuse_stale("a former leader has writes that the ring may discard: open the ring in your "
                                         "program and call cluster().repair()");
    }

    Result<void> merge_catalogue() {
        std::vector<std::string> siblings;
        for (const auto& [value, deadline] : values_) siblings.push_back(value);
        KVILT_TRY_ASSIGN(merged, kvilt::detail::collections::Catalogue::merge_siblings(key_, std::move(siblings)));
        values_ = {{*merged, kvilt::no_deadline}};
        return {};
    }

    RingNodes& ring_;
    Conflicts conflicts_;
    kvilt::Range range_;
    Deadline now_ = kvilt::detail::to_us(kvilt::Environment::system().clock->wall_time());
    std::int64_t clock_shift_ = 0;
    std::map<std::uint32_t, std::unique_ptr<Cursor>> cursors_{}; // by node
    std::vector<Run> runs_{};                                    // a heap
    std::string key_{};
    Values values_{}; // the current value comes first
    std::size_t siblings_ = 0;
    kvilt::ext::DeadlineStamp stamp_{};
    std::uint64_t unrepaired_ = 0;
    Result<void> status_{};
};

class RingStore final : public StoreReader {
public:
    RingStore(RingNodes ring, Conflicts conflicts, Formats formats) : ring_(std::move(ring)), conflicts_(conflicts) {
        formats_ = std::move(formats);
    }

    std::unique_ptr<Cursor> scan(kvilt::Range range) const override {
        return std::make_unique<RingCursor>(ring_, conflicts_, std::move(range));
    }
    std::unique_ptr<Cursor> scan_shard(std::size_t) const override { return scan(kvilt::all()); }

    Result<bool> has_siblings() const override {
        RingCursor rows(ring_, conflicts_, kvilt::all());
        while (!conflicts_.total_order && rows.next())
            if (rows.siblings() > 1) return true;
        KVILT_TRY(rows.status());
        return false;
    }

    Result<std::uint64_t> verify() const override {
        std::uint64_t bytes = 0;
        for (auto& [number, node] : ring_.all()) {
            if (!node.store) continue;
            const auto checked = node.store->verify();
            if (!checked.ok()) node.problem = checked.error().reason();
            bytes += checked.value_or(0);
        }
        KVILT_TRY(check_all_readable());
        RingCursor rows(ring_, conflicts_, kvilt::all());
        while (rows.next()) {
        }
        KVILT_TRY(check_all_readable());
        KVILT_TRY(rows.status());
        if (rows.unrepaired() != 0)
            std::cout << "keys whose replicas differ until the ring repairs them: " << rows.unrepaired() << '\n';
        return bytes;
    }

    DiskUse disk_use() const override {
        DiskUse sum;
        for (const auto& [number, node] : ring_.all()) {
            const DiskUse use = node.store ? node.store->disk_use() : DiskUse();
            sum = {sum.table_bytes + use.table_bytes, sum.tables + use.tables, sum.cut_bytes + use.cut_bytes};
        }
        return sum;
    }

    std::vector<NodeInfo> nodes() const override {
        std::vector<NodeInfo> list;
        for (const auto& [number, node] : ring_.all()) {
            NodeInfo& info = list.emplace_back(NodeInfo{node.name(), node.directory, node.problem});
            if (!node.store) continue;
            const auto hints = node.store->scan(kvilt::prefix(StoredKey::all_hints()));
            while (hints->next()) ++info.hints;
            if (const auto status = hints->status(); !status) info.problem = status.error().reason();
        }
        return list;
    }

private:
    Result<void> check_all_readable() const {
        std::string problems;
        for (const auto& [number, node] : ring_.all())
            if (!node.problem.empty()) problems += node.name() + ": " + node.problem + "; ";
        if (problems.empty()) return {};
        return kvilt::failure(Errc::corruption, "verify",
                              problems + "name nodes outside the store's directory with --node, or repair the ring "
                                         "from your program");
    }

    mutable RingNodes ring_; // reads record the damage that they find
    Conflicts conflicts_;
};

} // namespace

Result<std::unique_ptr<StoreReader>> open_ring(const Source& source, const Formats& formats, std::uint64_t identity) {
    KVILT_TRY_ASSIGN(conflicts, conflicts_for(format_of(formats, "conflict")));
    KVILT_TRY_ASSIGN(ring, RingNodes::open(source, formats, identity));
    return std::make_unique<RingStore>(std::move(ring), conflicts, formats);
}

} // namespace tool
