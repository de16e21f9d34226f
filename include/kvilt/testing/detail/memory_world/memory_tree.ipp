// Definitions for memory_tree.hpp.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/testing/detail/memory_world/memory_tree.hpp>

namespace kvilt::inline KVILT_ABI::detail::memory {

KVILT_DECL void NameChange::apply_to(Names& names) const {
    for (const auto& [name, node] : sets) {
        if (node)
            names[name] = node;
        else
            names.erase(name);
    }
}

KVILT_DECL bool Node::has_open_part() const {
    for (const auto& [name, child] : names)
        if (child->has_open_part()) return true;
    for (const auto& weak : removed)
        if (const NodePtr file = weak.lock(); file && file->handles != 0) return true;
    return handles != 0;
}

KVILT_DECL NodePtr Tree::find(const Path& path) const {
    NodePtr at = path.from ? path.from : root_;
    for (const std::string& part : parts_of(path)) {
        if (!at || !at->is_directory()) return nullptr;
        at = child_of(*at, part);
    }
    return at;
}

KVILT_DECL int Tree::create_file(const Path& path, std::size_t bytes_max, NodePtr& file) {
    Place place;
    if (const int wrong = locate(path, place)) return wrong;
    if (child_of(*place.directory, place.name)) return detail::os::already_exists;
    file = std::make_shared<Node>();
    file->content = std::make_shared<Content>(bytes_max);
    change(*place.directory, "create " + path.text, {{place.name, file}});
    return 0;
}

KVILT_DECL int Tree::remove(const Path& path) {
    Place place;
    if (const int wrong = locate(path, place)) return wrong;
    const NodePtr node = child_of(*place.directory, place.name);
    if (!node) return detail::os::not_found;
    if (!node->names.empty()) return detail::os::not_empty;
    change(*place.directory, "remove " + path.text, {{place.name, nullptr}});
    return 0;
}

KVILT_DECL int Tree::rename(const Path& from, const Path& to) {
    Place source;
    Place target;
    if (const int wrong = locate(from, source)) return wrong;
    if (const int wrong = locate(to, target)) return wrong;
    const NodePtr node = child_of(*source.directory, source.name);
    const NodePtr replaced = child_of(*target.directory, target.name);
    if (!node) return detail::os::not_found;
    if (node == replaced) return 0;
    if (node->is_directory() && source.directory != target.directory) return detail::os::other_device;
    if (replaced && replaced->is_directory() != node->is_directory())
        return node->is_directory() ? detail::os::not_directory : detail::os::is_directory;
    if (replaced && !replaced->names.empty()) return detail::os::not_empty;
    const std::string what = "rename " + from.text + " to " + to.text;
    if (source.directory == target.directory) {
        change(*source.directory, what, {{source.name, nullptr}, {target.name, node}});
    } else {
        change(*target.directory, what + " (arrival)", {{target.name, node}});
        change(*source.directory, what + " (departure)", {{source.name, nullptr}});
    }
    return 0;
}

KVILT_DECL int Tree::link(const Path& from, const Path& to) {
    const NodePtr node = find(from);
    Place place;
    if (!node) return detail::os::not_found;
    if (node->is_directory()) return detail::os::not_permitted;
    if (const int wrong = locate(to, place)) return wrong;
    if (child_of(*place.directory, place.name)) return detail::os::already_exists;
    change(*place.directory, "link " + from.text + " to " + to.text, {{place.name, node}});
    return 0;
}

KVILT_DECL int Tree::create_directory(const Path& path) {
    NodePtr at = path.from ? path.from : root_;
    for (const std::string& part : parts_of(path)) {
        if (!at->is_directory()) return detail::os::not_directory;
        NodePtr next = child_of(*at, part);
        if (!next) next = std::make_shared<Node>();
        make_durable(*at, part, next);
        at = std::move(next);
    }
    return at->is_directory() ? 0 : detail::os::not_directory;
}

KVILT_DECL void Tree::make_durable(Node& directory, const std::string& name, const NodePtr& node) {
    for (NameChange& change : directory.pending)
        std::erase_if(change.sets, [&name](const auto& set) { return set.first == name; });
    std::erase_if(directory.pending, [](const NameChange& change) { return change.sets.empty(); });
    directory.names[name] = directory.durable_names[name] = node;
}

KVILT_DECL void Tree::sync(Node& directory) {
    directory.durable_names = directory.names;
    directory.pending.clear();
}

KVILT_DECL Tree Tree::after_crash(const testing::CrashChoice& choice) const {
    const auto nodes = all_nodes();
    std::size_t ordinal = 0;
    const auto keeps = [&](testing::Unsynced::Kind kind, const std::string& path, std::uint64_t number) {
        return choice.keeps({.kind = kind, .path = path, .number = number, .ordinal = ordinal++});
    };
    std::map<std::uint64_t, const NameChange*> changes;
    for (const auto& [path, node] : nodes)
        for (const NameChange& change : node->pending) changes[change.number] = &change;
    std::erase_if(changes, [&](const auto& entry) {
        return !keeps(testing::Unsynced::Kind::name, entry.second->what, entry.first);
    });
    std::map<const Node*, NodePtr> twins;
    for (const auto& [path, node] : nodes) {
        auto& twin = twins[node.get()] = std::make_shared<Node>();
        twin->inode = node->inode;
        if (node->is_directory()) continue;
        twin->content = node->content->after_crash([&](std::optional<std::uint64_t> sector) {
            return keeps(sector ? testing::Unsynced::Kind::sector : testing::Unsynced::Kind::length, path,
                         sector.value_or(node->content->bytes()));
        });
    }
    for (const auto& [path, node] : nodes) {
        Names names = node->durable_names;
        for (const NameChange& change : node->pending)
            if (changes.contains(change.number)) change.apply_to(names);
        for (const auto& [name, old] : names) twins[node.get()]->names[name] = twins[old.get()];
        twins[node.get()]->durable_names = twins[node.get()]->names;
    }
    return Tree(twins[root_.get()], next_change_);
}

KVILT_DECL void Tree::write_back(const testing::CrashChoice& choice) {
    std::size_t ordinal = 0;
    for (const auto& [path, node] : all_nodes()) {
        if (node->is_directory()) continue;
        node->content->write_back([&, &file = *node, &where = path](std::optional<std::uint64_t> sector) {
            return choice.keeps({.kind = sector ? testing::Unsynced::Kind::sector : testing::Unsynced::Kind::length,
                                 .path = where,
                                 .number = sector.value_or(file.content->bytes()),
                                 .ordinal = ordinal++});
        });
    }
}

KVILT_DECL Tree Tree::after_kill() const {
    const auto nodes = all_nodes();
    std::map<const Node*, NodePtr> twins{{nullptr, nullptr}};
    for (const auto& [path, node] : nodes) {
        auto& twin = twins[node.get()] = std::make_shared<Node>();
        twin->inode = node->inode;
        if (!node->is_directory()) twin->content = node->content->after_kill();
    }
    for (const auto& [path, node] : nodes) {
        Node& twin = *twins[node.get()];
        for (const auto& [name, old] : node->names) twin.names[name] = twins[old.get()];
        for (const auto& [name, old] : node->durable_names) twin.durable_names[name] = twins[old.get()];
        twin.pending = node->pending;
        for (NameChange& change : twin.pending)
            for (auto& [name, old] : change.sets) old = twins[old.get()];
    }
    return Tree(twins[root_.get()], next_change_);
}

KVILT_DECL std::set<NodePtr> Tree::named() const {
    std::set<NodePtr> found;
    add_named(root_, found);
    return found;
}

KVILT_DECL bool Tree::leads_to(const Node& from, const Node& node) {
    return &from == &node || std::any_of(from.names.begin(), from.names.end(),
                                         [&](const auto& entry) { return leads_to(*entry.second, node); });
}

KVILT_DECL std::vector<std::string> Tree::parts_of(const Path& whole) {
    const std::string& path = whole.text;
    std::vector<std::string> parts;
    for (std::size_t at = whole.begin; at < path.size();) {
        const std::size_t end = std::min(path.find('/', at), path.size());
        if (end > at && path.compare(at, end - at, ".") != 0) parts.push_back(path.substr(at, end - at));
        at = end + 1;
    }
    return parts;
}

KVILT_DECL NodePtr Tree::child_of(const Node& directory, const std::string& name) {
    const auto found = directory.names.find(name);
    return found == directory.names.end() ? nullptr : found->second;
}

KVILT_DECL int Tree::locate(const Path& path, Place& place) const {
    auto parts = parts_of(path);
    if (parts.empty()) return detail::os::in_use; // the root
    place.name = std::move(parts.back());
    parts.pop_back();
    place.directory = path.from ? path.from : root_;
    for (const std::string& part : parts) {
        place.directory = child_of(*place.directory, part);
        if (!place.directory) return detail::os::not_found;
        if (!place.directory->is_directory()) return detail::os::not_directory;
    }
    if (path.from && !has_name(*place.directory)) return detail::os::not_found; // the directory was removed
    return 0;
}

KVILT_DECL void Tree::change(Node& directory, std::string what, std::vector<std::pair<std::string, NodePtr>> sets) {
    directory.pending.push_back({next_change_++, std::move(what), std::move(sets)});
    directory.pending.back().apply_to(directory.names);
}

KVILT_DECL std::vector<std::pair<std::string, NodePtr>> Tree::all_nodes() const {
    std::vector<std::pair<std::string, NodePtr>> nodes{{"", root_}};
    std::set<const Node*> seen{root_.get()};
    for (std::size_t at = 0; at < nodes.size(); ++at) {
        const auto [path, node] = nodes[at];
        const auto visit = [&](const std::string& name, const NodePtr& child) {
            if (child && seen.insert(child.get()).second)
                nodes.emplace_back(path.empty() ? name : path + "/" + name, child);
        };
        for (const auto& [name, child] : node->names) visit(name, child);
        for (const auto& [name, child] : node->durable_names) visit(name, child);
        for (const NameChange& change : node->pending)
            for (const auto& [name, child] : change.sets) visit(name, child);
    }
    return nodes;
}

KVILT_DECL void Tree::add_named(const NodePtr& node, std::set<NodePtr>& found) {
    found.insert(node);
    for (const auto& [name, child] : node->names) add_named(child, found);
}

} // namespace kvilt::inline KVILT_ABI::detail::memory
