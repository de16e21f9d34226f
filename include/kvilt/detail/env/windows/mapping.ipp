// Definitions for mapping.hpp.
#pragma once

#include <kvilt/detail/env/windows/error.hpp>
#include <kvilt/detail/env/windows/mapping.hpp>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL Result<std::unique_ptr<Mapping>> WindowsMapping::create(std::shared_ptr<const OpenWindowsFile> file,
                                                                   std::size_t bytes, MapMode mode) {
    constexpr win32::Dword protections[] = {win32::page_readonly, win32::page_readwrite, win32::page_writecopy};
    constexpr win32::Dword accesses[] = {win32::file_map_read, win32::file_map_write, win32::file_map_copy};
    auto* const mapping = new WindowsMapping(std::move(file), mode);
    std::unique_ptr<Mapping> owner(mapping);
    if (bytes == 0) return owner; // Windows refuses to map an empty file
    const auto index = static_cast<std::size_t>(mode);
    const WindowsHandle section(
        win32::CreateFileMappingW(mapping->file_->handle.get(), nullptr, protections[index], 0, 0, nullptr));
    void* const view = section ? win32::MapViewOfFile(section.get(), accesses[index], 0, 0, bytes) : nullptr;
    if (view == nullptr) return last_failure("map", mapping->file_->path);
    mapping->data_ = static_cast<char*>(view);
    mapping->bytes_ = bytes;
    return owner;
}

KVILT_DECL WindowsMapping::~WindowsMapping() {
    if (data_ != nullptr) win32::UnmapViewOfFile(data_);
}

KVILT_DECL bool WindowsMapping::advise(Advice advice, std::size_t offset, std::size_t count) const noexcept {
    if (advice != Advice::will_need || offset >= bytes_ || count == 0) return false;
    win32::MemoryRange range{data_ + offset, std::min(count, bytes_ - offset)};
    win32::prefetch_virtual_memory(range);
    return true;
}

// FlushViewOfFile() fails with a lock violation if the memory manager is writing one of the pages itself.
KVILT_DECL Result<void> WindowsMapping::flush(std::size_t offset, std::size_t count) const {
    if (mode_ != MapMode::write || offset >= bytes_ || count == 0) return {};
    const auto flush_view = [&] {
        return win32::FlushViewOfFile(data_ + offset, std::min(count, bytes_ - offset)) != 0;
    };
    if (!retry_while_in_use(flush_view)) return last_failure("sync", file_->path);
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail
