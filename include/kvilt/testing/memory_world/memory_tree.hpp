// The directory tree of the in-memory environment: the durable entries, and the changes since then in order.
#pragma once

#include <kvilt/testing/memory_world/crash_choice.hpp>
#include <kvilt/testing/memory_world/memory_content.hpp>

#include <atomic>
#include <cerrno>
#include <map>
#include <set>

namespace kvilt::memory {

struct Node;
using NodePtr = std::shared_ptr<Node>;
using Names = std::map<std::string, NodePtr>;

// One atomic change of a directory: a power loss keeps all of its entries or none. A null node removes the name.
struct NameChange {
    std::uint64_t number = 0; // numbered across all directories
    std::string what{};
    std::vector<std::pair<std::string, NodePtr>> sets{};

    KVILT_DECL void apply_to(Names& names) const;
};

inline std::atomic<std::uint64_t> last_inode{0};

// A file has content, a directory has names. `names` equals `durable_names` after applying all of `pending`.
struct Node {
    std::shared_ptr<Content> content{};
    Names names{};
    Names durable_names{};
    std::vector<NameChange> pending{};
    std::atomic<std::uint64_t> handles{0}; // open files and mappings; they keep the space of a removed file allocated
    std::uint64_t inode = ++last_inode;

    bool is_directory() const noexcept { return content == nullptr; }
};

// A path and the directory where its lookup begins: the root, or a directory that is kept open.
struct Path {
    Path(std::string whole) : text(std::move(whole)) {} // NOLINT: most paths are strings
    Path(std::string whole, NodePtr directory, std::size_t name_bytes)
        : text(std::move(whole)), from(std::move(directory)), begin(name_bytes) {}

    std::string text;
    NodePtr from{}; // null: the root
    std::size_t begin = 0;
};

// Paths are split at `/`. Empty parts and `.` are ignored, so "a" and "/a" are the same path. Functions return an errno
// or 0. Not thread-safe.
class Tree {
public:
    KVILT_DECL NodePtr find(const Path& path) const;

    KVILT_DECL int create_file(const Path& path, std::size_t bytes_max, NodePtr& file);

    KVILT_DECL int remove(const Path& path);

    // A directory can only be renamed within its parent: EXDEV otherwise.
    KVILT_DECL int rename(const Path& from, const Path& to);

    KVILT_DECL int link(const Path& from, const Path& to);

    // The directory and its missing parents are durable at once.
    KVILT_DECL int create_directory(const Path& path);

    // Adds an entry as if it had always been there: it is durable, and pending changes of the name are dropped.
    KVILT_DECL static void make_durable(Node& directory, const std::string& name, const NodePtr& node);

    KVILT_DECL static void sync(Node& directory);

    // Returns the tree after a power loss. Calls `choice` for every change of directory entries in order, then for the
    // length and sectors of every file, even if no surviving name refers to it. So the order of the questions depends
    // on nothing that `choice` answers.
    KVILT_DECL Tree after_crash(const CrashChoice& choice) const;

    // Writes file lengths and sectors only, no directory entries.
    KVILT_DECL void write_back(const CrashChoice& choice);

    KVILT_DECL Tree after_kill() const;

    // Whether the node is still reachable by a path.
    bool has_name(const Node& node) const { return leads_to(*root_, node); }

    // All nodes that are reachable by a path.
    KVILT_DECL std::set<NodePtr> named() const;

    Tree() : root_(std::make_shared<Node>()) {}

private:
    struct Place {
        NodePtr directory;
        std::string name;
    };

    Tree(NodePtr root, std::uint64_t next_change) : root_(std::move(root)), next_change_(next_change) {}

    KVILT_DECL static bool leads_to(const Node& from, const Node& node);

    KVILT_DECL static std::vector<std::string> parts_of(const Path& whole);

    KVILT_DECL static NodePtr child_of(const Node& directory, const std::string& name);

    KVILT_DECL int locate(const Path& path, Place& place) const;

    KVILT_DECL void change(Node& directory, std::string what, std::vector<std::pair<std::string, NodePtr>> sets);

    // Every node once, in the order of a breadth-first walk, with the first path that leads to it.
    KVILT_DECL std::vector<std::pair<std::string, NodePtr>> all_nodes() const;

    KVILT_DECL static void add_named(const NodePtr& node, std::set<NodePtr>& found);

    NodePtr root_;
    std::uint64_t next_change_ = 0;
};

} // namespace kvilt::memory

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/memory_world/memory_tree.ipp>
#endif
