// Definitions for memory_world.hpp.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/testing/memory_world.hpp>

namespace kvilt::inline KVILT_ABI::testing {

KVILT_DECL MemoryWorld::MemoryWorld(const Options& options)
    : options_(options), executor_(clock_, options.workers), random_(options.seed) {
    disk_->capacity_bytes = options.capacity_bytes;
    disk_->rules = options.rules;
    disk_->file_bytes_max = options.file_bytes_max;
}

KVILT_DECL Environment MemoryWorld::environment() noexcept {
    return {.files = &files_, .clock = &clock_, .executor = &executor_, .random = &random_};
}

KVILT_DECL std::unique_ptr<MemoryWorld> MemoryWorld::crash(const CrashChoice& choice) const {
    return next([&choice](const detail::memory::Tree& tree) { return tree.after_crash(choice); }, true);
}

KVILT_DECL std::unique_ptr<MemoryWorld> MemoryWorld::kill() const {
    return next([](const detail::memory::Tree& tree) { return tree.after_kill(); }, false);
}

KVILT_DECL void MemoryWorld::write_back(const CrashChoice& choice) {
    const std::lock_guard lock(disk_->mutex);
    disk_->tree.write_back(choice);
}

KVILT_DECL std::vector<Unsynced> MemoryWorld::unsynced() const {
    std::vector<Unsynced> items;
    const std::lock_guard lock(disk_->mutex);
    static_cast<void>(disk_->tree.after_crash(CrashChoice([&items](const Unsynced& item) {
        items.push_back(item);
        return false;
    })));
    return items;
}

KVILT_DECL void MemoryWorld::inject(Fault fault) {
    const std::lock_guard lock(disk_->mutex);
    disk_->faults.add(std::move(fault));
}

KVILT_DECL void MemoryWorld::clear_faults() {
    const std::lock_guard lock(disk_->mutex);
    disk_->faults.clear();
}

KVILT_DECL void MemoryWorld::set_capacity(std::uint64_t bytes) {
    const std::lock_guard lock(disk_->mutex);
    disk_->capacity_bytes = bytes;
}

KVILT_DECL std::uint64_t MemoryWorld::calls() const {
    const std::lock_guard lock(disk_->mutex);
    return disk_->calls;
}

KVILT_DECL std::uint64_t MemoryWorld::calls(CallKind kind) const {
    const std::lock_guard lock(disk_->mutex);
    return disk_->calls_of[static_cast<std::size_t>(kind)];
}

KVILT_DECL void MemoryWorld::on_call(std::function<void(const Call&)> hook) {
    auto shared = hook ? std::make_shared<const detail::memory::Disk::Hook>(std::move(hook)) : nullptr;
    const std::lock_guard lock(disk_->mutex);
    disk_->hook.swap(shared); // the previous hook is destroyed after the lock is released
}

KVILT_DECL Result<std::string> MemoryWorld::contents(const std::string& path) const {
    return with_file("contents", path, [](detail::memory::Content& content) {
        std::string bytes(static_cast<std::size_t>(content.bytes()), '\0');
        content.read(0, bytes.data(), bytes.size());
        return bytes;
    });
}

KVILT_DECL Result<void> MemoryWorld::replace(const std::string& path, Bytes bytes) {
    {
        const std::lock_guard lock(disk_->mutex);
        if (!disk_->tree.find(path)) KVILT_TRY(create_durable(path));
    }
    KVILT_TRY_ASSIGN(fits, with_file("replace", path, [bytes](detail::memory::Content& content) {
                         if (bytes.size() > content.bytes_max()) return false;
                         content.resize(0);
                         content.write(0, bytes, detail::memory::unlimited);
                         return content.sync(detail::memory::unlimited);
                     }));
    if (!fits) return detail::os_failure("replace", path, detail::os::file_too_large);
    return {};
}

KVILT_DECL Result<void> MemoryWorld::truncate(const std::string& path, std::uint64_t bytes) {
    KVILT_TRY_ASSIGN(text, contents(path));
    return replace(path, Bytes(text).substr(0, static_cast<std::size_t>(std::min<std::uint64_t>(bytes, text.size()))));
}

KVILT_DECL Result<void> MemoryWorld::flip(const std::string& path, std::uint64_t offset, unsigned char mask) {
    KVILT_TRY_ASSIGN(inside, with_file("flip", path, [=](detail::memory::Content& content) {
                         if (offset >= content.bytes()) return false;
                         content.flip(offset, static_cast<char>(mask));
                         return true;
                     }));
    if (!inside)
        return failure(Errc::invalid_argument, "flip", path + " is too short: choose an offset within the file");
    return {};
}

KVILT_DECL std::uint64_t MemoryWorld::used_bytes() const {
    const std::lock_guard lock(disk_->mutex);
    return disk_->pages_taken() * detail::memory::page_bytes;
}

KVILT_DECL Result<void> MemoryWorld::create_durable(const std::string& path) {
    const std::size_t slash = path.rfind('/');
    const std::string parent = slash == std::string::npos ? "" : path.substr(0, slash);
    const detail::memory::NodePtr directory = disk_->tree.find(parent);
    if (!directory || !directory->is_directory()) return detail::os_failure("replace", path, detail::os::not_found);
    auto file = std::make_shared<detail::memory::Node>();
    file->content = std::make_shared<detail::memory::Content>(disk_->file_bytes_max);
    detail::memory::Tree::make_durable(*directory, path.substr(slash + 1), file);
    return {};
}

} // namespace kvilt::inline KVILT_ABI::testing
