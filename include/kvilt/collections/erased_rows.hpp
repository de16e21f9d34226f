// How a change feed reports a range of erased rows.
// docs/guides/change_feed.md
#pragma once

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <cstddef>
#include <string>
#include <tuple>

namespace kvilt {

/// Rows of a collection that one commit erased as a range, for example by `clear()`.
///
/// The change feed records the range and not the keys in it, so a subscriber tests the keys that it knows. Valid only
/// during the call that receives it.
template <class Key>
class ErasedRows {
public:
    ErasedRows(const LogRecord& range, Bytes prefix, std::size_t placed_bytes)
        : from_(range.key()), to_(range.value()), prefix_(prefix), placed_bytes_(placed_bytes) {}

    /// Whether `key` is in the erased range. It need not have had a row.
    bool contains(const Key& key) const {
        std::string row(prefix_);
        typed::append_key_as<Key>(row, key);
        if constexpr (requires { std::get<0>(key); })
            if (placed_bytes_ != 0) {
                std::string placed(prefix_);
                typed::append_key_part(placed, std::get<0>(key));
                append_placed_bytes(row, placed.size());
            }
        return from_ <= row && (to_.empty() || row < to_);
    }

private:
    Bytes from_;
    Bytes to_; // empty: there is no end
    Bytes prefix_;
    std::size_t placed_bytes_; // see append_placed_bytes()
};

} // namespace kvilt
