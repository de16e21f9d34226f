// How a change feed reports a range of erased rows.
// docs/guides/change_feed.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <cstddef>
#include <string>
#include <tuple>

namespace kvilt::inline KVILT_ABI {

/// A range of rows that one commit erased from a map or table, for example with `clear()`.
///
/// The change feed records only the bounds of the range, so a subscriber must test the keys that it knows about with
/// contains(). The object is valid only during the callback that receives it.
template <class Key>
class ErasedRows {
public:
    /// Wraps a range tombstone. Applications receive these objects from `visit_changes()` instead of creating them.
    ErasedRows(const ext::LogRecord& range, Bytes prefix, std::size_t placed_bytes)
        : from_(range.key()), to_(range.value()), prefix_(prefix), placed_bytes_(placed_bytes) {}

    /// Returns true if `key` lies in the erased range, whether or not a row with that key existed.
    bool contains(const Key& key) const {
        std::string row(prefix_);
        detail::codec::append_key_as<Key>(row, key);
        if constexpr (requires { std::get<0>(key); })
            if (placed_bytes_ != 0) {
                std::string placed(prefix_);
                detail::codec::append_key_part(placed, std::get<0>(key));
                detail::append_placed_bytes(row, placed.size());
            }
        return from_ <= row && (to_.empty() || row < to_);
    }

private:
    Bytes from_;
    Bytes to_; // empty if the range is unbounded
    Bytes prefix_;
    std::size_t placed_bytes_; // see append_placed_bytes()
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
