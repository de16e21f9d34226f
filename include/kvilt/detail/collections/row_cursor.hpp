// Scans the rows of one map.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>

#include <utility>

namespace kvilt::collections {

// The cursor of a backend, whose keys it returns without what all rows of the map begin with.
template <class Cursor>
class RowCursor {
public:
    RowCursor(Cursor cursor, std::size_t prefix_bytes) : cursor_(std::move(cursor)), prefix_bytes_(prefix_bytes) {}

    void reverse() { cursor_.reverse(); }
    bool next() { return cursor_.next(); }
    Bytes key() const noexcept { return cursor_.key().substr(prefix_bytes_); }
    Bytes value() const noexcept { return cursor_.value(); }
    Result<void> status() const { return cursor_.status(); }

private:
    Cursor cursor_;
    std::size_t prefix_bytes_;
};

} // namespace kvilt::collections
