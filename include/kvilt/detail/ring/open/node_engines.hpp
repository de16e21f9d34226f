// The engines of a ring's nodes and their directories.
#pragma once

#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/engine/store_directory.hpp>
#include <kvilt/detail/ring/control/in_parallel.hpp>
#include <kvilt/detail/ring/isolation/node_disks.hpp>
#include <kvilt/detail/ring/open/members_file.hpp>
#include <kvilt/detail/ring/open/node_directories.hpp>
#include <kvilt/detail/ring/open/replica_source.hpp>
#include <kvilt/detail/ring/open/ring_identity.hpp>
#include <kvilt/detail/ring/placement/shard_placement.hpp>
#include <kvilt/env/system.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The part of NodeOpener that does not depend on the partition and replication policies.
template <class P>
class NodeEngines {
public:
    using Engine = engine::EngineOf<P>;

    const Environment& environment() const noexcept { return environment_; }

    // The file system for nodes below the store's directory. It keeps referring to the opened directory even if that is
    // moved.
    FileSystem& files() const noexcept
        requires P::on_disk
    {
        return *root_->disk().environment.files;
    }

    // The store's own directory. Only for rings on disk.
    const RingDirectory& root() const noexcept { return *root_; }
    RingDirectory& root() noexcept { return *root_; }

    // Returns whether the ring can open with a node marked down after this error. A new ring needs all of its nodes.
    bool can_go_on_without(const Error& why) const noexcept {
        const Errc code = why.code;
        return ring_exists_ && (code == Errc::corruption || code == Errc::io || code == Errc::full ||
                                code == Errc::not_found || code == Errc::read_only);
    }

    std::vector<std::unique_ptr<Engine>> take_engines() noexcept { return std::move(engines_); }
    const std::optional<Error>& down_reason(NodeId node) const noexcept { return down_reason_[node.number]; }

    // The number of nodes that corruption has kept from opening. Valid until take_engines().
    std::size_t damaged_nodes() const noexcept {
        std::size_t count = 0;
        for (std::size_t node = 0; node < engines_.size(); ++node)
            count += engines_[node] == nullptr && down_reason_[node] && *down_reason_[node] == Errc::corruption;
        return count;
    }

    // Call once the nodes have started. Writes whatever the store's directory lacks.
    Result<void> update_root([[maybe_unused]] const MemberTable& table) {
        if constexpr (P::on_disk) {
            engine::Formats formats = options_.formats;
            // destroy() needs the number of nodes, which not every partition layout states.
            formats.emplace_back(engine::node_format, "nodes/" + std::to_string(directories_.all().size()));
            KVILT_TRY(root_->create_manifest(std::move(formats), ring_identity_->ring_id(), all_nodes_opened_));
            if (table.version > (root_->members() ? root_->members()->version : 0))
                (void)save_members(table); // on failure, the next open finds the table in the nodes again
            if (root_->is_restored()) directories_.disown_original_nodes();
            ring_exists_ = true;
        }
        return {};
    }

    // Null unless the ring isolates its disks.
    const std::shared_ptr<NodeDisks>& isolated_disks() const noexcept { return disks_; }
    // Call once the nodes are running. From then on, the supervisor alone watches the disks.
    void end_watch() noexcept { watch_.reset(); }
    // Fails while a stuck call may still change the node's files.
    Result<void> check_not_hung(NodeId node) const {
        if constexpr (P::Threads::many && P::on_disk)
            if (disks_ != nullptr) return disks_->check_not_hung(files().absolute(directory_of(node)));
        return {};
    }

    // Whether the ring's manifest records that values may have TTLs.
    bool has_ttl_marker() const noexcept {
        if constexpr (P::on_disk) return root_->has_ttl_marker();
        return false;
    }
    // Durably marks the ring's manifest, so that releases that would ignore its deadlines refuse to open it.
    Result<void> add_ttl_marker() {
        if constexpr (P::on_disk) return root_->add_ttl_marker();
        return {};
    }

    // If `fresh` is set, creates the engine, which must not exist yet.
    Result<std::unique_ptr<Engine>> open_engine(NodeId node, bool fresh) const {
        engine::OptionsOf<P> options = options_;
        options.create = fresh;
        options.error_if_exists = false; // applies to the ring as a whole
        if constexpr (P::tables && P::durable)
            if (options.log.spare_bytes_max != 0) options.reserve_users = reserve_users_;
        if constexpr (P::on_disk) {
            KVILT_TRY(check_not_hung(node));
            if (fresh && ring_exists_) KVILT_TRY(directories_.create(node));
            KVILT_TRY(directories_.check_owner(node));
            Environment environment = root_->disk().environment;
            KVILT_TRY_ASSIGN(isolated, isolated_file_system(node));
            if (isolated != nullptr) environment.files = isolated.get(); // the engine opens a file system of its own
            auto engine = Engine::open(options, directory_of(node), environment);
            if (!engine && engine.error() == Errc::full &&
                detail::remove_own(*environment.files, detail::join_path(directory_of(node), "ballast")))
                engine = Engine::open(options, directory_of(node), environment); // after a crash on a full disk
            if (engine && fresh) KVILT_TRY(directories_.claim(node));
            if (!engine && !fresh && engine.error() == Errc::not_found) return std::unexpected(no_data_error(node));
            if (engine && !fresh) // a node that cannot start must not prevent the others from starting
                if (auto readable = NodeMetadata<P>(**engine).check_readable(); !readable)
                    return std::unexpected(std::move(readable).error());
            return engine;
        } else {
            return Engine::open(std::move(options));
        }
    }

    // A file system for the node's directory, whose calls time out if the ring isolates its disks.
    Result<std::unique_ptr<FileSystem>> files_of(NodeId node) const
        requires P::on_disk
    {
        KVILT_TRY(check_not_hung(node));
        KVILT_TRY_ASSIGN(isolated, isolated_file_system(node));
        return (isolated != nullptr ? *isolated : files()).open_directory(directory_of(node));
    }
    // Gives a ReplicaSource access to the node's files.
    Result<ReplicaSource::Access> access_to(NodeId node) const
        requires P::on_disk
    {
        KVILT_TRY_ASSIGN(disk, files_of(node));
        return ReplicaSource::Access{std::move(disk), directory_of(node), decompressor(), P::tables};
    }
    // Creates an engine in a subdirectory of the node, whose name starts with a slash.
    Result<std::unique_ptr<Engine>> create_engine_below(NodeId node, const char* subdirectory) const
        requires P::on_disk
    {
        engine::OptionsOf<P> options = options_;
        options.create = options.error_if_exists = true;
        KVILT_TRY_ASSIGN(disk, files_of(node));
        const std::string path = detail::join_path(directory_of(node), subdirectory);
        if (disk->status(directory_of(node)) && !disk->status(path))
            KVILT_TRY(engine::StorePermissions(*disk, directory_of(node)).create_directory(*disk, path));
        Environment environment = root_->disk().environment;
        environment.files = disk.get();
        return Engine::open(options, path, environment);
    }
    // Checks that the node's disk accepts writes. Errc::not_found: the node's files are not there.
    Result<void> probe_disk(NodeId node) const
        requires P::on_disk
    {
        KVILT_TRY_ASSIGN(disk, files_of(node));
        return probe_directory(*disk, directory_of(node));
    }

    // Validates a reopened engine. Returns Errc::not_found if the node must be rebuilt, and Errc::incompatible if the
    // engine belongs to another node.
    Result<void> admit(NodeId node, Engine& engine) {
        KVILT_TRY_ASSIGN(is_complete, NodeMetadata<P>(engine).is_complete());
        if (!is_complete) return std::unexpected(incomplete_error(node));
        KVILT_TRY(ring_identity_->load(node, engine, directory_of(node)));
        KVILT_TRY(ring_identity_->check_current(node));
        return directories_.claim(node);
    }

    // While the returned guard exists, full or damaged nodes still write their metadata, using reserved space if
    // necessary. Use it only for open, close and membership changes: a client that keeps retrying its writes would
    // exhaust the reserve.
    [[nodiscard]] engine::ReserveAccess use_reserve() const noexcept { return engine::ReserveAccess(reserve_users_); }

    RingIdentity& ring_identity() noexcept { return *ring_identity_; }

    const std::string& directory_of(NodeId node) const noexcept { return directories_.of(node); }

    // Call for each user-supplied directory. See NodeDirectories::stored_path().
    void keep_path(NodeSpec& spec) const {
        if constexpr (P::on_disk)
            if (!spec.directory.empty()) spec.directory = directories_.stored_path(spec.directory);
    }
    // Returns whether the default directory for this node number overlaps another member's directory.
    bool is_taken(NodeId node, const PlacementBase& placement) {
        if constexpr (P::on_disk) {
            directories_.set(node, {});
            return directories_.neighbour(node, placement) != no_node;
        }
        return false;
    }

    // Records the table in the store's own directory.
    Result<void> save_members(const MemberTable& table) const {
        if constexpr (P::on_disk) return root_->save_members(table);
        return {};
    }

    // Removes all files of a node, which must be down.
    Result<void> remove_files(NodeId node) const {
        if constexpr (P::on_disk) return directories_.remove_files(node);
        return {};
    }
    // Overload for a node that has left the ring. Leaves behind a file that lists the current members.
    Result<void> remove_files(NodeId node, const MemberTable& table) const {
        if constexpr (P::on_disk) return directories_.remove_files(node, table);
        return {};
    }

    // Returns whether `spec` names the node's current directory.
    bool is_in(NodeId node, const NodeSpec& spec) const {
        if constexpr (P::on_disk) return directories_.path_of(node, spec) == directory_of(node);
        return false;
    }

protected:
    // For in-memory rings.
    explicit NodeEngines(const engine::OptionsOf<P>& options)
        requires(!P::on_disk)
        : options_(options), environment_(Environment::system()) {
        environment_.executor = nullptr; // in-memory nodes never block on I/O: see in_parallel()
    }

    NodeEngines(const engine::OptionsOf<P>& options, const std::string& directory, const Environment& environment)
        requires P::on_disk
        : options_(options), environment_(environment), root_(std::make_shared<RingDirectory>(directory, environment)),
          directories_(*root_) {}

    Result<void> check_free(NodeId node, const NodeSpec& spec, const PlacementBase& placement) const {
        if (const NodeId other = directories_.neighbour(node, placement); other != no_node)
            return failure(Errc::exists, "prepare node",
                           directory_of(node) + " and the directory of node " + std::to_string(other.number) +
                               " overlap: choose another directory");
        KVILT_TRY(directories_.check_parent(node));
        KVILT_TRY_ASSIGN(free, directories_.is_free(node));
        if (free) return directories_.check_owner(node);
        bool left_over = spec.directory.empty() && !placement.is_member(node); // no one else uses this name
        if (!left_over)
            if (const auto engine = open_engine(node, false))
                left_over =
                    ring_identity_
                        ->is_left_over(**engine, [&](NodeId of) { return of == node || !placement.is_member(of); })
                        .value_or(false);
        if (left_over) return {};
        return failure(Errc::exists, "prepare node",
                       directory_of(node) + " is not empty: choose another directory for the node, or empty this one");
    }

    // Returns whether any directory holds a node that has run before. The nodes of a new ring first run only after all
    // engines have been created.
    bool any_node_has_data() const {
        for (std::uint32_t node = 0; node < directories_.all().size(); ++node)
            if (directories_.has_manifest(directory_of(NodeId{node}))) // opening an empty one would leave a lock file
                if (const auto engine = open_engine(NodeId{node}, false))
                    if (NodeMetadata<P>(**engine).read("incarnation").value_or(0) != 0) return true;
        return false;
    }

    // A new ring creates none of its nodes if one of their directories belongs to another store.
    Result<void> check_owners() const {
        for (std::uint32_t node = 0; node < directories_.all().size(); ++node)
            KVILT_TRY(directories_.check_owner(NodeId{node}));
        return {};
    }

    // If no engine is open, returns the error of the first member.
    Result<void> check_any_open(const PlacementBase& placement) const {
        for (const auto& engine : engines_)
            if (engine != nullptr) return {};
        if (damaged_nodes() > 1) return {}; // they may be able to repair each other
        std::uint32_t first = 0;
        while (!placement.is_member(NodeId{first})) ++first;
        Error why = *down_reason_[first];
        if (!departed_members_file_.empty())
            why.subject +=
                "; " + departed_members_file_ + " lists the nodes of this ring: remove it to create a new ring";
        return std::unexpected(std::move(why));
    }

    // Without the store's directory, a minority of the nodes may be disks that were replaced long ago. And only the
    // locks of a majority show that a locked node is held by a stuck call, and not by a ring that is running.
    Result<void> check_enough_open(const PlacementBase& placement) {
        std::size_t members = 0, open = 0;
        const Error* locked = nullptr;
        for (std::uint32_t node = 0; node < engines_.size(); ++node) {
            if (!placement.is_member(NodeId{node})) continue;
            ++members;
            open += engines_[node] != nullptr;
            if (engines_[node] == nullptr && *down_reason_[node] == Errc::locked) locked = &*down_reason_[node];
        }
        all_nodes_opened_ = open == members;
        if (locked != nullptr && 2 * open <= members) return std::unexpected(*locked);
        KVILT_TRY(check_any_open(placement));
        if (root_->manifest() || 2 * (open + damaged_nodes()) >= members) return {};
        if (!root_->failure() && (!root_->is_dispensable() || root_->take_confirmation())) return {};
        Error why =
            root_->failure().value_or(Error{Errc::not_found, 0, "open store", root_->path() + " holds no store"});
        why.subject += ", and only " + std::to_string(open) + " of the ring's " + std::to_string(members) +
                       " nodes can be opened, so their data may be stale: mount the other disks or, if they are lost, "
                       "create " +
                       root_->path() + " as a directory that holds only an empty file named " +
                       RingDirectory::confirmation_name;
        return std::unexpected(std::move(why));
    }

    // Keeps the node down, or returns `why` if the ring cannot open without it.
    Result<void> go_on_without(NodeId node, Error why) {
        const bool may_be_stuck = why == Errc::locked && ring_exists_ && disks_ != nullptr;
        if (!may_be_stuck && !can_go_on_without(why)) return std::unexpected(std::move(why));
        down_reason_[node.number] = std::move(why);
        engines_[node.number].reset();
        if constexpr (P::Threads::many && P::on_disk)
            if (watch_ != nullptr) watch_->discount(directory_of(node));
        return {};
    }

    Result<void> open_all(const PlacementBase& placement) {
        std::size_t members = 0;
        for (std::uint32_t node = 0; node < placement.nodes(); ++node) members += placement.is_member(NodeId{node});
        options_ = engine::options_per_shard(options_, members);
        std::vector<NodeId> all(placement.nodes());
        for (std::uint32_t node = 0; node < all.size(); ++node) all[node].number = node;
        return open_nodes(all, placement);
    }

    // Opens the nodes, or reopens them in new directories.
    Result<void> open_nodes(const std::vector<NodeId>& nodes, const PlacementBase& placement) {
        engines_.resize(std::max<std::size_t>(engines_.size(), placement.nodes()));
        down_reason_.resize(engines_.size());
        for (const NodeId node : nodes) engines_[node.number].reset(); // two nodes may swap directories
        const auto open_one = [&](std::size_t number) {
            const Result<void> opened = open_node(nodes[number], placement);
            return opened ? opened : go_on_without(nodes[number], opened.error());
        };
        for (Result<void>& begun : in_parallel(environment_.executor, nodes.size(), open_one))
            KVILT_TRY(std::move(begun));
        return {};
    }

    Result<void> load_identities() {
        ring_identity_->grow(engines_.size());
        for (std::uint32_t node = 0; node < engines_.size(); ++node)
            if (engines_[node] != nullptr)
                if (auto loaded = ring_identity_->load(NodeId{node}, *engines_[node], directory_of(NodeId{node}));
                    !loaded)
                    KVILT_TRY(go_on_without(NodeId{node}, std::move(loaded).error()));
        if (damaged_nodes() < 2) return {}; // open() does not wait for a single node to be read or repaired
        for (std::uint32_t node = 0; node < engines_.size(); ++node)
            if (engines_[node] == nullptr && *down_reason_[node] == Errc::corruption)
                if (auto loaded = load_damaged_identity(NodeId{node}); !loaded && loaded.error() == Errc::incompatible)
                    return loaded;
        return {};
    }

    // Closes engines whose generation is older than the other nodes have recorded, and starts a new generation on the
    // rest.
    Result<void> begin_generations() {
        for (std::uint32_t node = 0; node < engines_.size(); ++node) {
            if (engines_[node] == nullptr) continue;
            if (auto current = ring_identity_->check_current(NodeId{node}); !current) {
                down_reason_[node] = std::move(current).error();
                engines_[node].reset();
            }
        }
        for (const auto& engine : engines_) // otherwise, the id may yet be found in the files of a damaged node
            if (engine != nullptr) ring_identity_->assign_ring_id(*environment_.random);
        for (std::uint32_t node = 0; node < engines_.size(); ++node) {
            if (engines_[node] == nullptr) continue;
            Result<void> written = directories_.claim(NodeId{node});
            if (written) written = ring_identity_->write_generation(NodeId{node}, *engines_[node]);
            if (!written) KVILT_TRY(go_on_without(NodeId{node}, std::move(written).error()));
        }
        return {};
    }

    engine::OptionsOf<P> options_;
    Environment environment_;
    std::shared_ptr<RingDirectory> root_{}; // null for in-memory rings
    NodeDirectories directories_{};
    std::shared_ptr<NodeDisks> disks_{}; // null unless the ring isolates its disks
    std::shared_ptr<DiskWatch> watch_{}; // set while such a ring opens
    bool all_nodes_opened_ = false;
    std::shared_ptr<engine::ReserveUsers> reserve_users_ = std::make_shared<engine::ReserveUsers>(0U);
    std::string departed_members_file_{};         // see NodeDirectories::follow_departed_nodes
    bool ring_exists_ = false;                    // the ring is not new
    std::optional<RingIdentity> ring_identity_{}; // only for rings on disk
    std::vector<std::unique_ptr<Engine>> engines_{};
    std::vector<std::optional<Error>> down_reason_{};

private:
    // Returns null unless the ring isolates its disks.
    Result<std::unique_ptr<FileSystem>> isolated_file_system([[maybe_unused]] NodeId node) const {
        if constexpr (P::Threads::many && P::on_disk)
            if (disks_ != nullptr) return disks_->file_system_for(files().absolute(directory_of(node)));
        return std::unique_ptr<FileSystem>();
    }

    compression::Codecs decompressor() const {
        if constexpr (P::lsm)
            return detail::codecs_of<typename P::Table::Compression>(options_.table.codecs);
        else
            return {};
    }

    // Damaged nodes may be the only ones to know that another node is outdated.
    Result<void> load_damaged_identity(NodeId node) {
        KVILT_TRY_ASSIGN(access, access_to(node));
        ReplicaSource source(node, std::move(access));
        KVILT_TRY(source.load_metadata());
        return ring_identity_->load_salvaged(node, source.identity(), directory_of(node));
    }

    // Until the membership changes, only the options say where the nodes are.
    Error no_data_error(NodeId node) const {
        const bool may_be_elsewhere = !root_->members() && !root_->is_restored() && is_in(node, {});
        return {Errc::not_found, 0, "open node",
                directory_of(node) + " contains no data for node " + std::to_string(node.number) + ": " +
                    (may_be_elsewhere
                         ? "if the ring was created with directories in partition.nodes, list them again; otherwise "
                         : "") +
                    "mount its disk there, or rebuild() the node"};
    }

    static Error incomplete_error(NodeId node) {
        return {Errc::not_found, 0, "open node",
                "node " + std::to_string(node.number) +
                    " is missing data because its rebuild did not finish: rebuild it again"};
    }

    Result<void> open_node(NodeId node, const PlacementBase& placement) {
        if (!placement.is_member(node)) {
            down_reason_[node.number] = Error{Errc::not_found, 0, "open node", "the node has left the ring"};
            return {};
        }
        KVILT_TRY_ASSIGN(engine, open_engine(node, !ring_exists_));
        NodeMetadata<P> metadata(*engine);
        if (!ring_exists_) KVILT_TRY(metadata.set_complete()); // a new ring has no data to miss
        KVILT_TRY_ASSIGN(is_complete, metadata.is_complete());
        if constexpr (P::tables && P::durable) flush_short_runs(*engine);
        if (!is_complete) return std::unexpected(incomplete_error(node));
        engines_[node.number] = std::move(engine);
        return {};
    }

    // Every close() logs the node's digests, even after a read-only run. The WAL of a series of short runs is therefore
    // mostly garbage, so it is flushed earlier than the engine would flush it. In a single long run, the segment size
    // would have doubled instead.
    void flush_short_runs(Engine& engine) const {
        if (engine.has_short_segments(options_.log.segment_bytes_min) && !engine.device_full())
            (void)engine.flush(); // after an error, later writes retry it
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
