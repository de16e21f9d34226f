// Scans the rows of one map.
#pragma once

#include <kvilt/detail/backend/cursor.hpp>

#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::collections {

// A detail::Cursor that strips the map's prefix from each key.
template <class Cursor>
class RowCursor {
public:
    // Every key of `cursor` must start with `prefix`, which must live as long as `cursor`.
    RowCursor(Cursor cursor, Bytes prefix) : cursor_(std::move(cursor)), prefix_(prefix) {
        static_assert(detail::Cursor<RowCursor>);
    }

    void seek(Bytes key) { cursor_.seek(std::string(prefix_).append(key)); }
    [[KVILT_ALWAYS_INLINE]] bool next() { return cursor_.next(); }
    bool prev() { return cursor_.prev(); }
    std::uint64_t count(detail::Direction direction, std::uint64_t count_max) {
        return cursor_.count(direction, count_max);
    }
    Bytes key() const noexcept {
        Bytes key = cursor_.key();
        key.remove_prefix(prefix_.size());
        return key;
    }
    Bytes value() const noexcept { return cursor_.value(); }
    Result<void> status() const { return cursor_.status(); }

private:
    Cursor cursor_;
    Bytes prefix_;
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
