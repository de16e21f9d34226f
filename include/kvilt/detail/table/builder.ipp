// Definitions for builder.hpp.
#pragma once

#include <kvilt/detail/table/builder.hpp>

namespace kvilt::inline KVILT_ABI::detail::sstable {

KVILT_DECL OutputFile::~OutputFile() {
    if (file_ == nullptr) return;
    if (direct_ != nullptr) direct_->discard();
    file_.reset();
    remove_if_possible(*files_, path_);
}

KVILT_DECL Result<void> OutputFile::end_direct_io() {
    DirectWriter* const writer = std::exchange(direct_, nullptr);
    return writer == nullptr ? Result<void>() : writer->wait();
}

KVILT_DECL Result<void> OutputFile::finish(std::unique_ptr<File>* unsynced) {
    KVILT_TRY(flush());
    if (unsynced != nullptr) {
        *unsynced = std::move(file_);
        return {};
    }
    KVILT_TRY(file_->sync());
    KVILT_TRY(file_->close());
    file_.reset();
    return {};
}

KVILT_DECL void OutputFile::make_room(std::size_t bytes) {
    if (bytes <= pages_.bytes()) return;
    detail::ZeroedPages larger(bytes <= 64_KiB ? std::bit_ceil(bytes) : chunk_bytes_);
    if (waiting_ != 0) std::memcpy(larger.data(), pages_.data(), waiting_);
    pages_ = std::move(larger);
}

KVILT_DECL Result<void> OutputFile::flush() {
    if (waiting_ == 0) return {};
    if (direct_ != nullptr)
        KVILT_TRY(direct_->write(*file_, written_, pages_, waiting_));
    else
        KVILT_TRY(file_->write_at(written_, {buffer(), waiting_}));
    written_ += waiting_;
    waiting_ = 0;
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::sstable
