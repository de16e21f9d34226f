// Definitions for memory_file.hpp.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/testing/detail/memory_world/memory_file.hpp>

namespace kvilt::inline KVILT_ABI::detail::memory {

KVILT_DECL Handle::Handle(std::shared_ptr<Disk> disk, NodePtr node) : disk_(std::move(disk)), node_(std::move(node)) {
    ++node_->handles;
    disk_->opened.push_back(node_);
}

KVILT_DECL MemoryMapping::MemoryMapping(const Handle& file, MapMode mode)
    : handle_(file.shared_disk(), file.node()), mode_(mode) {
    Content& content = handle_.content();
    bytes_ = static_cast<std::size_t>(content.bytes());
    if (bytes_ != 0) data_ = content.address();
    if (bytes_ != 0 && mode == MapMode::write && handle_.disk().rules == testing::FileRules::windows)
        content.require_flushes();
    if (bytes_ != 0 && mode == MapMode::copy) {
        copy_ = std::make_unique<Image>(bytes_);
        copy_->extend_used(bytes_);
        content.read(0, copy_->data(), bytes_);
        data_ = copy_->data();
    }
    ++handle_.node()->mappings;
}

KVILT_DECL bool MemoryMapping::advise(Advice advice, std::size_t offset, std::size_t count) const noexcept {
    if (advice != Advice::will_write || mode_ != MapMode::write || offset >= bytes_) return false;
    const std::lock_guard lock(handle_.disk().mutex);
    handle_.content().mark_dirty(offset, std::min(count, bytes_ - offset));
    return true;
}

KVILT_DECL Result<void> MemoryMapping::flush(std::size_t offset, std::size_t count) const {
    const std::lock_guard lock(handle_.disk().mutex);
    if (mode_ == MapMode::write && offset < bytes_) handle_.content().flush(offset, std::min(count, bytes_ - offset));
    return {};
}

KVILT_DECL Result<std::size_t> MemoryFile::read_at(std::uint64_t offset, char* to, std::size_t count) const {
    return perform(testing::CallKind::read, offset, count, [&]() -> Result<std::size_t> {
        if (closed_) return failed("read", detail::os::bad_descriptor);
        return handle_.content().read(offset, to, count);
    });
}

KVILT_DECL Result<void> MemoryFile::write_at(std::uint64_t offset, Bytes bytes) {
    const auto act = [&]() -> Result<void> {
        if (const int wrong = write_error(offset + bytes.size())) return failed("write", wrong);
        if (handle_.content().write(offset, bytes, disk().pages_free()) < bytes.size())
            return failed("write", detail::os::no_space);
        return {};
    };
    const auto tear = [&](const testing::Fault& fault) {
        if (write_error(offset + bytes.size()) == 0)
            handle_.content().write(offset, bytes.substr(0, fault.bytes_done), disk().pages_free());
    };
    return disk().perform(call(testing::CallKind::write, offset, bytes.size()), act, tear);
}

KVILT_DECL Result<void> MemoryFile::sync() {
    const auto act = [&]() -> Result<void> {
        if (closed_) return failed("sync", detail::os::bad_descriptor);
        if (!disk().tree.has_name(*handle_.node())) return detail::removed_while_open("sync", path_);
        if (!handle_.content().sync(disk().pages_free())) return failed("sync", detail::os::no_space);
        return {};
    };
    return disk().perform(call(testing::CallKind::sync, 0, 0), act,
                          [&](const testing::Fault&) { handle_.content().mark_falsely_clean(); });
}

KVILT_DECL std::uint64_t MemoryFile::seek_data(std::uint64_t offset) const noexcept {
    const std::lock_guard lock(disk().mutex);
    return handle_.content().seek_data(offset);
}

KVILT_DECL Result<std::uint64_t> MemoryFile::size() const {
    return perform(testing::CallKind::size, 0, 0, [&]() -> Result<std::uint64_t> {
        if (closed_) return failed("size", detail::os::bad_descriptor);
        return handle_.content().bytes();
    });
}

KVILT_DECL Result<void> MemoryFile::resize(std::uint64_t bytes) {
    return perform(testing::CallKind::resize, 0, bytes, [&]() -> Result<void> {
        if (const int wrong = write_error(bytes)) return failed("resize", wrong);
        if (disk().rules == testing::FileRules::windows && bytes < handle_.content().bytes() &&
            handle_.node()->mappings != 0)
            return failed("resize", detail::os::in_use);
        handle_.content().resize(bytes);
        return {};
    });
}

KVILT_DECL Result<void> MemoryFile::reserve(std::uint64_t bytes) {
    return perform(testing::CallKind::reserve, 0, bytes, [&]() -> Result<void> {
        if (const int wrong = write_error(bytes)) return failed("reserve", wrong);
        if (!handle_.content().reserve(bytes, disk().pages_free())) return failed("reserve", detail::os::no_space);
        return {};
    });
}

KVILT_DECL Result<std::unique_ptr<Mapping>> MemoryFile::map(MapMode mode) {
    return perform(testing::CallKind::map, 0, 0, [&]() -> Result<std::unique_ptr<Mapping>> {
        if (closed_) return failed("map", detail::os::bad_descriptor);
        if (mode == MapMode::write && !writable_) return failed("map", detail::os::access_denied);
        return std::make_unique<MemoryMapping>(handle_, mode);
    });
}

KVILT_DECL Result<void> MemoryFile::close() {
    return perform(testing::CallKind::close, 0, 0, [&]() -> Result<void> {
        closed_ = true;
        if (disk().rules == testing::FileRules::windows) handle_.close();
        return {};
    });
}

KVILT_DECL testing::Call MemoryFile::call(testing::CallKind kind, std::uint64_t offset, std::uint64_t bytes) const {
    return {.kind = kind, .path = path_, .offset = offset, .bytes = bytes};
}

KVILT_DECL std::unexpected<Error> MemoryFile::failed(const char* operation, int os_code) const {
    return detail::os_failure(operation, path_, os_code);
}

KVILT_DECL int MemoryFile::write_error(std::uint64_t end) const noexcept {
    if (closed_ || !writable_) return detail::os::bad_descriptor;
    return end > handle_.content().bytes_max() ? detail::os::file_too_large : 0;
}

} // namespace kvilt::inline KVILT_ABI::detail::memory
