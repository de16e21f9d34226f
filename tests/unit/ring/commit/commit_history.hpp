// One seeded history of interleaved transactions on a table with indexes, on a real ring whose nodes crash, lose power,
// are cut off, get disk errors, run out of space, lose their disks and are replaced.
// Rows expire, and the system clock is set back.
#pragma once

#include <kvilt/ring.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include "commit_model.hpp"
#include "faulty_links.hpp"
#include "planted_bugs.hpp"
#include <array>
#include <string>

namespace commits {

using namespace kvilt;
using namespace kvilt::testing;

struct Counts {
    std::uint64_t commits = 0, conflicts = 0, unknown = 0, power_losses = 0, moves = 0, rebuilds = 0, rollbacks = 0,
                  expiries = 0, full = 0, clock_steps = 0, truncations = 0, resume_points = 0;
};

template <class S>
class History {
public:
    History(std::uint64_t seed, Bug bug, Counts& counts)
        : random_(seed), world_(std::make_unique<MemoryWorld>(MemoryWorld::Options{.seed = seed})), bug_(bug),
          counts_(counts), uses_ttls_(seed % 2 == 0) {
        options_.partition.nodes = is_partitioned ? 4 : 3;
        options_.log.segment_bytes_min = 16_KiB;
        options_.memtable.bytes_max = 64_KiB << random_.below(3);
        options_.replication.log_bytes_min = random_.below(2) == 0 ? random_.below(600) : 1_MiB;
        options_.replication.catch_up_page_bytes = 1 + random_.below(std::uint64_t{8} << 3 * random_.below(4));
        links_.before = [this](detail::ring::OwnedMessage& request) { intercept(request); };
        links_.after = [this](const Message& request) { after_delivery(request); };
    }

    // Returns the first violation, or an empty string.
    std::string run() {
        try {
            open();
            store_->sync().value(); // the table itself must last
            for (int step = 0; step < 160; ++step) {
                is_at_risk_ = random_.below(100) >= 14;
                is_at_risk_ ? act() : disturb();
            }
            is_at_risk_ = false;
            heal();
            observe(true);
            admin().repair().value();
            require(admin().differences().value() == 0, "the replicas differ after a repair");
        } catch (const Violation& violation) {
            return violation.what;
        } catch (const Exception& failed) {
            return "unexpected error: " + failed.error().message();
        }
        return {};
    }

private:
    using Rows = Table<Row, PrimaryKey<&Row::branch, &Row::id>, Index<&Row::branch, &Row::tag>,
                       UniqueIndex<&Row::branch, &Row::version>, S>;
    static constexpr bool is_partitioned = S::template has<Capability::sharded>;
    static constexpr bool always_syncs = S::Composition::must_sync;
    static constexpr std::chrono::hours ttl{24}; // only expire() lets that much time pass
    static constexpr int branch = 7, ids = 5, tags = 3;

    struct Violation {
        std::string what;
    };
    struct Client {
        Transaction<S> transaction{};
        Trace trace{};
        std::optional<States> at_snapshot{};
    };

    static void require(bool holds, const std::string& violation) {
        if (!holds) throw Violation{violation};
    }
    int below(int end) { return static_cast<int>(random_.below(static_cast<std::uint64_t>(end))); }
    auto admin() { return store_->cluster(); }
    auto& ring() { return detail::BackendAccess::backend(*store_); }

    void open(bool isolates_a_node = false) {
        store_.emplace(S::open("ring", options_, world_->environment()).value());
        if (isolates_a_node) isolate(any_node()); // the others must have every synced commit
        auto rows = Rows::open(*store_, "rows");
        ring().network().heal_all();
        rows_.emplace(rows.ok() ? std::move(*rows) : Rows::open(*store_, "rows").value());
        shard_ = find_shard();
        links_.install(ring());
    }

    ShardId find_shard() {
        std::string key = detail::collections::rows_of(detail::collections::catalogue_of(*store_)->find("rows")->entry);
        detail::codec::append_key_part(key, branch);
        detail::append_placed_bytes(key, key.size());
        return static_cast<ShardId>(ring().shard_index(key));
    }

    // ---- clients

    // Any request may fail during a fault, but never with an error that speaks of damaged data.
    template <class T>
    bool succeeded(const T& result) {
        if (result.ok()) return true;
        require(result.error() != Errc::corruption && result.error() != Errc::invalid_argument &&
                    result.error() != Errc::exists,
                result.error().message());
        return false;
    }

    Row next_row(int id) { return {branch, id, below(tags), ++versions_, uses_ttls_ && below(3) == 0}; }
    static Duration ttl_of(const Row& row) { return row.has_ttl ? Duration(ttl) : Duration(forever); }

    template <class View>
    bool read(const View& rows, Read& read) {
        const auto add = [&](const auto& found) {
            if (!succeeded(found)) return false;
            for (const Row& row : found->rows) read.seen.emplace(row.id, row);
            return true;
        };
        if (read.tag) return add(rows.template by<&Row::branch, &Row::tag>(branch, *read.tag).page());
        if (!read.id) return add(rows.query(branch).page());
        const auto row = rows.get(branch, *read.id);
        if (succeeded(row) && *row) read.seen.emplace(*read.id, **row);
        return row.ok();
    }

    void act() {
        const int choice = below(100);
        if (choice < 6) return observe(false);
        if (choice < 12) return get();
        if (choice < 20) return update();
        if (choice < 22 && !is_partitioned) return clear();
        Client& client = clients_[random_.below(clients_.size())];
        if (!client.transaction.is_open()) client = {begin_transaction(*store_).value()};
        if (client.trace.writes() && choice < 65) return commit(client);
        if (!step(client, choice % 5)) client = {};
    }

    bool step(Client& client, int kind) {
        auto rows = client.transaction.in(*rows_);
        if (!client.at_snapshot) client.at_snapshot = model_.current();
        const int id = below(ids);
        Read one = kind == 0 ? Read() : kind == 1 ? Read{.tag = below(tags)} : Read{.id = id};
        if (!read(rows, one)) return false;
        const bool exists = !one.seen.empty();
        client.trace.add(std::move(one));
        require(!client.trace.run_on(*client.at_snapshot).empty(), "a transaction has read no single state");
        if (kind < 3) return true;
        const auto row = kind == 4 && exists ? std::nullopt : std::optional(next_row(id));
        client.trace.write(id, row);
        return succeeded(row ? rows.put(*row, {.expires_in = ttl_of(*row)}) : rows.erase(branch, id));
    }

    void commit(Client& client) {
        const bool sync = below(4) == 0;
        note_outcome(client.trace, client.transaction.commit({.sync = sync}), sync);
        if (sync && below(12) == 0) lose_power(/*sets_clock_back=*/false);
    }

    void note_outcome(const Trace& trace, const Result<void>& outcome, bool sync) {
        if (succeeded(outcome)) {
            ++counts_.commits;
            require(model_.committed(trace, sync || always_syncs), "a commit has overlooked an earlier one");
        } else if (outcome.error() == Errc::outcome_unknown) {
            ++counts_.unknown;
            model_.may_have_committed(trace);
        } else {
            counts_.conflicts += outcome.error() == Errc::conflict;
            counts_.full += outcome.error() == Errc::full;
        }
    }

    // A conditional commit. Another write comes between its read and its commit.
    void update() {
        const int id = below(ids);
        Trace trace;
        bool interferes = below(2) == 0;
        const auto updated = rows_->update(branch, id, [&](std::optional<Row>& row) {
            if (std::exchange(interferes, false)) put(id);
            trace = {};
            trace.add({.id = id, .seen = row ? State{{id, *row}} : State()});
            const bool keeps_ttl = row && row->has_ttl;
            row = next_row(id);
            row->has_ttl = keeps_ttl;
            trace.write(id, row);
        });
        note_outcome(trace, updated.ok() ? Result<void>() : std::unexpected(updated.error()), false);
    }

    void put(int id) {
        Trace trace;
        const Row row = next_row(id);
        trace.write(id, row);
        const auto written = rows_->put(row, {.expires_in = ttl_of(row)});
        note_outcome(trace, written ? Result<void>() : std::unexpected(written.error()), false);
    }

    void clear() {
        Trace trace;
        for (int id = 0; id < ids; ++id) trace.write(id, std::nullopt);
        note_outcome(trace, rows_->clear(), false);
    }

    void get() {
        Read one{.id = below(ids)};
        if (!read(*rows_, one)) return;
        Trace trace;
        trace.add(std::move(one));
        require(!trace.run_on(model_.current()).empty(), "a get has returned a stale or uncommitted row");
    }

    // Reads all rows, and both indexes, in one snapshot.
    void observe(bool must_succeed) {
        auto transaction = begin_transaction(*store_).value();
        const auto rows = transaction.in(*rows_);
        Read all;
        bool is_read = read(rows, all);
        if (is_read) require(model_.observed(all.seen, always_syncs), "a snapshot has a lost or partial commit");
        for (int tag = 0; tag < tags && is_read; ++tag) {
            Read tagged{.tag = tag};
            is_read = read(rows, tagged);
            require(!is_read || tagged.seen == tagged.run_on(all.seen), "an index differs from the rows");
        }
        const auto unique = rows.template by<&Row::branch, &Row::version>(branch).count();
        if (is_read && succeeded(unique)) require(*unique == all.seen.size(), "the unique index differs from the rows");
        require(!must_succeed || (is_read && unique.ok()), "the healed ring cannot be read");
    }

    // ---- faults

    // Mostly a replica of the partition.
    NodeId any_node() {
        const auto replicas = ring().placement().replicas(shard_);
        if (below(5) != 0) return replicas[random_.below(replicas.size())];
        const auto nodes = admin().nodes();
        return nodes[random_.below(nodes.size())].node;
    }

    // Bypasses ClusterAdmin, which must not be called from inside a request.
    void isolate(NodeId node) {
        for (NodeId other{0}; other.number < ring().network().size(); ++other.number)
            if (other != node) ring().network().cut(node, other);
    }

    // Transactions stay open, except those with a put, which would commit a row that has already expired.
    void expire() {
        for (Client& client : clients_)
            if (client.trace.writes()) client = {};
        // The model needs to know that the latest deadline has passed for good, so a key with that deadline is read.
        if (!succeeded(store_->put("last", "", {.expires_in = ttl}))) return;
        ++counts_.expiries;
        world_->clock().advance(ttl + std::chrono::minutes(1));
        model_.expire();
        const auto last = store_->get("last");
        if (!succeeded(last)) return lose_power(/*sets_clock_back=*/true);
        require(!*last, "a key has outlived its TTL");
        model_.reveal_expiry();
        const auto replica = ring().node_slot(any_node()).enter(); // drops the rows on one replica only
        if (replica && !has_bad_disk_ && below(2) == 0) (void)replica->storage().compact();
    }

    void set_clock_back() {
        ++counts_.clock_steps;
        world_->clock().set_wall_time(world_->clock().wall_time() - 2 * ttl);
    }

    void disturb() {
        if (uses_ttls_ && below(6) == 0) return below(4) == 0 ? set_clock_back() : expire();
        const int choice = below(100);
        if (choice < 12) return (void)admin().faults().crash(any_node());
        if (choice < 22) return isolate(any_node());
        if (choice < 40) return void(cut_after_ = 1 + below(8));
        if (choice < 48) return void(links_.loss_percent = 10 * static_cast<unsigned>(below(3)));
        if (choice < 53) return links_.deliver_late();
        if (choice < 60) return below(3) == 0 ? fill_disks() : fail_disk();
        if (choice < 64) return lose_power(uses_ttls_ && below(2) == 0);
        if (choice < 67) return change_members();
        if (choice < 69) return lose_disk();
        if (choice < 73) return (void)admin().repair();
        if (choice < 84) return admin().faults().heal_all();
        if (choice < 92) return (void)admin().start(any_node());
        reconnect();
    }

    // One disk at a time, because an unsynced write may be on only two.
    void fail_disk() {
        if (std::exchange(has_bad_disk_, true)) return;
        world_->inject({.kind = below(2) == 0 ? CallKind::write : CallKind::sync,
                        .call = 1 + random_.below(4),
                        .os_code = below(2) == 0 ? EIO : ENOSPC,
                        .for_ever = below(2) == 0,
                        .bytes_done = random_.below(100),
                        .path = "node-" + std::to_string(any_node().number) + "/"});
    }

    // Some nodes can allocate nothing more, and notice it now or in the middle of the next write.
    void fill_disks() {
        for (int count = 1 + below(4); count > 0; --count) {
            const NodeId node = any_node();
            world_->inject({.kind = CallKind::reserve,
                            .os_code = ENOSPC,
                            .for_ever = true,
                            .path = "node-" + std::to_string(node.number) + "/"});
            if (below(2) == 0)
                fills_next_.push_back(node);
            else
                notice_full_disk(node);
        }
    }
    void notice_full_disk(NodeId node) {
        if (auto* const member = ring().node_slot(node).member()) (void)member->engine().make_room(1_MiB, true);
    }

    void reconnect() {
        cut_after_ = 0;
        links_.loss_percent = 0;
        admin().faults().heal_all();
        for (const NodeStatus& node : admin().nodes()) (void)admin().start(node.node);
    }

    void heal() {
        world_->clear_faults();
        reconnect();
        if (std::exchange(has_bad_disk_, false)) (void)store_->resume();
        (void)admin().continue_moves();
        admin().repair().value();
    }

    void lose_power(bool sets_clock_back) {
        ++counts_.power_losses;
        std::unique_ptr<MemoryWorld> next = world_->crash(CrashChoice::seeded(random_.next(), 50));
        cut_after_ = 0;
        links_.loss_percent = 0;
        links_.forget_late();
        has_bad_disk_ = false;
        rows_.reset();
        store_.reset();
        world_ = std::move(next);
        model_.lose_unsynced();
        if (sets_clock_back) set_clock_back();
        open(below(2) == 0);
    }

    // Transactions stay open meanwhile, and the move itself may be interrupted.
    void change_members() {
        heal();
        ++counts_.moves;
        cut_after_ = below(2) * (1 + below(30));
        if (admin().nodes().size() == (is_partitioned ? 4U : 3U)) (void)admin().join();
        links_.install(ring());
        (void)admin().leave(any_node());
        links_.forget_late();
    }

    void lose_disk() {
        heal();
        ++counts_.rebuilds;
        const NodeId node = any_node();
        admin().faults().crash(node).value();
        put(below(ids));
        admin()
            .replace(node, {.directory = "new-" + std::to_string(++versions_) + "-node-" + std::to_string(node.number)})
            .value();
    }

    // ---- inside a request

    void intercept(detail::ring::OwnedMessage& request) {
        const Message& message = request.message();
        if (message.kind == MessageKind::begin_term) note_rollback(message);
        if (message.kind == MessageKind::append_write && std::erase(fills_next_, message.to) != 0)
            notice_full_disk(message.to);
        if (message.kind == MessageKind::append_write) log_floor_ = record_of(message, detail::ring::log_record);
        if (message.kind == MessageKind::apply_catch_up) note_resume_point(message);
        plant(bug_, request);
    }

    // Reads a record of the receiver about the group.
    std::string record_of(const Message& request, std::string (*name)(detail::ring::GroupId)) {
        auto* const member = ring().node_slot(request.to).member();
        return member ? member->metadata().read_text(name(ring().placement().group_of(request.shard))).value_or("")
                      : "";
    }

    void note_resume_point(const Message& apply) {
        using namespace detail::ring;
        if (CatchUpChunk::decode(apply.payload).value().step != CatchUpChunk::Step::offer) return;
        std::string point = record_of(apply, resume_record);
        if (point.size() <= Position::bytes) return;
        ++counts_.resume_points;
        if (plant_in_resume_point(bug_, point))
            (void)ring().node_slot(apply.to).member()->metadata().write_own(
                resume_record(ring().placement().group_of(apply.shard)), point);
    }

    void note_rollback(const Message& begin_term) {
        auto* const member = ring().node_slot(begin_term.to).member();
        auto* const group = member != nullptr ? member->serving_group(begin_term.shard) : nullptr;
        if (group == nullptr || !group->status().value_or(detail::ring::GroupStatus()).incomplete) return;
        ++counts_.rollbacks;
        auto& store = member->replica_store();
        if (bug_ == Bug::undo_log_lost) (void)store.erase_keys(prefix("\3"));
    }

    // Cuts off the leader, or sometimes the receiver, between two messages of a request.
    void after_delivery(const Message& request) {
        if (request.kind == MessageKind::append_write && !log_floor_.empty())
            counts_.truncations += record_of(request, detail::ring::log_record) != log_floor_;
        if (bug_ == Bug::lease_before_majority && request.kind == MessageKind::update)
            ring().front_coordinator().leases()->confirm(ring().placement().group_of(request.shard), request.term, ~0U);
        const bool is_page =
            request.kind == MessageKind::apply_catch_up && request.shard == first_shard() && is_at_risk_;
        if (!is_page && (cut_after_ == 0 || --cut_after_ != 0)) return;
        if (is_page && below(4) != 0) return;
        if (is_page) ring().network().heal_all(); // so that the follower can be elected
        isolate(request.leader != no_node && below(4) != 0 ? request.leader : request.to);
    }

    ShardId first_shard() { return ring().placement().first_shard(ring().placement().group_of(shard_)); }

    sim::detail::DeterministicRandom random_;
    FaultyLinks links_{random_};
    std::unique_ptr<MemoryWorld> world_;
    typename S::Options options_{};
    std::optional<S> store_{};
    std::optional<Rows> rows_{};
    std::array<Client, 3> clients_{};
    std::vector<NodeId> fills_next_{};
    std::string log_floor_{}; // of the follower that is appending a write
    Model model_{};
    Bug bug_;
    Counts& counts_;
    ShardId shard_ = 0;
    int versions_ = 0;
    int cut_after_ = 0;       // the number of messages after which a node is cut off
    bool is_at_risk_ = false; // whether a leader may be cut off while it catches up a follower
    bool has_bad_disk_ = false;
    bool uses_ttls_;
};

} // namespace commits
