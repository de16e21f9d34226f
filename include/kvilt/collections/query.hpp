// Query, a range query over a map or table.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/collections/page.hpp>
#include <kvilt/detail/codec/key_order.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/page_token.hpp>
#include <kvilt/detail/collections/query_scope.hpp>
#include <kvilt/detail/collections/siblings.hpp>
#include <kvilt/detail/core/misuse.hpp>
#include <kvilt/front/scan_range.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <tuple>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// @cond

namespace detail::collections {

template <class S>
class QueryEraser;

// A detail::Cursor that stops permanently after `pairs_max` steps in either direction. If it is constructed without an
// underlying cursor, it yields no entries.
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

// Encodes the key fields of a query. `Keys` is a std::tuple of the fields, or a map's key type. Each field's encoding
// is self-delimiting, so a key starts with the encoding of some leading fields if and only if it has those values.
template <class Keys, bool is_map>
struct KeyLayout {
    using Members = typename codec::MembersOf<Keys>::type;

    template <std::size_t position, class Argument>
    static codec::Fit append(std::string& to, const Argument& argument) {
        return codec::fit_part<std::tuple_element_t<position, Members>>(to, argument);
    }
    template <class Field>
    static void append_prefix(std::string& to, std::string_view text) {
        codec::append_part_prefix<Field>(to, text);
    }
    static Range keys_with(const std::string& members) { return prefix(members); }
};

// A non-composite map key counts as a single field. A string key is stored without a terminator, so it can be a prefix
// of other keys.
template <class Key>
    requires(!codec::CompositeKey<Key>)
struct KeyLayout<Key, true> {
    using Members = std::tuple<Key>;

    template <std::size_t, class Argument>
    static codec::Fit append(std::string& to, const Argument& argument) {
        return codec::fit_key<Key>(to, argument);
    }
    template <class>
    static void append_prefix(std::string& to, std::string_view text) {
        if constexpr (codec::Nullable<Key>::value)
            codec::append_part_prefix<Key>(to, text);
        else
            codec::append_key_prefix<Key>(to, text);
    }
    static Range keys_with(const std::string& key) { return {key, key + '\0'}; }
};

// The parameter of Query::prefix(). A std::string_view would take {"ann", "do"} for a pair of iterators.
struct PrefixText {
    template <class... Fields>
    PrefixText(const Fields&... fields) { // NOLINT: intentionally implicit
        constexpr bool is_text = sizeof...(Fields) == 1 && (BytesLike<Fields> && ...);
        static_assert(is_text, "kvilt: prefix() takes one string. Pass the fields before it to query(), as in "
                               "query(7).prefix(\"an\").");
        if constexpr (is_text) bytes = Bytes(fields...);
    }

    Bytes bytes{};
};

enum class Comparison : std::uint8_t { less_than, at_most, at_least, greater_than };

// Returns the keys whose values satisfy `comparison` with a bound, given the keys whose values equal it.
inline Range keys_that_compare(Comparison comparison, Range equal, bool descends) {
    const bool inclusive = comparison == Comparison::at_most || comparison == Comparison::at_least;
    if ((comparison >= Comparison::at_least) != descends) return {std::move(inclusive ? equal.from : *equal.to)};
    return {{}, std::move(inclusive ? *equal.to : equal.from)};
}

inline void intersect(Range& range, Range&& other) noexcept {
    if (other.from > range.from) range.from.swap(other.from);
    if (other.to && range.before_end(*other.to)) range.to.swap(other.to);
}

// The sources of index queries that must not have a condition, and that must have one. See IndexChoice.
template <class Source>
struct WithoutConditions : Source {
    using RefusesConditions = void;
};
template <class Source>
struct WithCondition : Source {
    using NeedsCondition = void;
};

// The field that a query's conditions apply to.
template <class Members, std::size_t named>
struct NextMember {
    static_assert(
        named < std::tuple_size_v<Members>,
        "kvilt: this query already specifies every key field, so no condition can follow. Use get() instead.");
    using type = std::tuple_element_t<named, Members>;
};

// The type of a query bound that is written as a braced list. It holds the key fields that remain after skipping the
// first `named` fields.
template <class Members, std::size_t named, class = std::make_index_sequence<std::tuple_size_v<Members> - named>>
struct BracedBound;
template <class Members, std::size_t named, std::size_t... n>
struct BracedBound<Members, named, std::index_sequence<n...>> {
    using type = std::tuple<codec::BracedKey<std::tuple_element_t<named + n, Members>>...>;
};
template <class Members, std::size_t named>
struct BracedBound<Members, named, std::index_sequence<0>> {
    using type = codec::BracedKey<std::tuple_element_t<named, Members>>;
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

} // namespace detail::collections

/// @endcond

/// A range query over a map or table. Obtain one from Map::query(), Table::query() or Table::by().
///
///     for (const Order& order : orders.query("ann").between(20240101, 20240131).reverse()) ...
///     for (const auto& [name, link] : links.query().prefix("k3").limit(10)) ...
///
/// A query is only a description. It runs each time you call begin(), for_each(), first(), count() or page(), and
/// returns the entries that exist at that time, in key order. A table query that specifies the partition key reads from
/// a single shard.
///
/// **Queries are values.** Conditions, reverse(), limit() and after() return a new query and leave the original as it
/// is. To build one step by step, assign the result: `if (newest) query = query.reverse();`. As in SQL, the limit
/// applies after all conditions.
///
/// **Conditions** apply to the *next field*: the first key field that was not passed to `query()`. A non-composite key
/// counts as a single field. They have the same meaning as in SQL, and are combined with AND:
///
/// - An empty optional satisfies no condition, whether it is in the row or is the bound. It sorts before all values.
///   To select such rows, pass `std::nullopt` to `query()` or `by()`.
/// - A Descending field is compared by its value.
/// - An integer outside the range of its field is less or greater than all values. NaN is greater than all numbers.
/// - A bound for a `float` field is rounded to `float`, so 0.1 equals 0.1f.
/// - A bound can be a tuple of the next field and the ones after it, as in `(a, b) >= (1, 2)`. This compiles only if
///   the matches are adjacent: the fields must sort in one direction, and only the first can be optional.
///
/// **Multi-valued indexes.** A row that matches through several elements appears once, at its first match in the
/// query's order. This also holds for count(), for limit() and across pages, as long as the row does not change between
/// them. To read each row only once, the query remembers up to 32 MiB of row keys, as far as the store's memory budget
/// allows.
///
/// **Lifetime.** A query holds no cursor, so it can be copied freely. It may outlive its store, in which case running
/// it fails with Errc::closed.
///
/// @tparam Entry The element type: a `std::pair` of key and value for a map, or the row type for a table.
template <class Source, class Entry, class Keys, std::size_t named>
class Query {
    using Layout = detail::collections::KeyLayout<Keys, Source::is_map>;
    using Members = typename Layout::Members;
    using Comparison = detail::collections::Comparison;
    using Bound = typename detail::collections::BracedBound<Members, named>::type;
    // These aliases are templates so that they are instantiated only when a query is run. A store that cannot scan a
    // map can then still use a Query to erase a range of it.
    template <class From = Source>
    using Limited = detail::collections::LimitedCursor<decltype(std::declval<const From&>().scan(
        std::declval<const detail::collections::QueryScope&>(), {}))>;
    template <class From = Source>
    using Cursor = detail::LeasedCursor<Limited<From>>;
    template <class From = Source>
    using Entries = typename detail::collections::QueryRange<Cursor<From>, Entry, Source::is_map>::type;

public:
    /// @cond
    using ReadsLazily = void;

    // Used by Map and Table. Selects the keys that start with the prefix `first`, or no keys if `first` is
    // std::nullopt. The leading `placed` bytes of the prefix determine the shard.
    Query(Source source, const std::optional<std::string>& first, std::size_t placed)
        : source_(std::move(source)), first_(first.value_or(std::string())), placed_(placed),
          rows_(!first       ? Range{{}, std::string()}
                : named == 0 ? kvilt::prefix(first_)
                             : Layout::keys_with(first_)) {}
    /// @endcond

    // ---- conditions

    /// Returns a query for the entries whose next field is less than `bound`.
    template <class Value = Bound>
    [[nodiscard]] Query less_than(const Value& bound) const& {
        return Query(*this).less_than(bound);
    }
    /// Returns a query for the entries whose next field is less than or equal to `bound`.
    template <class Value = Bound>
    [[nodiscard]] Query at_most(const Value& bound) const& {
        return Query(*this).at_most(bound);
    }
    /// Returns a query for the entries whose next field is greater than or equal to `bound`.
    template <class Value = Bound>
    [[nodiscard]] Query at_least(const Value& bound) const& {
        return Query(*this).at_least(bound);
    }
    /// Returns a query for the entries whose next field is greater than `bound`.
    template <class Value = Bound>
    [[nodiscard]] Query greater_than(const Value& bound) const& {
        return Query(*this).greater_than(bound);
    }
    /// Returns `at_least(low).at_most(high)`.
    ///
    /// On a Descending field, the query fails with Errc::invalid_argument if `low` is greater than `high`, because the
    /// bounds were then most likely given in the order of the keys.
    template <class Low = Bound, class High = Bound>
    [[nodiscard]] Query between(const Low& low, const High& high) const& {
        return Query(*this).between(low, high);
    }
    /// Returns a query for the entries whose next field starts with `text`.
    ///
    /// The field must be a string, a type whose KeyCodec has `append_prefix()`, such as CaseInsensitive, a Descending
    /// string or a path, or an optional of one of these.
    [[nodiscard]] Query prefix(detail::collections::PrefixText text) const& { return Query(*this).prefix(text); }

    // ---- order and pagination

    /// Returns a query with the opposite order.
    ///
    /// Call it before limit(). Otherwise the query fails with Errc::invalid_argument, because `limit(3).reverse()`
    /// could mean either the first or the last three entries.
    [[nodiscard]] Query reverse() const& { return Query(*this).reverse(); }
    /// Returns a query for at most `rows_max` entries. A negative limit is treated as 0. If you set several limits, the
    /// smallest one applies.
    template <std::integral Count = std::size_t>
    [[nodiscard]] Query limit(Count rows_max) const& {
        return Query(*this).limit(rows_max);
    }
    /// Returns a query that continues after an earlier page, which may have been read by another process.
    ///
    /// `token` is that page's `next` field, and replaces any earlier token. The conditions and order must match the
    /// query that produced it, but the limit may differ.
    [[nodiscard]] Query after(const PageToken& token) const& { return Query(*this).after(token); }

    /// @cond
    // A temporary is refined in place. It is returned by value, so that a range-based for loop keeps it alive.
    template <class Value = Bound>
    [[nodiscard]] Query less_than(const Value& bound) && {
        compare(Comparison::less_than, bound);
        return std::move(*this);
    }
    template <class Value = Bound>
    [[nodiscard]] Query at_most(const Value& bound) && {
        compare(Comparison::at_most, bound);
        return std::move(*this);
    }
    template <class Value = Bound>
    [[nodiscard]] Query at_least(const Value& bound) && {
        compare(Comparison::at_least, bound);
        return std::move(*this);
    }
    template <class Value = Bound>
    [[nodiscard]] Query greater_than(const Value& bound) && {
        compare(Comparison::greater_than, bound);
        return std::move(*this);
    }
    template <class Low = Bound, class High = Bound>
    [[nodiscard]] Query between(const Low& low, const High& high) && {
        compare(Comparison::at_least, low);
        compare(Comparison::at_most, high);
        if constexpr (order_of<Low>().descends) {
            const std::optional<Range> lowest = keys_with(low);
            const std::optional<Range> highest = keys_with(high);
            if (lowest && highest && lowest->from < highest->from && *lowest->to <= highest->from)
                mistake_ = "between() takes the smaller value first, even for a Descending field";
        }
        return std::move(*this);
    }
    [[nodiscard]] Query prefix(detail::collections::PrefixText text) && {
        using Next = typename detail::collections::NextMember<Members, named>::type;
        static_assert(detail::codec::PartHasPrefixes<Next>,
                      "kvilt: prefix() requires the next key field to be a string. To select keys by their leading "
                      "fields, pass those fields to query().");
        std::string key = first_;
        if constexpr (detail::codec::PartHasPrefixes<Next>) Layout::template append_prefix<Next>(key, text.bytes);
        narrow(kvilt::prefix(key));
        return std::move(*this);
    }
    [[nodiscard]] Query reverse() && {
        if (rows_max_ != no_limit)
            mistake_ = "it is unclear which end limit() keeps if reverse() follows it: call reverse() first";
        reverse_ = !reverse_;
        return std::move(*this);
    }
    template <std::integral Count = std::size_t>
    [[nodiscard]] Query limit(Count rows_max) && {
        rows_max_ = std::min(rows_max_, static_cast<std::size_t>(std::max(rows_max, Count{0})));
        return std::move(*this);
    }
    [[nodiscard]] Query after(const PageToken& token) && {
        token_ = token;
        starts_over_ = token.empty() && !token.is_end_;
        return std::move(*this);
    }

    template <detail::BytesLike Text>
    auto after(const Text&) const& {
        static_assert(sizeof(Text) == 0, "kvilt: after() continues a page, so pass page.next or "
                                         "kvilt::PageToken(text). To compare a field, call greater_than().");
        return *this;
    }
    // These are the names of the ranges of raw keys, which follow the order of the bytes.
    KVILT_MISUSE(from, "a query compares values as SQL does. Call at_least() or greater_than().")
    KVILT_MISUSE(below, "a query compares values as SQL does. Call less_than() or at_most().")
    KVILT_MISUSE(range, "a query compares values as SQL does. Call at_least(low).less_than(high), or between().")
    /// @endcond

    // ---- reading

    /// Runs the query and returns an input iterator over the results.
    ///
    /// Each call opens a new cursor, which the iterator and its copies own, so loops over the same query can be nested.
    ///
    /// @throws Exception In the cases where for_each() returns an error. Advancing or dereferencing the iterator can
    ///     throw too.
    auto begin() const {
        using Iterator = typename Entries<>::template BasicIterator<std::shared_ptr<Entries<>>>;
        return Iterator(std::make_shared<Entries<>>(cursor(rows_max_).value(), direction()));
    }
    /// Returns the iterator that marks the end of the results.
    auto end() const noexcept { return decltype(begin())(); }

    /// @cond
    template <class T>
    operator std::vector<T>() const = delete; // kvilt: call page().value().rows, or use begin() and end()
    /// @endcond

    /// Runs the query and calls `visit(key, value)` for each map entry, or `visit(row)` for each table row.
    ///
    /// The visitor can return Visit::stop to end the query early, or return `void` to visit every entry.
    ///
    /// @retval Errc::invalid_argument The token passed to after() came from a different query.
    /// @retval Errc::incompatible The index has been dropped, or is newer than the snapshot being read.
    /// @retval Errc::siblings On a ring with vector clocks, a key has several concurrent values. Use fetch().
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    template <class Visitor>
    [[nodiscard]] Result<void> for_each(Visitor&& visit) const {
        KVILT_TRY_ASSIGN(rows, cursor(rows_max_));
        return Entries<>(std::move(rows), direction()).for_each(std::forward<Visitor>(visit));
    }

    /// Returns the first result, or an empty optional if there is none. Combine it with reverse() to get the last.
    ///
    /// @retval Errc::invalid_argument The token passed to after() came from a different query.
    /// @retval Errc::siblings On a ring with vector clocks, the key has several concurrent values. Use fetch().
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    [[nodiscard]] Result<std::optional<Entry>> first() const {
        if constexpr (Source::is_unique_key) {
            KVILT_TRY_ASSIGN(selection, selected());
            if (selection.empty() || rows_max_ == 0) return std::optional<Entry>();
            return source_.template look_up<Entry>(scope(1), selection);
        } else {
            std::optional<Entry> found;
            KVILT_TRY(for_each([&](auto... parts) {
                found.emplace(std::move(parts)...);
                return Visit::stop;
            }));
            return found;
        }
    }

    /// Counts the results, in time proportional to their number. A key with siblings counts once.
    ///
    /// A query on an index reads only the index, unless it continues a page of a multi-valued one. Outside
    /// transactions, a local store counts an SSTable block in one step unless it has TTLs or changed entries.
    ///
    /// @retval Errc::invalid_argument The token passed to after() came from a different query.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    [[nodiscard]] Result<std::uint64_t> count() const {
        std::uint64_t count = 0;
        KVILT_TRY_ASSIGN(selection, selected());
        if (selection.empty()) return count;
        if constexpr (detail::collections::Has<typename Source::Store, Capability::siblings>) {
            auto rows = source_.stored_cursor(placed_key(), std::move(selection));
            rows.keep_siblings();
            while (count < rows_max_ && rows.next()) ++count;
            KVILT_TRY(rows.status());
        } else if constexpr (!Source::is_index) {
            auto rows = source_.scan(scope(rows_max_), std::move(selection));
            count = rows.count(direction(), rows_max_);
            KVILT_TRY(rows.status());
        } else {
            KVILT_TRY_ASSIGN(counted, source_.count_entries(scope(rows_max_), std::move(selection), direction()));
            if (counted) return *counted;
            KVILT_TRY_ASSIGN(rows, cursor(rows_max_));
            while (detail::step(rows, direction())) ++count;
            KVILT_TRY(rows.status());
        }
        return count;
    }

    /// Returns up to limit() results, and a token that lets a later query continue where this page ends.
    ///
    /// @retval Errc::invalid_argument The limit is 0, or the token passed to after() came from a different query.
    /// @retval Errc::siblings On a ring with vector clocks, a key has several concurrent values. Use fetch().
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    [[nodiscard]] Result<Page<Entry>> page() const {
        KVILT_TRY_ASSIGN(rows, cursor(rows_max_ == no_limit ? no_limit : rows_max_ + 1));
        return read_page<Entry>(
            rows, [&] { return decode(rows.key(), rows.value()); }, [&](Bytes key) { return source_.stored_key(key); });
    }

    /// Returns a page like page(), but with the concurrent values (siblings) and causal context of each key.
    ///
    /// Available only on a ring. This is the only way to run a query over keys that have siblings. Each element is a
    /// `std::pair<Key, Fetched<Value>>` for a map or a `Fetched<Row>` for a table, with the replica counts set to 0.
    ///
    /// @retval Errc::invalid_argument The limit is 0, or the token passed to after() came from a different query.
    /// @retval Errc::closed The store is closed.
    /// @retval other The common read errors (see Map): Errc::incompatible, Errc::not_found, Errc::io, Errc::corruption,
    ///     Errc::unavailable, Errc::history_unavailable.
    [[nodiscard]] auto fetch() const {
        static_cast<void>(detail::collections::HasSiblings<typename Source::Store>());
        if constexpr (detail::collections::Has<typename Source::Store, Capability::replicated>) {
            using Element = typename decltype(fetch_entry(source_.stored_cursor({}, {})))::value_type;
            return [&]() -> Result<Page<Element>> {
                KVILT_TRY_ASSIGN(selection, selected());
                if (selection.empty()) return last_page<Element>();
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
    friend class detail::collections::QueryEraser;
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
        const detail::collections::Collection& collection = *source_.collection;
        const auto read = [&](auto use) { return rows.read_siblings(use); };
        if constexpr (Source::is_map) {
            using Key = typename Entry::first_type;
            using Value = typename Entry::second_type;
            return [&]() -> Result<std::pair<Key, Fetched<Value>>> {
                KVILT_TRY_ASSIGN(key, decode_key<Key>(rows.key().substr(collection.rows().size())));
                KVILT_TRY_ASSIGN(fetched, detail::collections::fetch_row<Value>(collection, read));
                return std::pair(std::move(key), std::move(fetched));
            }();
        } else {
            return detail::collections::fetch_row<Entry>(collection, read);
        }
    }

    template <class Element>
    static Page<Element> last_page() {
        Page<Element> page;
        page.next.is_end_ = true;
        return page;
    }

    // current() decodes the element under the cursor. stored_key(key) maps a cursor key to its key in the store.
    template <class Element, class Rows, class Current, class StoredKey>
    Result<Page<Element>> read_page(Rows& rows, Current current, StoredKey stored_key) const {
        if (rows_max_ == 0) return failure(Errc::invalid_argument, "read page", "a page needs a limit of at least 1");
        Page<Element> page = last_page<Element>();
        for (std::string last; detail::step(rows, direction());) {
            if (page.rows.size() == rows_max_) { // this extra entry proves that there is another page
                page.next = PageToken(detail::collections::make_page_token(stored_key(last), identity()));
                return page;
            }
            last = rows.key();
            KVILT_TRY_ASSIGN(element, current());
            page.rows.push_back(std::move(element));
        }
        KVILT_TRY(rows.status());
        return page;
    }

    void narrow(Range&& to) {
        static_assert(
            !requires { typename Source::RefusesConditions; },
            "kvilt: several indexes start with these fields, so this condition is ambiguous. Name its field "
            "too, as in by<&Order::status, &Order::day>(status), or pass the index, as in "
            "by(kvilt::Index<&Order::status>(), status).");
        has_condition_ = true;
        detail::collections::intersect(rows_, std::move(to));
    }

    // The number of key fields that a bound of this type is taken apart into, or 0 if it is the value of the next
    // field. A tuple normally supplies several consecutive fields, unless the next field is itself composite.
    template <class Argument>
    static constexpr std::size_t fields_in() {
        using Next = typename detail::collections::NextMember<Members, named>::type;
        constexpr std::size_t left = std::tuple_size_v<Members> - named;
        if constexpr (named == 0 && detail::codec::CompositeKey<Keys> && std::same_as<Argument, Keys>) {
            return left;
        } else if constexpr (detail::codec::is_tuple<Argument> &&
                             (!detail::codec::takes_tuple<Next> || (left > 1 && std::same_as<Argument, Bound>))) {
            static_assert(std::tuple_size_v<Argument> <= left,
                          "kvilt: this bound has more fields than the key has left.");
            return std::tuple_size_v<Argument>;
        } else {
            return 0;
        }
    }

    // The order of the fields that a bound of this type is compared with, among the keys whose next field has a value.
    template <class Argument>
    static constexpr detail::codec::KeyOrder order_of() {
        using Next = typename detail::collections::NextMember<Members, named>::type;
        constexpr std::size_t further = std::max(fields_in<Argument>(), std::size_t{1}) - 1;
        return detail::codec::order_of<typename detail::codec::Nullable<Next>::Value>() |
               detail::codec::order_of_members<Members, named + 1>(std::make_index_sequence<further>());
    }

    template <class Argument>
    void compare(Comparison comparison, const Argument& bound) {
        using Next = typename detail::collections::NextMember<Members, named>::type;
        constexpr detail::codec::KeyOrder order = order_of<Argument>();
        static_assert(
            !order.has_optional,
            "kvilt: a bound of several fields cannot skip the rows in which a later or nested field is empty. "
            "Pass the leading fields to query() or by(), and compare the optional field alone.");
        static_assert(!(order.ascends && order.descends),
                      "kvilt: the fields of this bound sort in different directions, so its matches are not adjacent. "
                      "Compare one field, or continue a page with after().");
        std::optional<Range> equal = keys_with(bound);
        if (!equal) return narrow({{}, std::string()});
        if constexpr (detail::codec::Nullable<Next>::value) narrow({first_ + '\1'});
        narrow(detail::collections::keys_that_compare(comparison, std::move(*equal), order.descends));
    }

    template <class Argument>
    detail::codec::Fit append_bound(std::string& key, const Argument& bound) const {
        if constexpr (fields_in<Argument>() == 0) {
            return Layout::template append<named>(key, bound);
        } else if constexpr (std::same_as<Argument, Keys>) {
            return detail::codec::fit_part<Keys>(key, bound);
        } else {
            detail::codec::Fit fit = detail::codec::Fit::exact;
            [&]<std::size_t... n>(std::index_sequence<n...>) {
                static_cast<void>((((fit = Layout::template append<named + n>(key, std::get<n>(bound))) ==
                                    detail::codec::Fit::exact) &&
                                   ...));
            }(std::make_index_sequence<std::tuple_size_v<Argument>>());
            return fit;
        }
    }

    // Returns the range of keys whose fields equal `bound`, or nothing if the bound is an empty optional. If no key can
    // have the value, the range is empty but still positioned where such keys would sort.
    template <class Argument>
    std::optional<Range> keys_with(const Argument& bound) const {
        if (first_.empty()) return std::nullopt; // the query selects nothing
        std::string key = first_;
        const detail::codec::Fit fit = append_bound(key, bound);
        if constexpr (detail::codec::Nullable<std::tuple_element_t<named, Members>>::value)
            if (Bytes(key).substr(first_.size()).starts_with('\0')) return std::nullopt;
        if (fit == detail::codec::Fit::exact) return Layout::keys_with(key);
        if (fit == detail::codec::Fit::above_all) key = *kvilt::prefix(key).to;
        return Range{key, key};
    }

    // A hash of the query's range and direction, which ties a page token to its query.
    std::uint64_t identity() const { return detail::collections::hash_query(rows_.from, *rows_.to, reverse_); }

    // The key range that the query selects, ignoring its limit.
    Result<Range> selected() const {
        KVILT_TRY(source_.check());
        if constexpr (requires { typename Source::NeedsCondition; })
            if (!has_condition_)
                return failure(Errc::invalid_argument, "query",
                               "the index lacks the rows whose vector or set is empty: add a condition on that field, "
                               "or query an index without it");
        if (mistake_ != nullptr) return failure(Errc::invalid_argument, "query", mistake_);
        if (token_.is_end_) return Range{{}, std::string()};
        Range rows = rows_;
        if (!token_.empty()) {
            const auto last = detail::collections::read_page_token(token_.text(), identity());
            if (!last)
                return failure(Errc::invalid_argument, "query",
                               "the page token is malformed or came from a different query: use the same key, "
                               "conditions and order as for that page");
            detail::collections::intersect(rows, reverse_ ? Range{{}, *last} : Range{*last + '\0'});
        }
        return rows;
    }

    detail::collections::QueryScope scope(std::size_t rows_max) const { return {first_, placed_, rows_, rows_max}; }
    std::string placed_key() const { return scope(rows_max_).placed_key(); }

    template <class From = Source>
    Result<Cursor<From>> cursor(std::size_t rows_max) const {
        KVILT_TRY_ASSIGN(rows, selected());
        return cursor(std::move(rows), rows_max);
    }
    template <class From = Source>
    Cursor<From> cursor(Range rows, std::size_t rows_max) const {
        return Cursor<From>(source_.backend.lifetime(), [&] {
            if (rows.empty()) return Limited<From>(std::nullopt, 0);
            return Limited<From>(source_.scan(scope(rows_max), std::move(rows)), rows_max);
        });
    }

    Source source_;
    std::string first_;
    std::size_t placed_;
    Range rows_; // always has an upper bound
    std::size_t rows_max_ = no_limit;
    bool reverse_ = false;
    bool has_condition_ = false;
    bool starts_over_ = false;      // after() got an empty text, which may have come from the last page
    const char* mistake_ = nullptr; // reported when the query runs
    PageToken token_{};
};

/// @cond

namespace detail::collections {

// Builds a query over the keys that start with `prefix` followed by the fields in `named`.
template <class Entry, class Keys, class Source, class... Named>
auto make_query(Source source, Bytes prefix, const Named&... named) {
    using Layout = KeyLayout<Keys, Source::is_map>;
    constexpr bool fits = sizeof...(Named) <= std::tuple_size_v<typename Layout::Members>;
    static_assert(fits, "kvilt: this query specifies more fields than the key has.");
    std::optional<std::string> key(prefix);
    std::size_t placed = 0;
    const auto appended = [&](codec::Fit fit) {
        if (placed == 0) placed = key->size();
        return fit == codec::Fit::exact;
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

} // namespace detail::collections

/// @endcond

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
