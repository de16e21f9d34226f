// Opens the engines of all nodes, below the store's directory or in user-supplied directories.
#pragma once

#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/ring/control/ring_nodes.hpp>
#include <kvilt/detail/ring/member/cluster_options.hpp>
#include <kvilt/detail/ring/member/member.hpp>
#include <kvilt/detail/ring/open/members_file.hpp>
#include <kvilt/detail/ring/open/node_directories.hpp>
#include <kvilt/detail/ring/open/node_engines.hpp>
#include <kvilt/detail/ring/open/ring_identity.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Like engine::compare_formats(), but accepts a ring that was created with other nodes or another replication
// factor. If the user lists no nodes, `partition` and the formats in `options` are set to the ring's initial nodes,
// because the default node list depends on the replication factor.
template <class Ring>
Result<void> compare_ring_formats(const RingDirectory& root, engine::OptionsOf<typename Ring::P>& options,
                                  typename Ring::Partition::Options& partition) {
    if constexpr (replication_factor_can_change<Ring>) {
        constexpr const char* layout = "partition layout";
        for (auto& [slot, format] : options.formats)
            for (const auto& [stored_slot, stored] : root.manifest()->formats)
                if (slot == layout && stored_slot == layout && stored != format)
                    if (auto nodes = Ring::Partition::Map::nodes_of(stored)) {
                        if (nodes->size() != partition.nodes.size() && !partition.nodes.empty())
                            return failure(
                                Errc::incompatible, "open store",
                                root.path() + " was created with " + std::to_string(nodes->size()) +
                                    " nodes, but the options list " + std::to_string(partition.nodes.size()) +
                                    ": restore the original .nodes, and add nodes with join() while the store is open");
                        if (!partition.nodes.empty()) continue;
                        partition.nodes = std::move(*nodes);
                        format = stored;
                    }
    }
    return engine::compare_formats(root.path(), root.manifest()->formats, options.formats);
}

template <class Ring>
replication::SlowDiskOptions slow_disk_options_of(const ClusterOptions<Ring>& options) {
    if constexpr (requires { options.replication.slow_disks; }) return options.replication.slow_disks;
    return {};
}

// The store's directory holds a lock file and a manifest with the file formats and the partition layout. The manifest
// is written only after all nodes exist, so a node that is missing later is marked down and never replaced by an empty
// one. If the store's directory itself is lost, nodes in other directories show that the ring already exists.
template <class Ring>
class NodeOpener : public NodeEngines<typename Ring::P::Storage> {
public:
    using P = typename Ring::P;
    using Base = NodeEngines<typename P::Storage>;
    using Placement = typename Ring::Placement;

    // `where` is empty for in-memory rings, and otherwise the store's directory and its Environment.
    template <class... Where>
    explicit NodeOpener(const ClusterOptions<Ring>& options, const Where&... where)
        : Base(options.engine, where...), partition_(options.partition) {
        if constexpr (!Ring::has_leader) {
            read_copies_ = detail::standard_reads<typename Ring::Replication>(options.replication);
            written_copies_ = detail::standard_writes<typename Ring::Replication>(options.replication);
        }
        if constexpr (isolates_disks<Ring>) {
            Executor& executor = *this->environment_.executor;
            if (!executor.dedicates_threads()) return;
            constexpr std::size_t copies = Ring::Replication::replication_factor;
            const replication::SlowDiskOptions slow_disks = ring::slow_disk_options_of<Ring>(options);
            this->disks_ = root_->isolate(slow_disks);
            this->watch_ = std::make_shared<DiskWatch>(
                this->disks_, executor, copies == 1 ? DiskWatch::indispensable : std::min(copies - 1, copies / 2 + 1),
                slow_disks.disk_timeout);
        }
    }

    // Call first. May set `partition` to the ring's initial nodes: see compare_ring_formats().
    Result<void> open_directory(typename Ring::Partition::Options& partition) {
        if constexpr (P::on_disk) {
            options_.formats.emplace_back(engine::expiry_format, "1"); // accepted here, but recorded only on first use
            KVILT_TRY(root_->open(options_, options_.formats, partition.nodes));
            if (root_->manifest()) KVILT_TRY(compare_ring_formats<Ring>(*root_, options_, partition));
            options_.formats.pop_back();
            partition.nodes = directories_.with_stored_paths(partition.nodes);
            ring_exists_ = root_->manifest() || root_->failure();
        }
        return {};
    }

    // Opens the nodes. If the membership has changed, the placement adopts the latest member table found, which also
    // names the directories. The placement's replication factor may differ from this program's.
    Result<void> begin(Placement& placement) {
        initial_nodes_ = placement.nodes();
        if constexpr (P::on_disk) {
            if constexpr (members_can_change<Ring>) {
                const std::optional<MemberTable>& table = root_->members();
                if (table) KVILT_TRY(adopt(placement, *table));
                if (!table && !root_->manifest())
                    departed_members_file_ = directories_.follow_departed_nodes(placement);
            }
            directories_.follow(placement);
            ring_exists_ = ring_exists_ || !departed_members_file_.empty() || this->any_node_has_data();
            if (ring_exists_ && options_.error_if_exists) return engine::store_exists(root_->path());
            if (ring_exists_ && !root_->manifest()) root_->set_substitute();
            if (!ring_exists_ && this->watch_ != nullptr) this->watch_->wait_for_all();
            if (!ring_exists_) KVILT_TRY(this->check_owners());
        }
        KVILT_TRY(this->open_all(placement));
        if constexpr (P::on_disk) {
            if constexpr (members_can_change<Ring>) KVILT_TRY(find_latest_members(placement));
            KVILT_TRY(this->check_enough_open(placement));
            KVILT_TRY(check_identities(placement));
        }
        return this->check_any_open(placement);
    }

    // Returns whether reads could miss writes that an earlier program made with a smaller write quorum, even though
    // this composition guarantees that reads see every write.
    bool reads_may_miss() const {
        if constexpr (P::on_disk && !Ring::has_leader && Ring::Replication::provides.has(Capability::reads_see_writes))
            return read_copies_ + ring_identity_->written() <= Ring::Replication::replication_factor;
        return false;
    }
    void set_all_written() noexcept { ring_identity_->set_written(written_copies_); }

    // Prepares the directory of a node that is joining or getting a new disk. Removes leftover files of a departed node
    // of this ring, but no others.
    Result<void> prepare_directory(NodeId node, const NodeSpec& spec, const Placement& placement) {
        if constexpr (P::on_disk) {
            KVILT_TRY(check_directory(node, spec, placement));
            directories_.set(node, spec);
            return this->remove_files(node);
        }
        return {};
    }
    // Checks whether prepare_directory() would be allowed. Changes nothing.
    Result<void> check_directory(NodeId node, const NodeSpec& spec, const Placement& placement) {
        if constexpr (P::on_disk) {
            ring_identity_->grow(node.number + 1);
            directories_.set(node, spec);
            const Result<void> free = this->check_free(node, spec, placement);
            find_directory(node, placement);
            return free;
        }
        return {};
    }
    // Resets the node's directory to the one in the member table, after a failed change.
    void find_directory(NodeId node, const Placement& placement) {
        if constexpr (P::on_disk)
            if (placement.is_member(node)) directories_.set(node, placement.members().members[node.number].spec);
    }

private:
    using Base::departed_members_file_;
    using Base::directories_;
    using Base::engines_;
    using Base::options_;
    using Base::ring_exists_;
    using Base::ring_identity_;
    using Base::root_;

    Result<void> adopt(Placement& placement, const MemberTable& table) const {
        if (!replication_factor_can_change<Ring> && table.copies != placement.copies())
            return RingIdentity::refuse_copies(root_->path(), table.copies, placement.copies());
        if (!placement.accepts(table))
            return failure(Errc::incompatible, "open store",
                           "the stored membership history does not match this ring's configuration: open the store "
                           "with the options it was created with");
        placement.adopt(table);
        return {};
    }

    // Returns the table that the node has stored or, if it turns out to have left the ring, has left behind.
    Result<std::optional<MemberTable>> table_at(NodeId node, const Placement& placement) {
        if (engines_[node.number] != nullptr) {
            auto table = read_member_table(NodeMetadata<P>(*engines_[node.number]));
            if (table.ok()) return table;
            KVILT_TRY(this->go_on_without(node, std::move(table).error()));
        } else if (placement.is_member(node) && *this->down_reason(node) == Errc::not_found) {
            auto table = directories_.table_left_in(this->directory_of(node));
            if (table && placement.accepts(*table)) return table;
        }
        return std::nullopt;
    }

    // The members file may be missing, or older than the tables that the nodes have recorded.
    Result<void> find_latest_members(Placement& placement) {
        for (std::size_t checked = 0; checked < engines_.size();) {
            const std::size_t node = checked++;
            KVILT_TRY_ASSIGN(table, table_at(NodeId{static_cast<std::uint32_t>(node)}, placement));
            if (!table || table->version <= placement.members_version()) continue;
            if (!root_->members() && !root_->is_dispensable()) directories_.prefer_nodes_below(*table);
            KVILT_TRY(adopt(placement, *table));
            const std::vector<std::string> before = directories_.all();
            directories_.follow(placement);
            std::vector<NodeId> changed;
            for (std::uint32_t number = 0; number < placement.nodes(); ++number)
                if (number >= before.size() || before[number] != this->directory_of(NodeId{number}) ||
                    (engines_[number] != nullptr && !placement.is_member(NodeId{number})))
                    changed.push_back(NodeId{number});
            KVILT_TRY(this->open_nodes(changed, placement));
            checked = 0; // another node may have a newer table
        }
        return {};
    }

    // Cross-checks the ring identity records of the nodes. A node whose generation is older than the others have
    // recorded stays down. The rest start a new generation, which becomes durable when they start.
    Result<void> check_identities(Placement& placement) {
        ring_identity_.emplace(initial_nodes_, Ring::Replication::replication_factor,
                               replication_factor_can_change<Ring>);
        KVILT_TRY(this->load_identities());
        if constexpr (replication_factor_can_change<Ring>) {
            if (placement.members_version() == 0 && placement.copies() != ring_identity_->copies()) {
                const std::size_t copies = ring_identity_->copies(); // as when the ring was created
                partition_.nodes = placement.map().nodes();
                placement = Placement(typename Ring::Partition::Map(partition_, copies), copies);
            }
            ring_identity_->set_copies(placement.copies());
        }
        if (!replication_factor_can_change<Ring> ||
            placement.copies() == Ring::Replication::replication_factor) // otherwise it cannot write yet
            ring_identity_->set_written(std::min(ring_identity_->written(), written_copies_));
        return this->begin_generations();
    }

    typename Ring::Partition::Options partition_;
    // The standard quorums. With leaders, they count as all replicas, because a leader knows which of them have a
    // write.
    std::size_t read_copies_ = Ring::Replication::replication_factor;
    std::size_t written_copies_ = Ring::Replication::replication_factor;
    std::size_t initial_nodes_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
