// Holds a segment's bytes in anonymous memory rather than in a mapping of its file.
#pragma once

#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/log/segment_file.hpp>

namespace kvilt::inline KVILT_ABI::log::detail {

// Used by log::Written and log::Buffered.
class AnonymousMemory {
public:
    static constexpr bool appends() noexcept { return true; }

    Result<void> create(File&, std::size_t capacity) {
        KVILT_TRY_BLOCK { pages_ = detail::ZeroedPages(capacity); }
        KVILT_CATCH(const std::bad_alloc&) { return failure(Errc::full, "open segment", "out of memory"); }
        return {};
    }

    Result<void> load(File& file, std::size_t bytes, bool) {
        KVILT_TRY(create(file, bytes));
        KVILT_TRY_ASSIGN(count, file.read_at(0, pages_.data(), bytes));
        if (count != bytes) return failure(Errc::io, "open segment", "a log file became shorter while it was read");
        return {};
    }

    void use_small_pages(File& file, std::size_t end) const noexcept { file.drop_cache(folio_begin(end)); }

    static Result<void> flush_view(std::size_t, std::size_t) noexcept { return {}; }

    char* data() const noexcept { return pages_.data(); }

    static Result<StoredBytes> stored(File& file, std::size_t end) {
        AnonymousMemory copy;
        KVILT_TRY(copy.load(file, end, true));
        const Bytes bytes{copy.data(), end};
        return StoredBytes{.copy = std::move(copy.pages_), .bytes = bytes};
    }

private:
    detail::ZeroedPages pages_{};
};

} // namespace kvilt::inline KVILT_ABI::log::detail
