// Decodes the changes that one change feed commit made to one collection.
// docs/guides/change_feed.md
#pragma once

#include <kvilt/collections/erased_rows.hpp>
#include <kvilt/core/codec.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/collections/collection.hpp>
#include <kvilt/detail/core/row_key.hpp>

#include <optional>
#include <string>
#include <tuple>
#include <type_traits>
#include <utility>

namespace kvilt::collections {

// Locates a collection's rows and describes how to decode them.
struct RowsOfCollection {
    Bytes prefix{};               // shared by all row keys
    std::size_t placed_bytes = 0; // length of the key suffix added by append_placed_bytes()
    const Collection* collection = nullptr;
};

// Calls visit(const Key&, std::optional<Value>) for each changed row; the value is empty if the row was erased. For a
// range erase, calls visit(ErasedRows<Key>), or fails if the visitor has no such overload.
template <class Key, class Value, class Commit, class Visitor>
Result<void> visit_rows(const Commit& commit, const RowsOfCollection& rows, Visitor& visit) {
    const auto pass_on = [&](Bytes bytes, const LogRecord& record) -> Result<void> {
        if (record.kind() == Kind::range_tombstone) {
            if constexpr (std::is_invocable_v<Visitor&, ErasedRows<Key>>)
                return visit(ErasedRows<Key>(record, rows.prefix, rows.placed_bytes)), Result<void>();
            else
                return failure(Errc::invalid_argument, "visit changes",
                               "a range of rows was erased: pass a visitor that also accepts ErasedRows");
        }
        KVILT_TRY_ASSIGN(key, decode_key<Key>(bytes.substr(0, bytes.size() - rows.placed_bytes)));
        std::optional<Value> value;
        if (record.kind() == Kind::put) {
            KVILT_TRY(rows.collection->recognize(record.value()));
            if (!rows.collection->knows(record.value())) // possible because kvilt 0.6.0 discarded old schemas
                return failure(Errc::gap, "visit changes",
                               "the catalogue no longer lists this row's type: copy the store again");
            KVILT_TRY_ASSIGN(decoded, decode_row<Value>(*rows.collection, record.value()));
            value.emplace(std::move(decoded));
        }
        visit(std::as_const(key), std::move(value));
        return {};
    };
    Result<void> result;
    commit.records().for_each([&](const LogRecord& record) {
        if (result && record.key().starts_with(rows.prefix))
            result = pass_on(record.key().substr(rows.prefix.size()), record);
    });
    return result;
}

} // namespace kvilt::collections
