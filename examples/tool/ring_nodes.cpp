#include "ring_nodes.hpp"

#include <kvilt/destroy.hpp>
#include <kvilt/detail/ring/open/ring_directory.hpp>

#include <algorithm>
#include <iostream>
#include <set>

namespace tool {

namespace {

using kvilt::Errc;
using kvilt::Result;
using kvilt::detail::ring::MemberTable;
using kvilt::detail::ring::Position;
using kvilt::detail::ring::RingDirectory;

MemberTable read_members_file(const std::string& directory) {
    const auto table = kvilt::detail::ring::MembersFile(*kvilt::Environment::system().files, directory).read();
    return table.ok() && *table ? **table : MemberTable(); // the nodes have the table too
}

// Until a program opens it, a restored node has the record of its original, which in a mirror may be another node.
Result<void> apply_restore_marker(RingNode& node) {
    kvilt::FileSystem& files = *kvilt::Environment::system().files;
    const std::uint64_t ring = RingDirectory::restored_ring_id(files, node.directory);
    if (ring == 0 || !node.record || node.record->ring == ring) return {};
    node.record->ring = ring;
    KVILT_TRY_ASSIGN(marker, kvilt::detail::read_head(files, node.directory + '/' + kvilt::detail::restored_name, 64));
    for (std::uint32_t number = 0; number < node.record->generations.size(); ++number)
        if (marker.ends_with(kvilt::detail::restored_as(number))) node.record->node = number;
    return {};
}

Result<void> load_node(RingNode& node) {
    KVILT_TRY_ASSIGN(store, Store::open_node(node.directory));
    const auto records = store->scan({.to = std::string("\1")});
    while (records->next())
        if (!records->key().empty()) node.metadata.emplace(records->key().substr(1), records->value());
    KVILT_TRY(records->status());
    node.record = kvilt::detail::ring::RingRecord::decode(node.metadata_of("ring"), 0);
    KVILT_TRY(apply_restore_marker(node));
    if (!node.metadata_of("whole").starts_with('\1'))
        return kvilt::failure(Errc::not_found, "open node", "the rebuild of " + node.directory + " did not finish");
    node.store = std::move(store);
    return {};
}

std::uint64_t generation_of(const RingNode& node, const RingNode& according_to) {
    const auto& record = according_to.record;
    return record && node.id.number < record->generations.size() ? record->generations[node.id.number] : 0;
}

} // namespace

Result<RingNodes> RingNodes::open(const Source& source, const Formats& formats, std::uint64_t identity) {
    RingNodes ring;
    ring.source_ = source;
    ring.identity_ = identity;
    ring.table_ = read_members_file(source.directory);
    const std::uint64_t version = ring.table_.version;
    for (const std::string& directory : source.nodes) KVILT_TRY(ring.add_given(directory));
    KVILT_TRY(ring.add_members(kvilt::detail::removal::initial_node_count(formats)));
    if (read_members_file(source.directory).version != version)
        return kvilt::failure(Errc::unavailable, "open ring", "shards are moving between nodes: try again later");
    KVILT_TRY(ring.check_identities());
    if (format_of(formats, "replication").starts_with("leader/")) {
        ring.written_ = (ring.copies_ + 1) / 2; // the files do not say whether a pair of replicas is asynchronous
        std::set<std::string> groups;
        for (const auto& [number, node] : ring.nodes_)
            for (const auto& [name, value] : node.metadata)
                if (name.starts_with("position/")) groups.insert(name.substr(name.find('/')));
        for (const std::string& group : groups) ring.find_overruled(group);
    }
    return ring;
}

Result<RingNode> RingNodes::open_node(const std::string& directory) const {
    kvilt::FileSystem& files = *kvilt::Environment::system().files;
    RingNode node{.directory = files.absolute(directory)};
    const auto owned = kvilt::detail::engine::NodeOwner(files, source_.directory, identity_, node.directory).check();
    if (!owned && owned.error() == Errc::incompatible) return std::unexpected(owned.error());
    if (const auto loaded = load_node(node); !loaded) node.problem = loaded.error().reason();
    return node;
}

Result<void> RingNodes::add_given(const std::string& directory) {
    KVILT_TRY_ASSIGN(node, open_node(directory));
    if (!node.record) {
        warn("ignoring --node " + directory + ": " + (node.store ? "it has no node number" : node.problem));
        return {};
    }
    const std::uint32_t number = node.id.number = node.record->node;
    if (nodes_.contains(number))
        return kvilt::failure(Errc::invalid_argument, "open ring",
                              directory + " and " + nodes_[number].directory + " are both " + node.name());
    nodes_[number] = std::move(node);
    return {};
}

// A node may know of further nodes, so this repeats until no node has anything to add.
Result<void> RingNodes::add_members(std::size_t initial_nodes) {
    for (bool again = true; std::exchange(again, false);) {
        const bool has_table = table_.version != 0;
        for (std::uint32_t number = 0; number < (has_table ? table_.members.size() : initial_nodes); ++number) {
            if (has_table && !table_.is_member({number})) {
                nodes_.erase(number);
            } else if (!nodes_[number].record) {
                std::string path = has_table ? table_.members[number].spec.directory : "";
                if (path.empty()) path = "./node-" + std::to_string(number);
                KVILT_TRY_ASSIGN(node, open_node(path.starts_with("./") ? source_.directory + path.substr(1) : path));
                node.id = {number};
                nodes_[number] = std::move(node);
            }
        }
        for (const auto& [number, node] : nodes_) {
            const auto table = MemberTable::decode(node.metadata_of("members"));
            if (!table && node.metadata.contains("members"))
                return kvilt::failure(Errc::incompatible, "open ring",
                                      node.directory + " has a member table that this version cannot read");
            if (table && table->version > table_.version) {
                table_ = *table;
                again = true;
            } else if (!has_table && node.record && node.record->generations.size() > initial_nodes) {
                initial_nodes = node.record->generations.size(); // not every partition layout states it
                again = true;
            }
        }
    }
    return {};
}

// Applies the rules of kvilt::detail::ring::RingIdentity. An outdated node may have keys whose tombstones were purged.
Result<void> RingNodes::check_identities() {
    const RingNode* first = nullptr;
    for (auto& [number, node] : nodes_) {
        if (!node.record) continue;
        if (first == nullptr) written_ = (first = &node)->record->written;
        if (node.record->ring != first->record->ring || node.record->node != number)
            return kvilt::failure(Errc::incompatible, "open ring",
                                  node.directory + " is not " + node.name() + " of the ring that " + first->directory +
                                      " belongs to");
        copies_ = table_.version != 0 ? table_.copies : std::min<std::size_t>(node.record->copies, nodes_.size());
        written_ = std::min({written_, std::size_t{node.record->written}, copies_});
        for (const auto& [other_number, other] : nodes_) {
            if (generation_of(node, other) <= generation_of(node, node)) continue;
            node.problem = node.directory + " is older than the other nodes expect";
            node.store = nullptr;
        }
    }
    return {};
}

void RingNodes::find_overruled(const std::string& group) {
    const auto state_of = [&](const RingNode& node) {
        std::pair<Position, kvilt::detail::ring::TermHistory> state;
        kvilt::detail::coding::Reader position(node.metadata_of("position" + group));
        if (node.store && !position.rest().empty() && state.second.decode(node.metadata_of("terms" + group)))
            state.first = Position::decode(position);
        return state;
    };
    auto latest = state_of({});
    for (const auto& [number, node] : nodes_)
        if (auto state = state_of(node); state.first > latest.first) latest = std::move(state);
    for (auto& [number, node] : nodes_)
        if (const auto [end, terms] = state_of(node); !latest.second.contains(end, latest.first))
            node.overruled.emplace_back(terms.common(end, latest.second, latest.first).value_or(Position()), end);
}

bool RingNodes::holds(const RingNode& node, kvilt::ShardId shard, kvilt::Bytes key) const {
    if (table_.version == 0) return true;
    auto next = static_cast<kvilt::ShardId>(table_.shards() - table_.splits.size());
    for (const auto& split : table_.splits) {
        if (split.shard == shard && kvilt::detail::placed_part(key) >= split.key) shard = next;
        ++next;
    }
    return shard < table_.shards() && table_.holds(shard, node.id);
}

Result<void> RingNodes::check_enough() {
    std::size_t unreadable = 0;
    for (const auto& [number, node] : nodes_) {
        if (node.problem.empty()) continue;
        ++unreadable;
        warn("cannot read " + node.name() + ", so any write that reached no other node is missing: " + node.problem);
    }
    if (unreadable == 0 || unreadable < written_) return {};
    const std::string advice = "mount their disks, and name nodes outside the store's directory with --node";
    if (std::ranges::none_of(nodes_, [](const auto& one) { return one.second.store != nullptr; }))
        return kvilt::failure(Errc::unavailable, "read ring", "none of the nodes can be read: " + advice);
    return refuse_stale(std::to_string(unreadable) + " of " + std::to_string(nodes_.size()) +
                        " nodes cannot be read, so acknowledged writes may be missing: " + advice);
}

Result<void> RingNodes::refuse_stale(const std::string& why) {
    if (!source_.allow_stale)
        return kvilt::failure(Errc::unavailable, "read ring", why + "; or pass --allow-stale to read what there is");
    warn(why);
    return {};
}

void RingNodes::warn(const std::string& text) {
    if (std::find(warnings_.begin(), warnings_.end(), text) != warnings_.end()) return;
    warnings_.push_back(text);
    std::cerr << "kvilt: warning: " << text << '\n';
}

} // namespace tool
