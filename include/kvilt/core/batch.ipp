// The out-of-line members of Batch, which put() and erase() do not need to inline.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/pages.hpp>

namespace kvilt::inline KVILT_ABI {

namespace detail {

KVILT_DECL std::unexpected<Error> too_large(std::size_t key_bytes, std::size_t value_bytes) {
    if (key_bytes > key_bytes_max)
        return failure(Errc::invalid_argument, "write",
                       "the key has " + std::to_string(key_bytes) + " bytes, at most 65536 are allowed");
    return failure(Errc::invalid_argument, "write",
                   "the value has " + std::to_string(value_bytes) +
                       " bytes, at most 1 GiB is allowed; split it over several keys");
}

} // namespace detail

KVILT_DECL void Batch::require(const detail::SchemaCheck& schema_check) {
    if (!has_required(schema_check)) schema_checks_.push_back(schema_check.share());
}

KVILT_DECL bool Batch::has_required(const detail::SchemaCheck& schema_check) const noexcept {
    for (const auto& known : schema_checks_)
        if (known.get() == &schema_check) return true;
    return false;
}

KVILT_DECL void Batch::use_up(char* to) const noexcept {
    KVILT_ASSERT(is_single_use_ && !is_used_up_);
    is_used_up_ = true;
    for (std::size_t at = 0; at < bytes_.size(); at += 4_MiB)
        detail::discard_pages(bytes_.data() + at, bytes_.copy(to + at, 4_MiB, at));
}

KVILT_DECL void Batch::shift_deadlines(std::int64_t us) {
    if (us == 0) return;
    for_each([&](const ext::LogRecord& record) {
        if (const Deadline deadline = ext::DeadlineStamp::read(record.cell()); deadline != no_deadline)
            detail::coding::store(bytes_.data() + (record.stamp().data() - bytes_.data()),
                                  ext::shift_deadline(deadline, us));
    });
}

KVILT_DECL Batch Batch::split_off(std::size_t at) {
    Batch tail;
    tail.schema_checks_.swap(schema_checks_);
    std::swap(tail.completion_, completion_);
    while (at + tail.bytes_.size() < bytes_.size())
        tail.add(reinterpret_cast<const ext::LogRecord*>(bytes_.data() + at + tail.bytes_.size())->record());
    bytes_.resize(at);
    count_ -= tail.count_;
    return tail;
}

KVILT_DECL void Batch::refuse(const Error& error) {
    if (refusal_ == nullptr) refusal_ = std::make_shared<const Error>(error);
}

KVILT_DECL Result<void> Batch::check_entries(const void* store) const {
    KVILT_TRY(detail::check_sizes(rejected_key_bytes_, rejected_value_bytes_));
    if (has_row_key_) return detail::refuse_row_key();
    if (refusal_ != nullptr) return std::unexpected(*refusal_);
    if (maps_of_ != nullptr && (mixes_stores_ || maps_of_ != store))
        return failure(Errc::invalid_argument, "apply batch",
                       "the batch writes to collections of another store: use a separate batch for each store");
    return {};
}

KVILT_DECL void Batch::add_oversized(const ext::Record& record) {
    const Cell& cell = record.cell;
    if (cell.kind == RecordKind::range_tombstone && cell.value.size() <= value_bytes_max) {
        // The start of a range can be longer than any valid key. Replace it with the first key that sorts after
        // everything beginning with its first key_bytes_max bytes. No valid key lies between the old and the new start,
        // so the range deletes the same keys.
        const auto from = prefix(record.key.substr(0, key_bytes_max)).to;
        if (from && (cell.value.empty() || *from < cell.value)) append({.key = *from, .cell = cell});
        return;
    }
    rejected_key_bytes_ = record.key.size();
    rejected_value_bytes_ = cell.value.size();
    std::string key(record.key.substr(0, key_bytes_max));
    key.resize(key_bytes_max + 1);
    append({.key = key});
}

} // namespace kvilt::inline KVILT_ABI
