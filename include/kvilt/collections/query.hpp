// A query: a range of the rows of a table that have the same partition key.
#pragma once

#include <kvilt/collections/primary_key.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/page_token.hpp>
#include <kvilt/front/scan_range.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace kvilt {

namespace collections {

template <class S, class Row, class... Indexes>
class QueryEraser;

// A detail::Cursor that ends for good after `pairs_max` steps in either direction. It is empty without a cursor.
template <class Cursor>
class LimitedCursor {
public:
    LimitedCursor(std::optional<Cursor> cursor, std::size_t pairs_max)
        : cursor_(std::move(cursor)), left_(cursor_ ? pairs_max : 0) {
        static_assert(detail::Cursor<LimitedCursor>);
    }

    void seek(Bytes key) {
        if (cursor_) cursor_->seek(key);
    }
    bool next() { return left_ != 0 && (--left_, cursor_->next()); }
    bool prev() { return left_ != 0 && (--left_, cursor_->prev()); }
    Bytes key() const noexcept { return cursor_->key(); }
    Bytes value() const noexcept { return cursor_->value(); }
    Result<void> status() const { return cursor_ ? cursor_->status() : Result<void>(); }

private:
    std::optional<Cursor> cursor_;
    std::size_t left_;
};

// Where a query of a table reads its rows: in one shard, or in all of them if it names no partition.
template <class Backend, bool all>
struct RowSource {
    static constexpr bool in_all_shards = all;
    detail::BackendRef<Backend> backend;
    ReadAtOf<Backend> at{};

    // `placed` is the key of one of the rows, or its beginning and append_placed_bytes().
    auto scan(Bytes placed, Range rows) const { return scan_placed<all>(*backend, placed, std::move(rows), at); }
};

// The member that the conditions of a query concern.
template <class Members, std::size_t named>
struct NextMember {
    static_assert(named < std::tuple_size_v<Members>,
                  "kvilt: this query already names all members of the key, so no condition can follow: use get().");
    using type = std::tuple_element_t<named, Members>;
};

} // namespace collections

// The rows of a table that have the same partition key, or only some of them. A query asks one shard, and returns the
// rows in the order of their keys, as of the moment when begin(), page(), first(), count() or for_each() is called.
//
//     for (const Order& order : orders.query("ann").between(20240101, 20240131).reverse()) ...
//
// You can also keep a query in a variable, and add conditions one after the other: if (newest) query.reverse();
// Each condition concerns the first member of the key that query() did not name, and applies beside those before it. An
// integer that is out of the range of the member's type is less or greater than all keys.
// A query holds no cursor, so it can be copied, and may outlive its store: reading then fails with Errc::closed.
// `Members` has the types of the key's members, of which query() has named `named`.
template <class Source, class Row, class Members, std::size_t named>
class Query {
    using Limited = collections::LimitedCursor<decltype(std::declval<const Source&>().scan({}, {}))>;
    using Cursor = detail::LeasedCursor<Limited>;
    using Rows = ScanRange<Cursor, void, Row>;
    using Iterator = typename Rows::template BasicIterator<std::shared_ptr<Rows>>;

public:
    // Some rows of a query, and where the next ones are.
    struct Page {
        std::vector<Row> rows{};
        std::string next{}; // a token for after(), or empty: there are no more rows
    };

    // For Table: the keys that begin with `first`, of which `placed` bytes decide about the shard. None if `first` is
    // empty.
    Query(Source source, const std::optional<std::string>& first, std::size_t placed)
        : source_(std::move(source)), first_(first.value_or(std::string())), placed_(placed),
          rows_(first ? prefix(first_) : Range{{}, std::string()}) {}

    // ---- conditions

    // The rows whose next member is `first` or greater.
    template <class First>
    Query& from(const First& first) & {
        cut_front(first);
        return *this;
    }
    // The rows whose next member is less than `end`.
    template <class End>
    Query& below(const End& end) & {
        cut_back(end, false);
        return *this;
    }
    // The rows whose next member is `first`, `last`, or between them.
    template <class First, class Last>
    Query& between(const First& first, const Last& last) & {
        cut_front(first);
        cut_back(last, true);
        return *this;
    }
    // The rows whose next member, a string, begins with `text`.
    Query& begins_with(std::string_view text) & {
        static_assert(std::same_as<typename collections::NextMember<Members, named>::type, std::string>,
                      "kvilt: only a string has a beginning, and the next member of the key is none.");
        constexpr std::size_t end_bytes = 2; // what append_escaped() adds to show where the string ends
        std::string key = first_;
        typed::append_escaped(key, text);
        key.resize(key.size() - end_bytes);
        narrow(prefix(key));
        return *this;
    }

    // ---- which rows, and in which order

    // Greater keys first.
    Query& reverse() & {
        reverse_ = !reverse_;
        return *this;
    }
    // At most so many rows; none if the number is negative.
    template <std::integral Count = std::size_t>
    Query& limit(Count rows_max) & {
        rows_max_ = std::min(rows_max_, static_cast<std::size_t>(std::max(rows_max, Count{0})));
        return *this;
    }
    // Only the rows after a page that another process may have read. `token` is the page's `next`; an empty one means
    // all rows. The conditions and the order must be the same, the limit need not.
    Query& after(std::string_view token) & {
        token_ = token;
        return *this;
    }

    // The same for a query without a name. By value: a range-for loop of C++20 keeps only what its range returns.
    template <class First>
    Query from(const First& first) && {
        return std::move(from(first));
    }
    template <class End>
    Query below(const End& end) && {
        return std::move(below(end));
    }
    template <class First, class Last>
    Query between(const First& first, const Last& last) && {
        return std::move(between(first, last));
    }
    Query begins_with(std::string_view text) && { return std::move(begins_with(text)); }
    Query reverse() && { return std::move(reverse()); }
    template <std::integral Count = std::size_t>
    Query limit(Count rows_max) && {
        return std::move(limit(rows_max));
    }
    Query after(std::string_view token) && { return std::move(after(token)); }

    // ---- reading

    /// Runs the query, for range-for loops. Each call has a cursor of its own, so loops over one query may be nested.
    /// The iterator and its copies own that cursor. Throws kvilt::Exception where for_each() would return an error.
    Iterator begin() const { return Iterator(std::make_shared<Rows>(cursor(rows_max_).value(), direction())); }
    std::default_sentinel_t end() const noexcept { return {}; }

    // Calls visit(row) for each row, until it returns Visit::stop; it may also return nothing. Returns errors. Errc:
    // invalid_argument: the token is of another query.
    template <class Visitor>
    [[nodiscard]] Result<void> for_each(Visitor&& visit) const {
        KVILT_TRY_ASSIGN(rows, cursor(rows_max_));
        return Rows(std::move(rows), direction()).for_each(std::forward<Visitor>(visit));
    }

    // Returns the first row, or an empty optional if there is none. With reverse() this is the last one.
    [[nodiscard]] Answer<std::optional<Row>> first() const {
        std::optional<Row> found;
        KVILT_TRY(for_each([&](Row row) {
            found.emplace(std::move(row));
            return Visit::stop;
        }));
        return found;
    }

    // Returns the number of rows, which it reads to count them.
    [[nodiscard]] Result<std::uint64_t> count() const {
        KVILT_TRY_ASSIGN(rows, cursor(rows_max_));
        std::uint64_t count = 0;
        while (detail::step(rows, direction())) ++count;
        KVILT_TRY(rows.status());
        return count;
    }

    /// Returns the first rows, at most limit() of them, and a token with which a later query continues.
    ///
    /// Loop over `page().value().rows`, or give the page a name. Before g++ 15 and clang 19, a range-for loop over
    /// `page()->rows` reads a destroyed vector, because `->` cannot extend the lifetime of the result.
    ///
    /// @retval Errc::invalid_argument The limit is 0, or the token of after() is from another query.
    /// @retval Errc::closed The store was closed.
    [[nodiscard]] OwningResult<Page> page() const {
        if (rows_max_ == 0) return failure(Errc::invalid_argument, "read page", "limit(0) allows no row: allow one");
        KVILT_TRY_ASSIGN(rows, cursor(std::max(rows_max_, rows_max_ + 1))); // the last one shows that there are more
        Page page;
        for (std::string last; detail::step(rows, direction()); last = rows.key()) {
            if (page.rows.size() == rows_max_) {
                page.next = collections::make_page_token(last, identity());
                return page;
            }
            KVILT_TRY_ASSIGN(row, decode_value<Row>(rows.value()));
            page.rows.push_back(std::move(row));
        }
        KVILT_TRY(rows.status());
        return page;
    }

private:
    template <class, class, class...>
    friend class collections::QueryEraser;
    static constexpr std::size_t no_limit = ~std::size_t{0};

    detail::Direction direction() const noexcept {
        return reverse_ ? detail::Direction::backward : detail::Direction::forward;
    }

    void narrow(Range to) {
        rows_.from = std::max(rows_.from, std::move(to.from));
        if (to.to) rows_.to = std::min(*rows_.to, std::move(*to.to));
    }

    // Returns all keys whose next member is `argument`; an empty range at their place if no key can have it.
    template <class Argument>
    Range keys_with(const Argument& argument) {
        using Next = typename collections::NextMember<Members, named>::type;
        std::string key = first_;
        const typed::Fit fit = typed::fit_part<Next>(key, argument);
        Range keys = prefix(key);
        if (fit == typed::Fit::below_all) keys.to = keys.from;
        if (fit == typed::Fit::above_all) keys.from = *keys.to;
        return keys;
    }
    template <class First>
    void cut_front(const First& first) {
        narrow({keys_with(first).from, std::nullopt});
    }
    template <class End>
    void cut_back(const End& end, bool included) {
        Range keys = keys_with(end);
        narrow({{}, included ? std::move(keys.to) : std::move(keys.from)});
    }

    // A hash of the rows that the query selects and of their order.
    std::uint64_t identity() const { return collections::hash_query(rows_.from, *rows_.to, reverse_); }

    // The keys of all rows that the query selects, whatever its limit.
    Result<Range> selected() const {
        KVILT_TRY(source_.source.backend.check());
        Range rows = rows_;
        if (!token_.empty()) {
            const auto last = collections::read_page_token(token_, identity());
            if (!last)
                return failure(Errc::invalid_argument, "query",
                               "the token is not from a page of this query: ask with the key, conditions and order of "
                               "that page");
            if (reverse_)
                rows.to = std::min(*rows.to, *last);
            else
                rows.from = std::max(rows.from, *last + '\0');
        }
        return rows;
    }

    // What decides about the shard of the rows.
    std::string placed_key() const {
        std::string placed = first_.substr(0, placed_);
        append_placed_bytes(placed, placed_);
        return placed;
    }

    Result<Cursor> cursor(std::size_t rows_max) const {
        KVILT_TRY_ASSIGN(rows, selected());
        return cursor(std::move(rows), rows_max);
    }
    Cursor cursor(Range rows, std::size_t rows_max) const {
        return Cursor(source_.source.backend.lifetime(), [&] {
            if (rows.empty()) return Limited(std::nullopt, 0);
            return Limited(source_.scan(placed_key(), std::move(rows)), rows_max);
        });
    }

    Source source_;
    std::string first_;
    std::size_t placed_;
    Range rows_; // always with an end
    std::size_t rows_max_ = no_limit;
    bool reverse_ = false;
    std::string token_{};
};

namespace collections {

// A query of the keys that begin with `prefix` and these first ones of the members `Members`.
template <class Row, class Members, class Source, class... Named>
auto make_query(Source source, const std::string& prefix, const Named&... named) {
    static_assert(sizeof...(Named) <= std::tuple_size_v<Members>,
                  "kvilt: the key has fewer members than this query names.");
    std::optional<std::string> key(prefix);
    std::size_t placed = 0;
    const auto append = [&]<class Member>(std::type_identity<Member>, const auto& argument) {
        const bool possible = typed::append_part_as<Member>(*key, argument);
        if (placed == 0) placed = key->size();
        return possible;
    };
    const bool possible = [&]<std::size_t... n>(std::index_sequence<n...>) {
        return (append(std::type_identity<std::tuple_element_t<n, Members>>(), named) && ...);
    }(std::index_sequence_for<Named...>());
    if (!possible) key.reset();
    return Query<Source, Row, Members, sizeof...(Named)>(std::move(source), key, placed);
}

} // namespace collections

} // namespace kvilt
