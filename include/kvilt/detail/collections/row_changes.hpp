// Decodes the changes that one change feed commit made to one collection.
// docs/guides/change_feed.md
#pragma once

#include <kvilt/collections/collection_events.hpp>
#include <kvilt/collections/erased_rows.hpp>
#include <kvilt/core/codec.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/collections/collection.hpp>
#include <kvilt/detail/core/callbacks/return_types.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Locates a collection's rows and describes how to decode them.
struct RowsOfCollection {
    Bytes prefix{};               // shared by all row keys
    std::size_t placed_bytes = 0; // length of the key suffix added by append_placed_bytes()
    const Collection* collection = nullptr;
};

// The meaning of a catalogue write for the subscribers of one collection.
struct CatalogueEvent {
    enum class Type : std::uint8_t { none, dropped, renamed };

    Type type = Type::none;
    std::string name{};
    std::string new_name{};
};

// Interprets `written`, a new catalogue entry in `commit`. Fails with Errc::history_unavailable if the subscriber has
// to copy the collection again, and with Errc::not_found if it has to reopen the collection.
KVILT_DECL Result<CatalogueEvent> event_of(const Collection& collection, Bytes written, const Batch& commit,
                                           bool is_initial_copy);

// Fails with Errc::not_found if CommitLink::entries shows that the collection lost its name before the feed began.
KVILT_DECL Result<void> check_named_at_start(const Collection& collection, const std::vector<std::string>& entries);

KVILT_DECL bool is_dropped(const Collection& collection);

// The error for a visitor that has no overload for `event`.
[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> unhandled_event(const CatalogueEvent& event);

// Whether T is a Result of any type.
template <class T>
concept IsResult = std::is_same_v<typename std::remove_cvref_t<T>::error_type, Error>;

template <class Visitor, class... Arguments>
Result<void> call_visitor(Visitor& visit, Arguments&&... arguments) {
    using Returned = std::invoke_result_t<Visitor&, Arguments...>;
    if constexpr (IsResult<Returned>) {
        KVILT_TRY(visit(std::forward<Arguments>(arguments)...));
    } else {
        detail::refuse_lost_result<Returned>();
        visit(std::forward<Arguments>(arguments)...);
    }
    return {};
}

template <class Commit, class Visitor>
Result<void> visit_entry(const Commit& commit, const Collection& collection, Bytes written, Visitor& visit) {
    KVILT_TRY_ASSIGN(event, event_of(collection, written, commit.records(), commit.is_initial_copy()));
    if (event.type == CatalogueEvent::Type::none) return {};
    if constexpr (std::is_invocable_v<Visitor&, DroppedCollection>)
        if (event.type == CatalogueEvent::Type::dropped)
            return collections::call_visitor(visit, DroppedCollection{event.name});
    if constexpr (std::is_invocable_v<Visitor&, RenamedCollection>)
        if (event.type == CatalogueEvent::Type::renamed)
            return collections::call_visitor(visit, RenamedCollection{event.name, event.new_name});
    return unhandled_event(event);
}

template <class Key, class Value, class Commit, class Visitor>
Result<void> visit_row(const LogRecord& record, const RowsOfCollection& rows, Visitor& visit) {
    using Expiry = decltype(Commit::change_of(record).expires_at);
    constexpr bool takes_expiry = std::is_invocable_v<Visitor&, const Key&, std::optional<Value>, Expiry>;
    constexpr bool takes_row = takes_expiry || std::is_invocable_v<Visitor&, const Key&, std::optional<Value>>;
    static_assert(
        takes_row,
        "kvilt: the visitor of visit_changes() must accept a key and a std::optional of the value, and may "
        "accept the expiry time as a third argument, a std::optional<std::chrono::system_clock::time_point>. The key "
        "of a table is a std::tuple, even if it has one field.");
    if (record.kind() == RecordKind::range_tombstone) {
        if constexpr (std::is_invocable_v<Visitor&, ErasedRows<Key>>)
            return collections::call_visitor(visit, ErasedRows<Key>(record, rows.prefix, rows.placed_bytes));
        else if (std::is_invocable_v<Visitor&, DroppedCollection> && is_dropped(*rows.collection))
            return {}; // the visitor learns of the drop, which covers these rows
        else
            return failure(Errc::invalid_argument, "visit changes",
                           "a range of rows was erased: pass a visitor that also accepts ErasedRows<Key>, where the "
                           "Key of a table is a std::tuple of its key fields");
    }
    const Bytes bytes = record.key().substr(rows.prefix.size());
    KVILT_TRY_ASSIGN(key, decode_key<Key>(bytes.substr(0, bytes.size() - rows.placed_bytes)));
    std::optional<Value> value;
    if (record.kind() == RecordKind::put) {
        KVILT_TRY(rows.collection->recognize(record.value()));
        if (!rows.collection->knows(record.value())) // possible because kvilt 0.6.0 discarded old schemas
            return failure(Errc::history_unavailable, "visit changes",
                           "the catalogue no longer lists this row's type: copy the store again");
        KVILT_TRY_ASSIGN(decoded, decode_row<Value>(*rows.collection, {}, record.value()));
        value.emplace(std::move(decoded));
    }
    if constexpr (takes_expiry)
        return collections::call_visitor(visit, std::as_const(key), std::move(value),
                                         Commit::change_of(record).expires_at);
    else if constexpr (takes_row)
        return collections::call_visitor(visit, std::as_const(key), std::move(value));
    else
        return {}; // keeps the assertion above the only error
}

// Implements Map::visit_changes() and Table::visit_changes().
template <class Key, class Value, class Commit, class Visitor>
Result<void> visit_rows(const Commit& commit, const RowsOfCollection& rows, Visitor& visit) {
    Result<void> result = check_named_at_start(*rows.collection, commit.link().entries);
    commit.records().for_each([&](const LogRecord& record) {
        if (!result) return;
        if (record.key().starts_with(rows.prefix))
            result = collections::visit_row<Key, Value, Commit>(record, rows, visit);
        else if (record.kind() == RecordKind::put && record.key().starts_with(entry_key_prefix))
            result = collections::visit_entry(commit, *rows.collection, record.value(), visit);
    });
    return result;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/row_changes.ipp>
#endif
