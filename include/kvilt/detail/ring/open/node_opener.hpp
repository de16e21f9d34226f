// Opens the engines of all nodes, below the store's directory or in the directories that the user has named.
#pragma once

#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/ring/in_parallel.hpp>
#include <kvilt/detail/ring/member.hpp>
#include <kvilt/detail/ring/open/members_file.hpp>
#include <kvilt/detail/ring/open/node_directories.hpp>
#include <kvilt/detail/ring/open/ring_identity.hpp>
#include <kvilt/detail/ring/ring_nodes.hpp>
#include <kvilt/env/posix.hpp>
#include <kvilt/ring/cluster_options.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::cluster {

// Like engine::open_store_directory(), but accepts a ring that was created with other nodes or another replication
// factor. If the user names no nodes, `partition` and the formats in `options` get those
// that the ring was made with: the default depends on the number of replicas.
template <class Ring>
Result<bool> open_ring_directory(engine::StoreDirectory& disk, engine::EngineOptions<typename Ring::P>& options,
                                 typename Ring::Partition::Options& partition) {
    Result<bool> known = engine::open_store_directory(disk, options);
    if constexpr (copies_can_change<Ring>) {
        if (known || !disk.manifest) return known;
        constexpr const char* layout = "partition layout";
        for (auto& [slot, format] : options.formats)
            for (const auto& [stored_slot, stored] : disk.manifest->state().formats)
                if (slot == layout && stored_slot == layout)
                    if (auto nodes = Ring::Partition::Map::nodes_of(stored)) {
                        if (nodes->size() != partition.nodes.size() && !partition.nodes.empty())
                            return failure(Errc::incompatible, "open store",
                                           disk.directory + " was made with " + std::to_string(nodes->size()) +
                                               " nodes, and this program names " +
                                               std::to_string(partition.nodes.size()) +
                                               ": leave .nodes out. More nodes join() while the store is open");
                        if (!partition.nodes.empty()) return known;
                        partition.nodes = std::move(*nodes);
                        format = stored;
                    }
        KVILT_TRY(engine::compare_formats(disk, options.formats));
        return true;
    }
    return known;
}

// As the partition policy has placed the shards when the ring was made, with so many replicas.
template <class Ring>
typename Ring::Placement first_placement(const NodeList& nodes, std::size_t copies) {
    typename Ring::Partition::Options partition;
    partition.nodes = nodes;
    return {typename Ring::Partition::Map(partition, copies), copies};
}

// The store's directory contains a lock, and a manifest with the file formats and the partition's layout. The manifest
// is written when all nodes exist. So a node that is missing later is down, and is never replaced by an empty one. If
// the store's directory itself is lost, nodes in other directories show that the ring is not new.
template <class Ring>
class NodeOpener {
public:
    using P = typename Ring::P;
    using Engine = engine::Engine<P>;
    using Placement = typename Ring::Placement;

    // For rings in memory.
    explicit NodeOpener(const ClusterOptions<Ring>& options)
        requires(!P::on_disk)
        : options_(options.engine), environment_(Environment::system()) {
        environment_.executor = nullptr; // nodes in memory wait for no device: see in_parallel()
    }

    NodeOpener(const ClusterOptions<Ring>& options, const std::string& directory, const Environment& environment)
        requires P::on_disk
        : options_(options.engine), environment_(environment) {
        disk_.environment = environment;
        disk_.directory = directory;
    }

    const Environment& environment() const noexcept { return environment_; }

    // The file system of nodes below the store's directory. It stays with the directory that was opened, even if that
    // is moved.
    FileSystem& files() const noexcept
        requires P::on_disk
    {
        return *disk_.environment.files;
    }

    // The store's own directory, which has the manifest of the ring.
    const engine::StoreDirectory& disk() const noexcept
        requires P::on_disk
    {
        return disk_;
    }

    // Call it first. `partition` may get the nodes that the ring was made with: see open_ring_directory().
    Result<void> open_directory(typename Ring::Partition::Options& partition) {
        if constexpr (P::on_disk) {
            KVILT_TRY_ASSIGN(known, open_ring_directory<Ring>(disk_, options_, partition));
            directories_ = NodeDirectories(files(), disk_.directory, known ? disk_.manifest->identity() : 0);
            partition.nodes = directories_.with_kept_paths(partition.nodes);
            exists_already_ = known;
        }
        return {};
    }

    // If nodes have joined or left, the placement adopts the latest table of members that is found. That table also
    // names the directories. The placement may have another number of replicas than this program wants.
    Result<void> begin(Placement& placement) {
        first_nodes_ = placement.nodes();
        if constexpr (P::on_disk) {
            if constexpr (members_can_change<Ring>) {
                KVILT_TRY_ASSIGN(table, MembersFile(files(), disk_.directory).read());
                if (table) KVILT_TRY(adopt(placement, *table));
                has_members_file_ = table.has_value();
                if (!table && !exists_already_) left_behind_ = directories_.follow_former_nodes(placement);
            }
            directories_.follow(placement);
            exists_already_ = exists_already_ || !left_behind_.empty() || any_node_has_data();
        }
        std::size_t members = 0;
        for (std::uint32_t node = 0; node < placement.nodes(); ++node) members += placement.is_member(NodeId{node});
        options_ = engine::options_per_shard(options_, members);
        std::vector<NodeId> all(placement.nodes());
        for (std::uint32_t node = 0; node < all.size(); ++node) all[node].number = node;
        KVILT_TRY(begin(all, placement));
        if constexpr (P::on_disk) {
            if constexpr (members_can_change<Ring>) KVILT_TRY(find_latest_members(placement));
            KVILT_TRY(check_identities(placement));
        }
        for (const auto& engine : engines_)
            if (engine != nullptr) return {};
        return std::unexpected(why_none_runs(placement));
    }

    // Whether a node that cannot start for this reason is down, and the others start. A new ring needs all its nodes.
    bool can_go_on_without(const Error& why) const noexcept {
        const Errc code = why.code;
        return exists_already_ && (code == Errc::corruption || code == Errc::io || code == Errc::full ||
                                   code == Errc::not_found || code == Errc::read_only);
    }

    std::vector<std::unique_ptr<Engine>> take_engines() noexcept { return std::move(engines_); }
    const std::optional<Error>& down_reason(NodeId node) const noexcept { return down_reason_[node.number]; }

    // Call it when all nodes of a new store have started.
    Result<void> create_manifest() {
        if constexpr (P::on_disk) {
            if (disk_.manifest) return {};
            auto made = engine::Manifest::create(disk_.environment, disk_.directory, {.formats = options_.formats});
            if (!made) return std::unexpected(std::move(made).error());
            disk_.manifest = std::move(*made);
            exists_already_ = true;
        }
        return {};
    }

    // `fresh`: creates an engine, where there must be none.
    Result<std::unique_ptr<Engine>> open_engine(NodeId node, bool fresh) const {
        engine::EngineOptions<P> options = options_;
        options.create = fresh;
        if constexpr (P::tables && P::durable)
            if (options.log.spare_bytes_max != 0) options.reserve_users = reserve_users_;
        if constexpr (P::on_disk) {
            if (fresh && exists_already_) KVILT_TRY(directories_.check_parent(node));
            KVILT_TRY(directories_.owner(node).check());
            auto engine = Engine::open(options, directory_of(node), disk_.environment);
            if (!engine && engine.error() == Errc::full && files().remove(directory_of(node) + "/ballast"))
                engine = Engine::open(options, directory_of(node), disk_.environment); // after a crash on a full disk
            if (engine && fresh) KVILT_TRY(directories_.owner(node).claim());
            if (!engine && !fresh && engine.error() == Errc::not_found)
                return failure(Errc::not_found, "open node",
                               directory_of(node) + " has no data of node " + std::to_string(node.number) +
                                   ": mount its disk there, or rebuild() the node");
            if (engine && !fresh) // a node that cannot start must not keep the others from starting
                if (auto readable = NodeMetadata<P>(**engine).check_readable(); !readable)
                    return std::unexpected(std::move(readable).error());
            return engine;
        } else {
            return Engine::open(std::move(options));
        }
    }

    // Checks an engine that was opened again. Errc::not_found: the node must be rebuilt. Errc::incompatible: the engine
    // belongs to another node.
    Result<void> admit(NodeId node, Engine& engine) {
        KVILT_TRY_ASSIGN(is_complete, NodeMetadata<P>(engine).is_complete());
        if (!is_complete) return std::unexpected(incomplete_error(node));
        KVILT_TRY(ring_identity_->load(node, engine, directory_of(node)));
        KVILT_TRY(ring_identity_->check_current(node));
        return directories_.owner(node).claim();
    }

    // While the result exists, nodes that are full or damaged still write their metadata, if necessary into reserved
    // space. Only for opening, closing and changes of the nodes: a client that keeps retrying its writes would use the
    // reserve up.
    [[nodiscard]] engine::ReserveAccess use_reserve() const noexcept { return engine::ReserveAccess(reserve_users_); }

    RingIdentity<P>& ring_identity() noexcept { return *ring_identity_; }

    // Whether reads could miss writes that an earlier program made with fewer replicas, although this composition
    // promises that they see every write.
    bool reads_may_miss() const {
        if constexpr (P::on_disk && !Ring::has_leader && Ring::Replication::provides.has(Capability::reads_see_writes))
            return Ring::Replication::reads + ring_identity_->written() <= Ring::Replication::replication_factor;
        return false;
    }
    void set_all_written() noexcept { ring_identity_->set_written(written_copies); }

    const std::string& directory_of(NodeId node) const noexcept { return directories_.of(node); }

    // Call it for each directory that the user names. See NodeDirectories.
    void keep_path(NodeSpec& spec) const {
        if constexpr (P::on_disk)
            if (!spec.directory.empty()) spec.directory = directories_.kept_path(spec.directory);
    }
    // Whether the directory that a node with this number would have was named for another member.
    bool is_taken(NodeId node, const Placement& placement) {
        if constexpr (P::on_disk) {
            directories_.set(node, {});
            return directories_.neighbour(node, placement) != no_node;
        }
        return false;
    }

    // Prepares the directory of a node that joins, or of one that gets another disk. Removes the files of a node of
    // this ring that has left, but no others.
    Result<void> prepare_directory(NodeId node, const NodeSpec& spec, const Placement& placement) {
        if constexpr (P::on_disk) {
            KVILT_TRY(check_directory(node, spec, placement));
            directories_.set(node, spec);
            return remove_files(node);
        }
        return {};
    }
    // Whether that is possible. Changes nothing.
    Result<void> check_directory(NodeId node, const NodeSpec& spec, const Placement& placement) {
        if constexpr (P::on_disk) {
            ring_identity_->grow(node.number + 1);
            directories_.set(node, spec);
            const Result<void> free = check_free(node, spec, placement);
            find_directory(node, placement);
            return free;
        }
        return {};
    }
    // After a change that has failed: the node is where the table says.
    void find_directory(NodeId node, const Placement& placement) {
        if constexpr (P::on_disk)
            if (placement.is_member(node)) directories_.set(node, placement.members().members[node.number].spec);
    }
    // Records the table in the store's own directory.
    Result<void> save_members(const MemberTable& table) const {
        if constexpr (P::on_disk) return MembersFile(files(), disk_.directory).write(table);
        return {};
    }

    // Removes all files of a node, which must be down.
    Result<void> remove_files(NodeId node) const {
        if constexpr (P::on_disk) return directories_.remove_files(node);
        return {};
    }
    // The same for a node that has left. It leaves a file that names the present members.
    Result<void> remove_files(NodeId node, const MemberTable& table) const {
        if constexpr (P::on_disk) return directories_.remove_files(node, table);
        return {};
    }

    // Whether the node is in this directory already.
    bool is_in(NodeId node, const NodeSpec& spec) const {
        if constexpr (P::on_disk) return directories_.path_of(node, spec) == directory_of(node);
        return false;
    }

private:
    static constexpr std::size_t written_copies = [] {
        if constexpr (requires { Ring::Replication::writes; })
            return Ring::Replication::writes;
        else
            return Ring::Replication::replication_factor; // a leader knows which replicas have a write
    }();

    Result<void> check_free(NodeId node, const NodeSpec& spec, const Placement& placement) const {
        if (const NodeId other = directories_.neighbour(node, placement); other != no_node)
            return failure(Errc::exists, "prepare node",
                           directory_of(node) + " and the directory of node " + std::to_string(other.number) +
                               " overlap: name another directory");
        KVILT_TRY(directories_.check_parent(node));
        KVILT_TRY_ASSIGN(free, directories_.is_free(node));
        if (free) return directories_.owner(node).check();
        bool left_over = spec.directory.empty() && !placement.is_member(node); // nobody else uses this name
        if (!left_over)
            if (const auto engine = open_engine(node, false))
                left_over =
                    ring_identity_
                        ->is_left_over(**engine, [&](NodeId of) { return of == node || !placement.is_member(of); })
                        .value_or(false);
        if (left_over) return {};
        return failure(Errc::exists, "prepare node",
                       directory_of(node) + " is not empty: name another directory for the node, or empty this one");
    }

    // Whether any directory contains a node that has run before: the nodes of a new ring first run when all engines
    // exist.
    bool any_node_has_data() const {
        for (std::uint32_t node = 0; node < directories_.all().size(); ++node)
            if (directories_.has_manifest(directory_of(NodeId{node}))) // else opening it would leave a lock file
                if (const auto engine = open_engine(NodeId{node}, false))
                    if (NodeMetadata<P>(**engine).read("incarnation").value_or(0) != 0) return true;
        return false;
    }

    Error why_none_runs(const Placement& placement) const {
        std::uint32_t first = 0;
        while (!placement.is_member(NodeId{first})) ++first;
        Error why = *down_reason_[first];
        if (!left_behind_.empty())
            why.subject += "; " + left_behind_ + " names the nodes of this ring: remove it to make a new ring";
        return why;
    }

    static Error incomplete_error(NodeId node) {
        return {Errc::not_found, 0, "open node",
                "node " + std::to_string(node.number) +
                    " lacks data because its rebuild did not finish: rebuild it again"};
    }

    Result<void> adopt(Placement& placement, const MemberTable& table) const {
        if (!copies_can_change<Ring> && table.copies != placement.copies())
            return RingIdentity<P>::refuse_copies(disk_.directory, table.copies, placement.copies());
        if (!placement.accepts(table))
            return failure(
                Errc::incompatible, "open store",
                "nodes have joined or left this ring, and the record of that is of another ring: open the store "
                "with the options that it was made with");
        placement.adopt(table);
        return {};
    }

    // The file in the store's directory may be older than what the nodes have recorded, or lost.
    Result<void> find_latest_members(Placement& placement) {
        for (std::size_t checked = 0; checked < engines_.size();) {
            const std::size_t node = checked++;
            if (engines_[node] == nullptr) continue;
            KVILT_TRY_ASSIGN(table, (NodeMembers<P, Placement>::read_own(NodeMetadata<P>(*engines_[node]))));
            if (!table || table->version <= placement.members_version()) continue;
            if (!has_members_file_) directories_.prefer_nodes_below(*table);
            KVILT_TRY(adopt(placement, *table));
            const std::vector<std::string> before = directories_.all();
            directories_.follow(placement);
            std::vector<NodeId> changed;
            for (std::uint32_t number = 0; number < placement.nodes(); ++number)
                if (number >= before.size() || before[number] != directory_of(NodeId{number}) ||
                    (engines_[number] != nullptr && !placement.is_member(NodeId{number})))
                    changed.push_back(NodeId{number});
            KVILT_TRY(begin(changed, placement));
            checked = 0; // another node may know more
        }
        if (!has_members_file_ && placement.members_version() != 0)
            (void)save_members(placement.members()); // if it fails, the next opening finds the same
        return {};
    }

    // Opens the nodes, or opens them again in other directories.
    Result<void> begin(const std::vector<NodeId>& nodes, const Placement& placement) {
        engines_.resize(std::max<std::size_t>(engines_.size(), placement.nodes()));
        down_reason_.resize(engines_.size());
        for (const NodeId node : nodes) engines_[node.number].reset(); // two may exchange their directories
        const auto open_one = [&](std::size_t number) { return begin(nodes[number], placement); };
        for (Result<void>& begun : in_parallel(environment_.executor, nodes.size(), open_one))
            KVILT_TRY(std::move(begun));
        return {};
    }
    Result<void> begin(NodeId node, const Placement& placement) {
        if (!placement.is_member(node)) {
            down_reason_[node.number] = Error{Errc::not_found, 0, "open node", "it has left the ring"};
            return {};
        }
        auto engine = open_engine(node, !exists_already_);
        if (!engine) {
            if (!can_go_on_without(engine.error())) return std::unexpected(std::move(engine).error());
            down_reason_[node.number] = std::move(engine).error();
            return {};
        }
        NodeMetadata<P> metadata(**engine);
        if (!exists_already_) KVILT_TRY(metadata.set_complete()); // nodes of a new ring lack nothing
        KVILT_TRY_ASSIGN(is_complete, metadata.is_complete());
        if constexpr (P::tables && P::durable) flush_short_runs(**engine);
        if (is_complete)
            engines_[node.number] = std::move(*engine);
        else
            down_reason_[node.number] = incomplete_error(node);
        return {};
    }

    // Each close() logs the digests of a node, even after a run that has only read. So the WAL of short runs is mostly
    // garbage, and is flushed earlier than the engine would. One process would have doubled the size of the segments.
    void flush_short_runs(Engine& engine) const {
        if (engine.has_short_segments(options_.log.segment_bytes_min) && !engine.device_full())
            (void)engine.flush(); // after an error, later writes retry it
    }

    // Compares what the nodes have recorded about the ring. Nodes that are older than the others know them stay down.
    // The others begin a new generation, which becomes durable when they start.
    Result<void> check_identities(Placement& placement) {
        ring_identity_.emplace(first_nodes_, Ring::Replication::replication_factor, copies_can_change<Ring>);
        ring_identity_->grow(engines_.size());
        const auto each = [&](auto act) -> Result<void> {
            for (std::uint32_t node = 0; node < engines_.size(); ++node)
                if (engines_[node] != nullptr) KVILT_TRY(act(NodeId{node}, *engines_[node]));
            return {};
        };
        KVILT_TRY(
            each([&](NodeId node, Engine& engine) { return ring_identity_->load(node, engine, directory_of(node)); }));
        if constexpr (copies_can_change<Ring>) {
            if (placement.members_version() == 0 && placement.copies() != ring_identity_->copies())
                placement = first_placement<Ring>(placement.map().nodes(), ring_identity_->copies());
            ring_identity_->set_copies(placement.copies());
        }
        if (!copies_can_change<Ring> ||
            placement.copies() == Ring::Replication::replication_factor) // else it cannot write yet
            ring_identity_->set_written(std::min(ring_identity_->written(), written_copies));
        for (std::uint32_t node = 0; node < engines_.size(); ++node) {
            if (engines_[node] == nullptr) continue;
            if (auto present = ring_identity_->check_current(NodeId{node}); !present) {
                down_reason_[node] = std::move(present).error();
                engines_[node].reset();
            }
        }
        ring_identity_->assign_ring_id(*environment_.random);
        return each([&](NodeId node, Engine& engine) -> Result<void> { // a node whose disk is full is down
            Result<void> written = directories_.owner(node).claim();
            if (written) written = ring_identity_->write_generation(node, engine);
            if (written || !can_go_on_without(written.error())) return written;
            down_reason_[node.number] = std::move(written).error();
            engines_[node.number].reset();
            return {};
        });
    }

    engine::EngineOptions<P> options_;
    Environment environment_;
    [[no_unique_address]] engine::StoreDirectoryOf<P> disk_{};
    NodeDirectories directories_{};
    std::shared_ptr<engine::ReserveUsers> reserve_users_ = std::make_shared<engine::ReserveUsers>(0U);
    std::size_t first_nodes_ = 0;
    bool has_members_file_ = false;
    std::string left_behind_{};                      // see NodeDirectories::follow_former_nodes
    bool exists_already_ = false;                    // the ring is not new
    std::optional<RingIdentity<P>> ring_identity_{}; // only for rings on disk
    std::vector<std::unique_ptr<Engine>> engines_{};
    std::vector<std::optional<Error>> down_reason_{};
};

} // namespace kvilt::cluster
