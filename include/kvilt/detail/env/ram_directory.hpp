// The files of Database::open_in_memory(): a file system that consists of one directory in anonymous memory.
//
// Unlike the file system of a MemoryWorld, it keeps no durable copy, so a sync costs nothing. It offers only what one
// store needs. In particular, a mapping stops following its file when that grows.
#pragma once

#include <kvilt/detail/env/os/virtual_memory.hpp>
#include <kvilt/detail/env/os_error.hpp>
#include <kvilt/env/file_system.hpp>

#include <algorithm>
#include <cstring>
#include <map>
#include <memory>
#include <mutex>

namespace kvilt::inline KVILT_ABI::detail {

// A template only so that files that do not use it do not compile it. Thread-safe.
template <class Unused>
class RamDirectory final : public FileSystem {
public:
    static constexpr const char* root = "/(memory)";

    Result<std::unique_ptr<File>> open(const std::string& path, OpenMode mode) override {
        const std::lock_guard lock(tree_->mutex);
        if (mode == OpenMode::create) KVILT_TRY(add("create", path, std::make_shared<Content>()));
        const auto found = tree_->entries.find(path);
        if (found == tree_->entries.end()) return os_failure("open", path, os::not_found);
        if (found->second == nullptr) return os_failure("open", path, os::is_directory);
        return std::unique_ptr<File>(new RamFile(found->second));
    }
    Result<void> remove(const std::string& path) override {
        const std::lock_guard lock(tree_->mutex);
        if (!names_in(path).empty()) return os_failure("remove", path, os::not_empty);
        if (tree_->entries.erase(path) == 0) return os_failure("remove", path, os::not_found);
        return {};
    }
    Result<void> rename(const std::string& from, const std::string& to) override {
        const std::lock_guard lock(tree_->mutex);
        const auto found = tree_->entries.find(from);
        if (found == tree_->entries.end()) return os_failure("rename", from, os::not_found);
        if (found->second == nullptr) return os_failure("rename", from, os::is_directory);
        tree_->entries[to] = found->second;
        if (from != to) tree_->entries.erase(found);
        return {};
    }
    Result<void> link(const std::string& from, const std::string& to) override {
        const std::lock_guard lock(tree_->mutex);
        const auto found = tree_->entries.find(from);
        if (found == tree_->entries.end()) return os_failure("link", from, os::not_found);
        return add("link", to, found->second);
    }
    Result<bool> exists(const std::string& path) const override {
        const std::lock_guard lock(tree_->mutex);
        return tree_->entries.contains(path);
    }
    Result<std::vector<std::string>> list(const std::string& directory) const override {
        const std::lock_guard lock(tree_->mutex);
        if (!tree_->entries.contains(directory)) return os_failure("list", directory, os::not_found);
        return names_in(directory);
    }
    Result<void> create_directory(const std::string& path) override {
        const std::lock_guard lock(tree_->mutex);
        if (tree_->entries.contains(path)) return {};
        return add("create directory", path, nullptr);
    }
    Result<void> sync_directory(const std::string&) override { return {}; }
    Result<std::unique_ptr<DirectoryLock>> lock(const std::string&, LockMode) override {
        return std::unique_ptr<DirectoryLock>(new DirectoryLock);
    }
    Result<std::unique_ptr<FileSystem>> open_directory(const std::string&) const override {
        auto* const same = new RamDirectory;
        same->tree_ = tree_;
        return std::unique_ptr<FileSystem>(same);
    }

private:
    struct Pages {
        explicit Pages(std::size_t count) : data(static_cast<char*>(os::reserve_pages(count))), bytes(count) {}
        Pages(const Pages&) = delete;
        Pages& operator=(const Pages&) = delete;
        ~Pages() {
            if (data != nullptr) os::free_pages(data, bytes);
        }

        char* const data;
        const std::size_t bytes;
    };

    struct Content {
        // Moves the contents to new pages.
        Result<void> reallocate(std::size_t capacity) {
            auto fresh = std::make_shared<Pages>(std::max<std::size_t>(capacity, 64_KiB));
            if (fresh->data == nullptr || !os::commit_pages(fresh->data, fresh->bytes))
                return failure(Errc::full, "write", "the database in memory has run out of memory");
            written = std::min(written, size);
            if (written != 0) std::memcpy(fresh->data, pages->data, written);
            pages = std::move(fresh);
            return {};
        }
        Result<void> extend(std::size_t end) {
            if (pages == nullptr || end > pages->bytes) KVILT_TRY(reallocate(std::max(end, 2 * size)));
            if (const std::size_t stale = std::min(end, written); stale > size)
                std::memset(pages->data + size, 0, stale - size);
            size = std::max(size, end);
            return {};
        }

        std::mutex mutex{};
        std::shared_ptr<Pages> pages{};
        std::size_t size = 0;
        std::size_t written = 0; // the bytes after these are zero, and take no memory
    };

    class RamMapping final : public Mapping {
    public:
        explicit RamMapping(const Content& content) noexcept : pages_(content.pages), bytes_(content.size) {}

        char* data() const noexcept override { return pages_->data; }
        std::size_t bytes() const noexcept override { return bytes_; }
        bool advise(Advice, std::size_t, std::size_t) const noexcept override { return false; }

    private:
        std::shared_ptr<Pages> pages_;
        std::size_t bytes_;
    };

    class RamFile final : public File {
    public:
        explicit RamFile(std::shared_ptr<Content> content) noexcept : content_(std::move(content)) {}

        Result<std::size_t> read_at(std::uint64_t offset, char* to, std::size_t count) const override {
            const std::lock_guard lock(content_->mutex);
            if (offset >= content_->size) return 0;
            return Bytes(content_->pages->data, content_->size).copy(to, count, offset);
        }
        Result<void> write_at(std::uint64_t offset, Bytes bytes) override {
            const std::lock_guard lock(content_->mutex);
            const std::size_t end = offset + bytes.size();
            KVILT_TRY(content_->extend(end));
            bytes.copy(content_->pages->data + offset, bytes.size());
            content_->written = std::max(content_->written, end);
            return {};
        }
        Result<std::uint64_t> size() const override {
            const std::lock_guard lock(content_->mutex);
            return content_->size;
        }
        Result<void> resize(std::uint64_t bytes) override {
            const std::lock_guard lock(content_->mutex);
            KVILT_TRY(content_->extend(bytes));
            content_->size = bytes;
            return {};
        }
        Result<void> reserve(std::uint64_t bytes) override {
            const std::lock_guard lock(content_->mutex);
            return content_->extend(bytes);
        }
        Result<std::unique_ptr<Mapping>> map(MapMode mode) override {
            const std::lock_guard lock(content_->mutex);
            KVILT_TRY(content_->extend(0));
            if (mode == MapMode::write) content_->written = std::max(content_->written, content_->size);
            Content mapped{.pages = content_->pages, .size = content_->size, .written = content_->written};
            if (mode == MapMode::copy) KVILT_TRY(mapped.reallocate(mapped.size));
            return std::unique_ptr<Mapping>(new RamMapping(mapped));
        }
        bool overwrites_in_place() const noexcept override { return true; }
        Result<void> sync() override { return {}; }
        Result<void> close() override { return {}; }

    private:
        std::shared_ptr<Content> content_;
    };

    struct Tree {
        std::mutex mutex{};
        std::map<std::string, std::shared_ptr<Content>> entries{}; // by path; null for a directory
    };

    Result<void> add(const char* operation, const std::string& path, std::shared_ptr<Content> content) {
        if (!is_within(path, root))
            return failure(Errc::invalid_argument, operation,
                           "a database in memory cannot write to " + path + ": use kvilt::Backups or kvilt::copy()");
        if (tree_->entries.try_emplace(path, std::move(content)).second) return {};
        return os_failure(operation, path, os::already_exists);
    }

    std::vector<std::string> names_in(const std::string& directory) const {
        const std::string start = directory + '/';
        std::vector<std::string> names;
        for (auto one = tree_->entries.lower_bound(start); one != tree_->entries.end() && one->first.starts_with(start);
             ++one)
            if (one->first.find('/', start.size()) == start.npos) names.push_back(one->first.substr(start.size()));
        return names;
    }

    std::shared_ptr<Tree> tree_ = std::make_shared<Tree>();
};

} // namespace kvilt::inline KVILT_ABI::detail
