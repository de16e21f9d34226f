// The rows of a table, as a scan or a query returns them.
#pragma once

#include <kvilt/front/scan_range.hpp>

#include <cstddef>
#include <iterator>
#include <memory>
#include <type_traits>
#include <utility>

namespace kvilt {

/// A move-only std::ranges::input_range of rows, in the order of their keys, as of the moment when it was made.
///
/// It can be read once, by one thread at a time, and may outlive its store. ScanRange lists the errors.
template <class Cursor, class Row>
class RowRange {
    using Pairs = ScanRange<Cursor, Bytes, Row>;

public:
    explicit RowRange(Cursor cursor) : pairs_(std::move(cursor)) {}

    // Returns the same rows in descending order.
    RowRange reverse() && {
        pairs_ = std::move(pairs_).reverse();
        return std::move(*this);
    }

    class Iterator {
    public:
        using iterator_concept = std::input_iterator_tag;
        using value_type = Row;
        using difference_type = std::ptrdiff_t;

        Iterator() = default;
        // `owner` is null, or keeps `range` alive.
        Iterator(RowRange& range, std::shared_ptr<const void> owner)
            : owner_(std::move(owner)), at_(range.pairs_.begin()) {}

        Row operator*() const { return (*at_).second; }
        Iterator& operator++() {
            ++at_;
            return *this;
        }
        void operator++(int) { ++*this; }
        friend bool operator==(const Iterator& iterator, std::default_sentinel_t end) { return iterator.at_ == end; }

    private:
        std::shared_ptr<const void> owner_{};
        typename Pairs::Iterator at_{};
    };

    Iterator begin() { return Iterator(*this, nullptr); }
    std::default_sentinel_t end() const noexcept { return {}; }

    // Calls visit(row) for each row, until it returns Visit::stop; it may also return nothing. Returns errors.
    template <class Visitor>
    Result<void> for_each(Visitor&& visit) {
        return pairs_.for_each([&](Bytes, Row row) { return visit(std::move(row)); });
    }

private:
    Pairs pairs_;
};

} // namespace kvilt
