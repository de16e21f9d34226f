// Definitions for write_behind.hpp.
#pragma once

#include <kvilt/detail/table/write_behind.hpp>

namespace kvilt::inline KVILT_ABI::detail::sstable {

KVILT_DECL Result<void> WriteBehind::write(File& file, std::uint64_t offset, detail::ZeroedPages& pages,
                                           std::size_t count) {
    // Without a thread, the next call of finish() writes the piece.
    const Result<void> started = detail::start_worker(worker_, executor_, [this] {
        const std::lock_guard lock(mutex_);
        write_piece();
    });
    {
        const std::lock_guard lock(mutex_); // blocks while the worker is writing
        KVILT_TRY(finish());
        std::swap(pages, pages_);
        file_ = &file;
        offset_ = offset;
        count_ = count;
    }
    if (started) worker_->wake();
    return {};
}

KVILT_DECL Result<void> WriteBehind::wait() {
    const std::lock_guard lock(mutex_);
    Result<void> written = finish();
    pages_ = detail::ZeroedPages(); // the file is complete, and there may be no other
    return written;
}

KVILT_DECL void WriteBehind::discard() noexcept {
    const std::lock_guard lock(mutex_);
    file_ = nullptr;
    written_ = {};
}

KVILT_DECL Result<void> WriteBehind::finish() {
    write_piece();
    return std::exchange(written_, Result<void>());
}

KVILT_DECL void WriteBehind::write_piece() {
    if (file_ == nullptr) return;
    written_ = file_->write_direct(offset_, bytes_of(pages_, count_));
    file_ = nullptr;
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable
