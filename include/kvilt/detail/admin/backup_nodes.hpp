// Ring support for backups: finds the running nodes, and maps the files of a backup to their nodes.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/node_id.hpp>
#include <kvilt/detail/database/any_backend.hpp>
#include <kvilt/detail/engine/backup_files.hpp>
#include <kvilt/detail/engine/store_copies.hpp>
#include <kvilt/detail/ring/leader/position.hpp>
#include <kvilt/detail/ring/open/members_file.hpp>

#include <algorithm>
#include <charconv>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

template <class P>
class Engine;
// See live_files.hpp.
template <class P>
std::vector<std::unique_ptr<PinnedFiles>> pin_live_files(const std::vector<Engine<P>*>& engines,
                                                         detail::FunctionRef<void()> inspect);

} // namespace kvilt::inline KVILT_ABI::detail::engine

namespace kvilt::inline KVILT_ABI::detail::ring {

template <class Ring>
class LeaderReads;

inline std::string node_place(std::uint32_t node) { return detail::join_path("node-" + std::to_string(node), ""); }

// The location of each node within a backup.
struct BackupPlaces {
    std::vector<std::string> directories{}; // each ends with a slash
    std::vector<NodeId> left_out{};         // the nodes that are down or cannot be read
    // The name and contents of the members file, which exists only if the ring's membership has ever changed. The file
    // puts the directory of every node under the store's directory.
    std::string members_name{};
    std::string members{};

    // Describes the directory of an open ring, which the backup must not touch, because its disk may have failed.
    struct Root {
        engine::BackupSource source{};
        engine::StorePermissions permissions{};
    };
    std::optional<Root> root{};

    Result<void> write_members(engine::BackupTarget& to) const {
        if (members.empty()) return {};
        return to.add(members_name, members.size(),
                      [this](engine::BackupTarget::Use use) { return use(Bytes(members)); });
    }

    // Returns the directory of a node, or of a shard if the store is not a ring.
    std::string place_of(std::size_t at) const {
        return directories.empty() ? detail::join_path("shard-" + std::to_string(at), "") : directories[at];
    }
};

// Keeps a ring's running nodes open. Stopping one of them blocks until this object is destroyed, which must happen on
// the thread that created it. No node may join or leave until the nodes' live files have been captured.
template <class Cluster>
class OpenNodes {
public:
    using Engine = typename Cluster::Engine;
    // Without a WAL, the files of a replica do not reach its position.
    static constexpr bool is_mirror = Cluster::Ring::commits_any_keys && Cluster::Ring::P::durable;

    OpenNodes(Cluster& cluster, NodeId left_out) : cluster_(cluster) {
        cluster.nodes().drain();
        for (std::uint32_t number = 0; number < cluster.placement().nodes(); ++number) {
            if (!cluster.known(NodeId{number})) continue;
            auto& node_slot = cluster.node_slot(NodeId{number});
            auto guard = std::make_unique<Guard>(node_slot.in_flight());
            if (!*guard || node_slot.is_congested() || is_avoidably_slow(NodeId{number}) ||
                NodeId{number} == left_out) {
                places_.left_out.push_back(NodeId{number});
                continue;
            }
            guards_.push_back(std::move(guard));
            engines_.push_back(&node_slot.member()->engine());
            nodes_.push_back(NodeId{number});
            places_.directories.push_back(node_place(number));
        }
        MemberTable table = cluster.placement().members();
        if (table.version == 0) return;
        for (MemberTable::Member& member : table.members) member.spec.directory.clear();
        places_.members_name = MembersFile::name_of(table);
        places_.members = MembersFile::encode(table);
    }

    const std::vector<Engine*>& engines() const noexcept { return engines_; }
    // The caller holds the locks that guard the ring's manifest and its members.
    engine::PinnedStore pin(const engine::ManifestState& root, [[maybe_unused]] const engine::BackupTarget& to) {
        if constexpr (is_mirror) {
            // Each replica flushes and compacts on its own, so only the one in the previous backup has files to share.
            NodeId preferred = no_node;
            for (const NodeId node : cluster_.placement().replicas(0))
                if (preferred == no_node && index_of(node) < nodes_.size() && !is_damaged(node) &&
                    to.earlier_bytes(node_place(node.number) + engine::manifest_name(1)) != 0)
                    preferred = node;
            for (int attempt = 0; attempt < 4 && !cluster_.placement().is_moving(); ++attempt) {
                engine::PinnedStore pinned{root};
                const NodeId source = pin_mirror(pinned, preferred);
                if (attempt < 2 && preferred != no_node && source != preferred)
                    catch_up(preferred);
                else if (source != no_node)
                    return keep_one_replica(std::move(pinned), source);
            }
        }
        // In a mirror without a quorum, only an election after the restore can tell what is committed.
        return {root, engine::pin_live_files(engines_, [] {})};
    }
    const BackupPlaces& places() const noexcept { return places_; }

private:
    using Guard = typename std::remove_reference_t<decltype(std::declval<Cluster&>().node_slot({}))>::CallGuard;

    std::size_t index_of(NodeId node) const {
        return static_cast<std::size_t>(std::find(nodes_.begin(), nodes_.end(), node) - nodes_.begin());
    }
    // Pinning waits for each node's background work, and meanwhile blocks maintenance on the other nodes.
    bool is_avoidably_slow(NodeId node) const {
        if (!is_mirror || !cluster_.nodes().is_slow(node)) return false;
        for (const NodeId other : cluster_.nodes().members(node))
            if (const auto& slot = cluster_.node_slot(other);
                !slot.is_running() || slot.is_failing() || cluster_.nodes().is_slow(other) || is_damaged(other))
                return false;
        return true;
    }

    bool is_damaged(NodeId node) const {
        const auto files = cluster_.node_slot(node).read_state().files();
        return files != decltype(files)::intact;
    }

    // Maintenance cannot do this while the backup holds its locks.
    void catch_up(NodeId node) const {
        if (auto* const isolated = cluster_.node_slot(node).isolated()) isolated->drain(/*even_if_suspect=*/true);
        typename Cluster::Ring::RepairFollowers repair(cluster_.front_coordinator(), node);
        repair.limit(/*only_node=*/true);
        repair.run_part(16_MiB);
    }

    // Pins all nodes. Returns a replica that is complete, has every write that was acknowledged before this call, and
    // has only committed writes, or else no_node. docs/decisions/0123-reduce-the-overhead-of-a-mirror.md
    NodeId pin_mirror(engine::PinnedStore& pinned, NodeId preferred) const {
        const LeaderReads<typename Cluster::Ring> leader(cluster_);
        const auto snapshot = leader.take_snapshot(0);
        if (!snapshot.ok()) return no_node;
        const Position acknowledged = (*snapshot)->position();
        const auto clock_of = [this](NodeId node) {
            return cluster_.node_slot(node).member()->metadata().clock_version();
        };
        std::uint64_t latest_clock = 0; // an older one could revive rows that have expired
        for (const NodeId node : nodes_) latest_clock = std::max(latest_clock, clock_of(node));
        cluster_.nodes().drain();
        std::vector<Position> positions;
        const auto read_positions = [&] {
            for (const NodeId node : nodes_) {
                const auto* const group = cluster_.node_slot(node).member()->serving_group(0);
                positions.push_back(group != nullptr && clock_of(node) >= latest_clock ? group->stored_position()
                                                                                       : Position());
            }
        };
        pinned.engines = engine::pin_live_files(engines_, read_positions);
        NodeId source = no_node;
        for (const NodeId node : cluster_.placement().replicas(0)) {
            const std::size_t at = index_of(node);
            if (at == nodes_.size() || positions[at] < acknowledged) continue;
            // One I/O error makes a node count as damaged. It is still the last resort, because its files are verified.
            const bool is_better = source == no_node || node == preferred || (is_damaged(source) && !is_damaged(node));
            if (is_better && leader.confirm({}, positions[at]).value_or(false)) source = node;
        }
        return source;
    }

    // Unpins the other replicas, and lets them stop.
    engine::PinnedStore keep_one_replica(engine::PinnedStore pinned, NodeId source) {
        for (const NodeId node : cluster_.placement().replicas(0)) {
            const std::size_t at = index_of(node);
            pinned.replicas.push_back({node.number, at == nodes_.size() ? 0 : pinned.engines[at]->identity()});
            if (node == source) std::swap(pinned.replicas.front(), pinned.replicas.back());
            if (node == source || at == nodes_.size()) continue;
            pinned.engines[at].reset();
            guards_[at].reset();
        }
        return pinned;
    }

    Cluster& cluster_;
    std::vector<NodeId> nodes_{};
    std::vector<std::unique_ptr<Guard>> guards_{};
    std::vector<Engine*> engines_{};
    BackupPlaces places_{};
};

// Call after a backup has failed. Returns the one node that cannot be read, if the others can make up for it, and
// otherwise no_node. Corruption is reported to maintenance instead, which can repair it.
template <class Cluster>
NodeId find_unreadable_node(Cluster& cluster) {
    const auto short_timeout = cluster.nodes().scoped_timeout();
    const std::lock_guard members(cluster.nodes().members_mutex());
    const std::lock_guard others(cluster.nodes().operator_mutex());
    std::vector<NodeId> unreadable;
    for (NodeId node{0}; node.number < cluster.placement().nodes(); ++node.number) {
        auto& slot = cluster.node_slot(node);
        bool is_readable = !cluster.known(node);
        slot.with([&](auto& member) {
            const auto verified = member.engine().verify();
            if (!verified.ok()) slot.report()->on_error(verified.error());
            is_readable = verified.ok() || verified.error() == Errc::corruption;
        });
        if (!is_readable) unreadable.push_back(node);
    }
    return unreadable.size() == 1 && cluster.placement().copies() > 1 ? unreadable.front() : no_node;
}

// Presents the files of a ring's running nodes to a backup.
template <class Cluster>
class RingBackup {
public:
    explicit RingBackup(Cluster& ring) noexcept : ring_(ring) {}

    // Calls write() a second time, without that node, if a single node turns out to be unreadable. A mirror also
    // avoids the replicas that have turned out to be damaged.
    Result<void> run(WriteBackup write) {
        Result<void> written = run_without(no_node, write);
        if (written ||
            (written.error() != Errc::io && written.error() != Errc::not_found && written.error() != Errc::corruption))
            return written;
        const NodeId unreadable = ring::find_unreadable_node(ring_);
        const bool avoids_damage = OpenNodes<Cluster>::is_mirror && written.error() == Errc::corruption;
        return unreadable != no_node || avoids_damage ? run_without(unreadable, write) : written;
    }

private:
    // An incomplete backup would become the latest, and be restored instead of an earlier one that has the writes.
    // Even with W = 1, a single bad disk must not stop the backups, as long as its keys have another replica.
    Result<void> check_complete_without(const std::vector<NodeId>& absent) const {
        const std::size_t acks =
            std::min(ring_.placement().copies(), std::max<std::size_t>(ring_.nodes().promised_copies(), 2));
        const auto is_present = [&](NodeId node) {
            return std::find(absent.begin(), absent.end(), node) == absent.end();
        };
        for (ShardId shard = 0; absent.size() >= acks && shard < ring_.placement().shards(); ++shard)
            KVILT_TRY(ring_.nodes().check_writes_present("back up", shard, acks, is_present));
        return {};
    }

    Result<void> run_without(NodeId left_out, WriteBackup write) {
        ring_.control().before_backup(); // or a restore under a slow system clock would make the TTLs longer
        if constexpr (!Cluster::Ring::P::durable) KVILT_TRY(ring_.flush());
        const auto short_timeout = ring_.nodes().scoped_timeout();
        // These locks prevent shard moves and tombstone purges until the backup has pinned its files.
        std::unique_lock members(ring_.nodes().members_mutex());
        std::unique_lock others(ring_.nodes().operator_mutex());
        OpenNodes nodes(ring_, left_out);
        if (nodes.engines().empty()) return failure(Errc::unavailable, "back up", "no node is running");
        KVILT_TRY(check_complete_without(nodes.places().left_out));
        const auto& root = ring_.control().root();
        engine::StoreFiles files{.root = &ring_.disk()};
        for (const auto* const one : nodes.engines()) files.engines.push_back(&one->disk());
        files.pin = [&](const engine::BackupTarget& to) { // the first write with a TTL changes the ring's manifest
            const std::tuple held(std::move(members), std::move(others),
                                  std::unique_lock(ring_.ttl_state().manifest_mutex()));
            return nodes.pin(*root.manifest(), to);
        };
        const auto permissions = root.permissions();
        BackupPlaces places = nodes.places();
        places.root = {{.directory = root.path()},
                       permissions ? *permissions : nodes.engines().back()->disk().permissions()};
        (void)root.with_time_limit([&](const Environment& environment) -> Result<void> {
            KVILT_TRY_ASSIGN(source, engine::BackupSource::of_store(*environment.files, root.path()));
            places.root->source = std::move(source);
            return {};
        });
        return write(files, places);
    }

    Cluster& ring_;
};

// Returns the identity of the ring or node that was backed up to `place`, which ends with a slash.
inline std::optional<std::uint64_t> backed_up_identity(FileSystem& files, const std::string& place) {
    const auto head = detail::read_head(files, place + engine::manifest_name(1), FileHeader::bytes);
    if (!head || head->size() != FileHeader::bytes) return std::nullopt;
    const auto header = FileHeader::read(*head, "man");
    return header ? std::optional(header->identity) : std::nullopt;
}

// Returns the node that a backup file belongs to, or no_node if the backup is not of a ring.
inline NodeId node_of(Bytes path) {
    constexpr Bytes prefix = "node-";
    NodeId node = no_node;
    if (path.starts_with(prefix)) std::from_chars(path.data() + prefix.size(), path.data() + path.size(), node.number);
    return node;
}

// Returns whether the ring has a node that it had at the time of an earlier backup.
inline bool shares_node(FileSystem& files, const engine::BackupWriter::Place& earlier, const engine::PinnedStore& ring,
                        const BackupPlaces& places) {
    const auto was_there = [&](const std::string& place, std::uint64_t identity) {
        for (const engine::MirrorReplica& replica : earlier.list.replicas)
            if (replica.identity == identity) return true;
        return backed_up_identity(files, detail::join_path(earlier.directory, place)) == identity;
    };
    for (std::size_t at = 0; at < ring.engines.size(); ++at)
        if (ring.engines[at] != nullptr && was_there(places.place_of(at), ring.engines[at]->identity())) return true;
    for (const engine::MirrorReplica& replica : ring.replicas)
        if (replica.identity != 0 && was_there(node_place(replica.node), replica.identity)) return true;
    return false;
}

// Returns the paths to which a file of the backup is restored. Its own comes first.
inline std::vector<std::string> restored_paths(const engine::BackupList& list, const std::string& path) {
    if (list.replicas.empty() || node_of(path).number != list.replicas.front().node) return {path};
    std::vector<std::string> paths;
    for (const engine::MirrorReplica& replica : list.replicas)
        paths.push_back(node_place(replica.node).append(detail::file_name_of(path)));
    return paths;
}

// For each of a store's backups, returns the numbers of the nodes that are missing from that backup. The sets are empty
// unless the store is a ring. A backup has no member table if the ring's membership had never changed. In that case,
// the expected nodes are all those that occur in any backup without a member table.
inline Result<std::vector<std::set<std::uint32_t>>>
missing_nodes(FileSystem& files, const std::vector<const engine::BackupWriter::Place*>& backups) {
    std::vector<std::optional<MemberTable>> tables;
    std::set<std::uint32_t> first_members;
    for (const auto* const backup : backups) {
        std::optional<MemberTable>& table = tables.emplace_back();
        for (const engine::BackupFile& file : backup->list.files) {
            if (!MembersFile::matches_file_name(file.path)) continue;
            // Copied, because g++ 12 wrongly warns that a moved table may be uninitialized.
            const auto found = MembersFile(files, backup->directory).read();
            if (!found.ok()) return std::unexpected(found.error());
            table = *found;
        }
        for (const engine::BackupFile& file : backup->list.files)
            if (const NodeId node = node_of(file.path); !table && node != no_node) first_members.insert(node.number);
        for (const engine::MirrorReplica& replica : backup->list.replicas)
            if (!table) first_members.insert(replica.node);
    }
    std::vector<std::set<std::uint32_t>> missing(backups.size());
    for (std::size_t n = 0; n < backups.size(); ++n) {
        if (!tables[n]) missing[n] = first_members;
        for (std::uint32_t number = 0; tables[n] && number < tables[n]->members.size(); ++number)
            if (tables[n]->is_member(NodeId{number})) missing[n].insert(number);
        for (const engine::BackupFile& file : backups[n]->list.files) missing[n].erase(node_of(file.path).number);
        for (const engine::MirrorReplica& replica : backups[n]->list.replicas) missing[n].erase(replica.node);
    }
    return missing;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring
