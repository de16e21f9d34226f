// Page and PageToken, for reading the results of a Query a few at a time.
// docs/guides/tables.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/version.hpp>

#include <cstddef>
#include <string>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI {

template <class Source, class Entry, class Keys, std::size_t named>
class Query;

/// The position at which a Page ended. Pass it to Query::after() to continue from there.
///
/// A token belongs to the conditions and order of one query. It holds no resources and does not expire.
class PageToken {
public:
    /// Creates the token that starts a query from its beginning.
    PageToken() = default;
    /// Restores a token from its text(), which may come from another process or from a client.
    ///
    /// An empty text starts from the beginning, and erase() refuses it. Any other is validated when the query runs.
    explicit PageToken(std::string_view encoded) : text_(encoded) {}

    /// Returns the token as URL-safe text. It contains the key of a row, and is neither encrypted nor signed.
    [[nodiscard]] const std::string& text() const noexcept { return text_; }
    /// Returns whether text() is empty, which is the case before the first page and after the last one.
    [[nodiscard]] bool empty() const noexcept { return text_.empty(); }

private:
    template <class, class, class, std::size_t>
    friend class Query;

    std::string text_{};
    bool is_end_ = false; // otherwise, erasing everything after the only page would erase that page
};

/// One page of the results of a Query.
///
/// @tparam Row The row type of a table, or the `std::pair` of a map's key and value.
template <class Row>
struct Page {
    /// The rows on this page, in query order.
    std::vector<Row> rows{};
    /// The token for the next page. If this is the last page, it is empty, and Query::after() selects nothing.
    PageToken next{};
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
