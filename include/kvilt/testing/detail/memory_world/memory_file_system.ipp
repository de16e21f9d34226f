// Definitions for memory_file_system.hpp.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/testing/detail/memory_world/memory_file_system.hpp>

namespace kvilt::inline KVILT_ABI::detail::memory {

KVILT_DECL MemoryDirectoryLock::~MemoryDirectoryLock() {
    const std::lock_guard lock(disk_->mutex);
    const auto found = disk_->locks.find(directory_);
    if (--found->second <= 0) disk_->locks.erase(found);
}

KVILT_DECL Result<std::unique_ptr<File>> MemoryFileSystem::open(const std::string& path, OpenMode mode) {
    const testing::CallKind kind = mode == OpenMode::create ? testing::CallKind::create : testing::CallKind::open;
    return perform(kind, path, [&]() -> Result<std::unique_ptr<File>> {
        NodePtr node;
        if (mode == OpenMode::create) {
            if (const int wrong = disk_->tree.create_file(at(path), disk_->file_bytes_max, node))
                return detail::os_failure("create", path, wrong);
        } else {
            node = disk_->tree.find(at(path));
            if (!node) return detail::os_failure("open", path, detail::os::not_found);
            if (node->is_directory()) return detail::os_failure("open", path, detail::os::is_directory);
        }
        return std::make_unique<MemoryFile>(disk_, std::move(node), path, mode != OpenMode::read);
    });
}

KVILT_DECL Result<void> MemoryFileSystem::remove(const std::string& path) {
    return change(testing::CallKind::remove, path, path, [&] {
        const NodePtr node = disk_->tree.find(at(path));
        if (!disk_->is_in_use(node)) return disk_->tree.remove(at(path));
        if (node->is_directory()) return node->names.empty() ? detail::os::in_use : detail::os::not_empty;
        disk_->tree.find(at(std::string(detail::directory_of(path))))->removed.push_back(node);
        return disk_->tree.remove(at(path));
    });
}

KVILT_DECL Result<void> MemoryFileSystem::rename(const std::string& from, const std::string& to) {
    return change(testing::CallKind::rename, from, from + " to " + to, [&] {
        const NodePtr node = disk_->tree.find(at(from));
        if (node && disk_->is_in_use(node->is_directory() ? node : disk_->tree.find(at(to)))) return detail::os::in_use;
        return disk_->tree.rename(at(from), at(to));
    });
}

KVILT_DECL Result<void> MemoryFileSystem::link(const std::string& from, const std::string& to) {
    return change(testing::CallKind::link, from, from + " to " + to,
                  [&] { return disk_->tree.link(at(from), at(to)); });
}

KVILT_DECL Result<bool> MemoryFileSystem::exists(const std::string& path) const {
    return perform(testing::CallKind::exists, path,
                   [&]() -> Result<bool> { return disk_->tree.find(at(path)) != nullptr; });
}

KVILT_DECL Result<std::vector<std::string>> MemoryFileSystem::list(const std::string& directory) const {
    return perform(testing::CallKind::list, directory, [&]() -> Result<std::vector<std::string>> {
        KVILT_TRY_ASSIGN(node, find_directory("list", directory));
        std::vector<std::string> names;
        for (const auto& [name, child] : node->names) names.push_back(name);
        return names;
    });
}

KVILT_DECL Result<void> MemoryFileSystem::create_directory(const std::string& path) {
    return change(testing::CallKind::create_directory, path, path,
                  [&] { return disk_->tree.create_directory(at(path)); });
}

KVILT_DECL Result<void> MemoryFileSystem::sync_directory(const std::string& path) {
    return perform(testing::CallKind::sync_directory, path, [&]() -> Result<void> {
        KVILT_TRY_ASSIGN(node, find_directory("sync_directory", path));
        Tree::sync(*node);
        return {};
    });
}

KVILT_DECL Result<std::unique_ptr<DirectoryLock>> MemoryFileSystem::lock(const std::string& directory, LockMode mode) {
    return perform(testing::CallKind::lock, directory, [&]() -> Result<std::unique_ptr<DirectoryLock>> {
        KVILT_TRY_ASSIGN(node, find_directory("lock", directory));
        int& held = disk_->locks[node];
        if (held == -1 || (held > 0 && mode == LockMode::exclusive))
            return failure(Errc::locked, "lock",
                           directory + "/LOCK is held by this process: close the other store first");
        held = mode == LockMode::exclusive ? -1 : held + 1;
        if (mode == LockMode::exclusive && !node->names.contains("LOCK")) {
            auto file = std::make_shared<Node>();
            file->content = std::make_shared<Content>(disk_->file_bytes_max);
            Tree::make_durable(*node, "LOCK", file); // durable at once, so that crashes can ignore it
        }
        return std::make_unique<MemoryDirectoryLock>(disk_, node);
    });
}

KVILT_DECL Result<std::unique_ptr<FileSystem>> MemoryFileSystem::open_directory(const std::string& directory) const {
    return perform(testing::CallKind::open_directory, directory, [&]() -> Result<std::unique_ptr<FileSystem>> {
        KVILT_TRY_ASSIGN(node, find_directory("open_directory", directory));
        return std::unique_ptr<FileSystem>(new MemoryFileSystem(disk_, std::move(node), directory));
    });
}

KVILT_DECL Result<FileId> MemoryFileSystem::identify(const std::string& path) const {
    const std::lock_guard lock(disk_->mutex);
    const NodePtr node = disk_->tree.find(at(path));
    if (!node) return detail::os_failure("identify", path, detail::os::not_found);
    return FileId{.inode = node->inode};
}

KVILT_DECL std::uint64_t MemoryFileSystem::free_bytes(const std::string& directory) const {
    const std::lock_guard lock(disk_->mutex);
    const std::uint64_t pages = disk_->pages_free();
    return pages == unlimited ? FileSystem::free_bytes(directory) : pages * page_bytes;
}

KVILT_DECL Path MemoryFileSystem::at(const std::string& spelled) const {
    const std::string path = spelled.contains("/..") ? lexically_normal(spelled) : spelled;
    if (base_ && is_within(path, base_path_)) return {path, base_, base_path_.size()};
    return path;
}

KVILT_DECL Result<NodePtr> MemoryFileSystem::find_directory(const char* operation, const std::string& path) const {
    NodePtr node = disk_->tree.find(at(path));
    if (!node) return detail::os_failure(operation, path, detail::os::not_found);
    if (!node->is_directory()) return detail::os_failure(operation, path, detail::os::not_directory);
    return node;
}

} // namespace kvilt::inline KVILT_ABI::detail::memory
