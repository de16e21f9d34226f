// A query: a range of the entries of a map or of the rows of a table.
#pragma once

#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/page_token.hpp>
#include <kvilt/detail/collections/siblings.hpp>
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

template <class S>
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

// Encodes the members of the keys of a query. `Keys` is a std::tuple of the members, or the key of a map. Members end
// by themselves, so the bytes of some first members are a prefix of exactly the keys that have them.
template <class Keys, bool is_map>
struct KeyLayout {
    using Members = typename typed::MembersOf<Keys>::type;

    template <std::size_t position, class Argument>
    static typed::Fit append(std::string& to, const Argument& argument) {
        return typed::fit_part<std::tuple_element_t<position, Members>>(to, argument);
    }
    static void append_beginning(std::string& to, std::string_view text) {
        constexpr std::size_t end_bytes = 2; // what append_escaped() adds to show where the string ends
        typed::append_escaped(to, text);
        to.resize(to.size() - end_bytes);
    }
    static Range keys_with(const std::string& members) { return prefix(members); }
};

// The key of a map that is not composite is its only member. A string is then stored as it is, so it may be a prefix of
// other keys.
template <class Key>
    requires(!typed::CompositeKey<Key>)
struct KeyLayout<Key, true> {
    using Members = std::tuple<Key>;

    template <std::size_t, class Argument>
    static typed::Fit append(std::string& to, const Argument& argument) {
        return typed::fit_key<Key>(to, argument);
    }
    static void append_beginning(std::string& to, std::string_view text) { to.append(text); }
    static Range keys_with(const std::string& key) { return {key, key + '\0'}; }
};

// The member that the conditions of a query concern.
template <class Members, std::size_t named>
struct NextMember {
    static_assert(named < std::tuple_size_v<Members>,
                  "kvilt: this query already names all members of the key, so no condition can follow: use get().");
    using type = std::tuple_element_t<named, Members>;
};

// The type of a bound in braces: all members after the first `named` ones.
template <class Members, std::size_t named, class = std::make_index_sequence<std::tuple_size_v<Members> - named>>
struct BracedBound;
template <class Members, std::size_t named, std::size_t... n>
struct BracedBound<Members, named, std::index_sequence<n...>> {
    using type = std::tuple<typed::BracedKey<std::tuple_element_t<named + n, Members>>...>;
};
template <class Members, std::size_t named>
struct BracedBound<Members, named, std::index_sequence<0>> {
    using type = typed::BracedKey<std::tuple_element_t<named, Members>>;
};

// The range that a query reads: pairs for a map, rows for a table.
template <class Cursor, class Entry, bool is_map>
struct QueryRange {
    using type = ScanRange<Cursor, void, Entry>;
};
template <class Cursor, class Key, class Value>
struct QueryRange<Cursor, std::pair<Key, Value>, true> {
    using type = ScanRange<Cursor, Key, Value>;
};

} // namespace collections

/// A range of the entries of a map or of the rows of a table, as query() and Table::by() return it.
///
///     for (const Order& order : orders.query("ann").between(20240101, 20240131).reverse()) ...
///     for (const auto& [name, link] : links.query().prefix("k3").limit(10)) ...
///
/// It returns them in key order, as of the moment when begin(), page(), first(), count() or for_each() is called. An
/// `Entry` is a std::pair of key and value for a map, and a row for a table. A query of a table that names the
/// partition key asks one shard.
///
/// The conditions have the names and bounds of the ranges of a store: from(), below(), range(), between() and prefix().
/// They concern the first member of the key that query() did not name; a key that is not composite is its own only
/// member. A bound may also be a tuple of that member and following ones, which compares as in `(a, b) >= (1, 2)`. An
/// integer that is out of the range of its member is less or greater than all keys. Conditions narrow each other, and
/// can be added to a variable one by one: `if (newest) query.reverse();`
///
/// A query holds no cursor, so it can be copied, and may outlive its store: reading then fails with Errc::closed.
template <class Source, class Entry, class Keys, std::size_t named>
class Query {
    using Layout = collections::KeyLayout<Keys, Source::is_map>;
    using Members = typename Layout::Members;
    using Bound = typename collections::BracedBound<Members, named>::type;
    // Templates, because a store that cannot scan a map can still erase a range of it.
    template <class From = Source>
    using Limited = collections::LimitedCursor<decltype(std::declval<const From&>().scan({}, {}))>;
    template <class From = Source>
    using Cursor = detail::LeasedCursor<Limited<From>>;
    template <class From = Source>
    using Entries = typename collections::QueryRange<Cursor<From>, Entry, Source::is_map>::type;

public:
    /// Some entries of a query, and where the next ones are.
    template <class Element>
    struct PageOf {
        std::vector<Element> rows{};
        std::string next{}; ///< A token for after(), or empty if there are no more entries.
    };
    using Page = PageOf<Entry>;

    // For Map and Table: the keys that begin with `first`, of which `placed` bytes decide about the shard. None if
    // `first` is empty.
    Query(Source source, const std::optional<std::string>& first, std::size_t placed)
        : source_(std::move(source)), first_(first.value_or(std::string())), placed_(placed),
          rows_(!first       ? Range{{}, std::string()}
                : named == 0 ? kvilt::prefix(first_)
                             : Layout::keys_with(first_)) {}

    // ---- conditions

    /// Keeps the entries whose next member is `first` or greater.
    template <class First = Bound>
    Query& from(const First& first) & {
        return narrow({keys_with(first).from, std::nullopt});
    }
    /// Keeps the entries whose next member is less than `end`.
    template <class End = Bound>
    Query& below(const End& end) & {
        return narrow({{}, keys_with(end).from});
    }
    /// Keeps the entries whose next member is `first` or greater, and less than `end`.
    template <class First = Bound, class End = Bound>
    Query& range(const First& first, const End& end) & {
        return from(first).below(end);
    }
    /// Keeps the entries whose next member is `first`, `last`, or between them.
    template <class First = Bound, class Last = Bound>
    Query& between(const First& first, const Last& last) & {
        return from(first).narrow({{}, keys_with(last).to});
    }
    /// Keeps the entries whose next member, a string, begins with `text`.
    Query& prefix(std::string_view text) & {
        static_assert(std::same_as<typename collections::NextMember<Members, named>::type, std::string>,
                      "kvilt: prefix() needs a string as the next member of the key: to select the keys with some "
                      "first members, pass those to query().");
        std::string key = first_;
        Layout::append_beginning(key, text);
        return narrow(kvilt::prefix(key));
    }

    // ---- which rows, and in which order

    /// Returns greater keys first.
    Query& reverse() & {
        reverse_ = !reverse_;
        return *this;
    }
    /// Returns at most `rows_max` entries, and none if it is negative.
    template <std::integral Count = std::size_t>
    Query& limit(Count rows_max) & {
        rows_max_ = std::min(rows_max_, static_cast<std::size_t>(std::max(rows_max, Count{0})));
        return *this;
    }
    /// Keeps the entries after a page, which another process may have read. `token` is the page's `next`; an empty
    /// token keeps all entries. The conditions and the order must match the page's query; the limit may differ.
    Query& after(std::string_view token) & {
        token_ = token;
        return *this;
    }

    // The same for a query without a name. By value: a range-for loop of C++20 keeps only what its range returns.
    template <class First = Bound>
    Query from(const First& first) && {
        return std::move(from(first));
    }
    template <class End = Bound>
    Query below(const End& end) && {
        return std::move(below(end));
    }
    template <class First = Bound, class End = Bound>
    Query range(const First& first, const End& end) && {
        return std::move(range(first, end));
    }
    template <class First = Bound, class Last = Bound>
    Query between(const First& first, const Last& last) && {
        return std::move(between(first, last));
    }
    Query prefix(std::string_view text) && { return std::move(prefix(text)); }
    Query reverse() && { return std::move(reverse()); }
    template <std::integral Count = std::size_t>
    Query limit(Count rows_max) && {
        return std::move(limit(rows_max));
    }
    Query after(std::string_view token) && { return std::move(after(token)); }

    // ---- reading

    /// Runs the query, for range-for loops. Each call has a cursor of its own, so loops over one query may be nested.
    /// The iterator and its copies own that cursor. Throws kvilt::Exception where for_each() would return an error.
    auto begin() const {
        using Iterator = typename Entries<>::template BasicIterator<std::shared_ptr<Entries<>>>;
        return Iterator(std::make_shared<Entries<>>(cursor(rows_max_).value(), direction()));
    }
    std::default_sentinel_t end() const noexcept { return {}; }

    /// Calls `visit(key, value)` for each entry of a map, or `visit(row)` for each row of a table, until it returns
    /// Visit::stop. It may also return nothing.
    ///
    /// @retval Errc::invalid_argument The token of after() is from another query.
    template <class Visitor>
    [[nodiscard]] Result<void> for_each(Visitor&& visit) const {
        KVILT_TRY_ASSIGN(rows, cursor(rows_max_));
        return Entries<>(std::move(rows), direction()).for_each(std::forward<Visitor>(visit));
    }

    /// Returns the first entry, or an empty optional if there is none. With reverse() this is the last one.
    [[nodiscard]] Answer<std::optional<Entry>> first() const {
        std::optional<Entry> found;
        KVILT_TRY(for_each([&](auto... parts) {
            found.emplace(std::move(parts)...);
            return Visit::stop;
        }));
        return found;
    }

    /// Returns the number of entries, which it reads to count them.
    [[nodiscard]] Answer<std::uint64_t> count() const {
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
        KVILT_TRY_ASSIGN(rows, cursor(no_limit));
        return read_page<Entry>(
            rows, [&] { return decode(rows.key(), rows.value()); }, [&](Bytes key) { return source_.stored_key(key); });
    }

    /// On a ring: like page(), but with all concurrent values of each key and their context, as Map::fetch() returns
    /// them. An element is a `std::pair<Key, Fetched<Value>>` for a map, and a `Fetched<Row>` for a table; the counts
    /// of replicas in it are 0. All other ways to read a query fail with Errc::siblings at a key with several values.
    [[nodiscard]] auto fetch() const {
        static_cast<void>(collections::HasSiblings<typename Source::Store>());
        if constexpr (Source::Store::template has<Capability::replicated>) {
            using Element = typename decltype(fetch_entry(source_.stored_cursor({}, {})))::value_type;
            return [&]() -> OwningResult<PageOf<Element>> {
                KVILT_TRY_ASSIGN(selection, selected());
                if (selection.empty()) return PageOf<Element>();
                const detail::RunningCallback running(detail::identity_of(*source_.backend)); // a migration function
                auto rows = source_.stored_cursor(placed_key(), std::move(selection));
                rows.keep_siblings();
                return read_page<Element>(
                    rows, [&] { return fetch_entry(rows); }, [](Bytes key) { return std::string(key); });
            }();
        }
    }

private:
    template <class>
    friend class collections::QueryEraser;
    static constexpr std::size_t no_limit = ~std::size_t{0};

    detail::Direction direction() const noexcept {
        return reverse_ ? detail::Direction::backward : detail::Direction::forward;
    }

    static Result<Entry> decode([[maybe_unused]] Bytes key, Bytes value) {
        if constexpr (Source::is_map) {
            KVILT_TRY_ASSIGN(first, decode_key<typename Entry::first_type>(key));
            KVILT_TRY_ASSIGN(second, decode_value<typename Entry::second_type>(value));
            return Entry(std::move(first), std::move(second));
        } else {
            return decode_value<Entry>(value);
        }
    }

    template <class RingCursor>
    auto fetch_entry(const RingCursor& rows) const {
        const collections::Collection& collection = *source_.collection;
        const auto read = [&](auto use) { return rows.read_siblings(use); };
        if constexpr (Source::is_map) {
            using Key = typename Entry::first_type;
            using Value = typename Entry::second_type;
            return [&]() -> Result<std::pair<Key, Fetched<Value>>> {
                KVILT_TRY_ASSIGN(key, decode_key<Key>(rows.key().substr(collection.rows().size())));
                KVILT_TRY_ASSIGN(fetched, collections::fetch_row<Value>(collection, read));
                return std::pair(std::move(key), std::move(fetched));
            }();
        } else {
            return collections::fetch_row<Entry>(collection, read);
        }
    }

    // current() returns the element that `rows` is on, and stored_key(key) the key in the store for one of `rows`.
    template <class Element, class Rows, class Current, class StoredKey>
    Result<PageOf<Element>> read_page(Rows& rows, Current current, StoredKey stored_key) const {
        if (rows_max_ == 0) return failure(Errc::invalid_argument, "read page", "limit(0) allows no row: allow one");
        PageOf<Element> page;
        for (std::string last; detail::step(rows, direction());) {
            if (page.rows.size() == rows_max_) { // this entry shows that there are more
                page.next = collections::make_page_token(stored_key(last), identity());
                return page;
            }
            last = rows.key();
            KVILT_TRY_ASSIGN(element, current());
            page.rows.push_back(std::move(element));
        }
        KVILT_TRY(rows.status());
        return page;
    }

    Query& narrow(Range to) {
        rows_.from = std::max(rows_.from, std::move(to.from));
        if (to.to) rows_.to = std::min(*rows_.to, std::move(*to.to));
        return *this;
    }

    // A tuple stands for several members, unless the next member itself is made of several.
    template <class Argument>
    typed::Fit append_bound(std::string& key, const Argument& bound) const {
        using Next = typename collections::NextMember<Members, named>::type;
        constexpr std::size_t left = std::tuple_size_v<Members> - named;
        constexpr bool is_simple = !typed::CompositeKey<Next> && !typed::is_optional<Next> && !typed::UserKey<Next>;
        if constexpr (named == 0 && typed::CompositeKey<Keys> && std::same_as<Argument, Keys>) {
            return typed::fit_part<Keys>(key, bound);
        } else if constexpr (typed::is_tuple<Argument> && (is_simple || (left > 1 && std::same_as<Argument, Bound>))) {
            static_assert(std::tuple_size_v<Argument> <= left, "kvilt: the key has fewer members than this bound.");
            typed::Fit fit = typed::Fit::exact;
            [&]<std::size_t... n>(std::index_sequence<n...>) {
                static_cast<void>((
                    ((fit = Layout::template append<named + n>(key, std::get<n>(bound))) == typed::Fit::exact) && ...));
            }(std::make_index_sequence<std::tuple_size_v<Argument>>());
            return fit;
        } else {
            return Layout::template append<named>(key, bound);
        }
    }

    // Returns all keys that equal `bound` in its members; an empty range at their place if no key can.
    template <class Argument>
    Range keys_with(const Argument& bound) const {
        std::string key = first_;
        const typed::Fit fit = append_bound(key, bound);
        if (fit == typed::Fit::exact) return Layout::keys_with(key);
        if (fit == typed::Fit::above_all) key = kvilt::prefix(key).to.value_or(*rows_.to);
        return {key, key};
    }

    // A hash of the rows that the query selects and of their order.
    std::uint64_t identity() const { return collections::hash_query(rows_.from, *rows_.to, reverse_); }

    // The keys of all rows that the query selects, whatever its limit.
    Result<Range> selected() const {
        KVILT_TRY(source_.check());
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

    template <class From = Source>
    Result<Cursor<From>> cursor(std::size_t rows_max) const {
        KVILT_TRY_ASSIGN(rows, selected());
        return cursor(std::move(rows), rows_max);
    }
    template <class From = Source>
    Cursor<From> cursor(Range rows, std::size_t rows_max) const {
        return Cursor<From>(source_.backend.lifetime(), [&] {
            if (rows.empty()) return Limited<From>(std::nullopt, 0);
            return Limited<From>(source_.scan(placed_key(), std::move(rows)), rows_max);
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

// A query of the keys that begin with `prefix` and these first members.
template <class Entry, class Keys, class Source, class... Named>
auto make_query(Source source, Bytes prefix, const Named&... named) {
    using Layout = KeyLayout<Keys, Source::is_map>;
    constexpr bool fits = sizeof...(Named) <= std::tuple_size_v<typename Layout::Members>;
    static_assert(fits, "kvilt: the key has fewer members than this query names.");
    std::optional<std::string> key(prefix);
    std::size_t placed = 0;
    const auto appended = [&](typed::Fit fit) {
        if (placed == 0) placed = key->size();
        return fit == typed::Fit::exact;
    };
    const bool possible = [&]<std::size_t... n>(std::index_sequence<n...>) {
        if constexpr (fits)
            return (appended(Layout::template append<n>(*key, named)) && ...);
        else
            return false;
    }(std::index_sequence_for<Named...>());
    if (!possible) key.reset();
    return Query<Source, Entry, Keys, fits ? sizeof...(Named) : 0>(std::move(source), key, placed);
}

} // namespace collections

} // namespace kvilt
