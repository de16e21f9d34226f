// The directory tree of a MemoryWorld. Each directory has durable entries and an ordered list of unsynced changes.
#pragma once

#include <kvilt/testing/detail/memory_world/memory_content.hpp>
#include <kvilt/testing/memory_world/crash_choice.hpp>

#include <atomic>
#include <map>
#include <set>

/// @cond
namespace kvilt::inline KVILT_ABI::detail::memory {

struct Node;
using NodePtr = std::shared_ptr<Node>;
using Names = std::map<std::string, NodePtr>;

// An atomic change to a directory, so a power loss keeps either all of `sets` or none of it. Each element maps a name
// to a node, or removes the name if the node is null.
struct NameChange {
    std::uint64_t number = 0; // numbered across all directories
    std::string what{};
    std::vector<std::pair<std::string, NodePtr>> sets{};

    KVILT_DECL void apply_to(Names& names) const;
};

inline std::atomic<std::uint64_t> last_inode{0};

// A file (with content) or a directory (with names). `names` always equals `durable_names` with `pending` applied.
struct Node {
    std::shared_ptr<Content> content{};
    Names names{};
    Names durable_names{};
    std::vector<NameChange> pending{};
    std::atomic<std::uint64_t> handles{0}; // open files, mappings and held directories; a removed file keeps its space
    std::atomic<std::uint64_t> mappings{0};
    std::vector<std::weak_ptr<Node>> removed{}; // under Windows' rules, the files that were open when they were removed
    std::uint64_t inode = ++last_inode;

    bool is_directory() const noexcept { return content == nullptr; }
    KVILT_DECL bool has_open_part() const;
};

// A path, together with the directory where its lookup starts: either the root or a directory that is held open.
struct Path {
    Path(std::string whole) : text(std::move(whole)) {} // NOLINT: most paths are strings
    Path(std::string whole, NodePtr directory, std::size_t name_bytes)
        : text(std::move(whole)), from(std::move(directory)), begin(name_bytes) {}

    std::string text;
    NodePtr from{}; // null: the root
    std::size_t begin = 0;
};

// Paths are split at `/`, and empty and `.` components are ignored, so "a" and "/a" are the same path. Operations
// return 0 or an errno value. Not thread-safe.
class Tree {
public:
    KVILT_DECL NodePtr find(const Path& path) const;

    KVILT_DECL int create_file(const Path& path, std::size_t bytes_max, NodePtr& file);

    KVILT_DECL int remove(const Path& path);

    // Fails with EXDEV if a directory would move to a different parent.
    KVILT_DECL int rename(const Path& from, const Path& to);

    KVILT_DECL int link(const Path& from, const Path& to);

    // The directory and any missing parents become durable immediately.
    KVILT_DECL int create_directory(const Path& path);

    // Adds a directory entry that is durable immediately, and discards any unsynced changes to that entry.
    KVILT_DECL static void make_durable(Node& directory, const std::string& name, const NodePtr& node);

    KVILT_DECL static void sync(Node& directory);

    // Returns the tree as it would be after a power loss. Asks `choice` about each directory change in order, and then
    // about the length and sectors of every file. Even files that end up without a name are included, so that the
    // sequence of questions does not depend on earlier answers.
    KVILT_DECL Tree after_crash(const testing::CrashChoice& choice) const;

    // Writes back file lengths and sectors, but not directory entries.
    KVILT_DECL void write_back(const testing::CrashChoice& choice);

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

    // Lists each node once, in breadth-first order, with the first path that leads to it.
    KVILT_DECL std::vector<std::pair<std::string, NodePtr>> all_nodes() const;

    KVILT_DECL static void add_named(const NodePtr& node, std::set<NodePtr>& found);

    NodePtr root_;
    std::uint64_t next_change_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::memory
/// @endcond

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/memory_world/memory_tree.ipp>
#endif
