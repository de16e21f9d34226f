// Single-row writes for collections without indexes. Each write is checked against schema changes (see collection.hpp).
// docs/decisions/0049-make-schema-changes-safe-with-write-fences-and-staged-migrations.md
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/collection.hpp>
#include <kvilt/detail/front/update_function.hpp>

#include <optional>
#include <string>
#include <type_traits>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Writes a row only if `current` is still the collection's definition. Backends without schema checks skip the check.
template <class Backend, class Condition, class Options>
[[KVILT_ALWAYS_INLINE]] inline auto write_checked(Backend& backend, [[maybe_unused]] const Definition& current,
                                                  Bytes key, std::optional<Bytes> value, const Condition& condition,
                                                  const Options& options) {
    if constexpr (Provides<Backend, Trait::schema_checks>)
        return backend.write(key, value, condition, options, current.schema_check);
    else
        return backend.write(key, value, condition, options);
}

template <class Backend, class Options>
auto erase_value(Backend& backend, const Definition& current, Bytes key, const Options& options) {
    return collections::write_checked(backend, current, key, std::nullopt, Always(), options);
}

template <class Backend, class Options>
Result<bool> swap_value(Backend& backend, const Definition& current, Bytes key, std::optional<Bytes> expected,
                        std::optional<Bytes> desired, const Options& options) {
    KVILT_TRY(current.schema_check.check());
    return collections::write_checked(backend, current, key, desired, Equals{expected}, options);
}

// Reads the row that a write is about to replace. Fails with Errc::conflict if its schema is newer than `current`.
template <class Backend>
Result<std::optional<std::string>> read_replaced(const Backend& backend, const Collection& collection,
                                                 const Definition& current, Bytes key) {
    std::optional<std::string> stored;
    KVILT_TRY(detail::copy_value(backend, key, stored));
    if (!stored || collection.is_plain(*stored)) return stored;
    KVILT_TRY(collection.recognize(*stored));
    KVILT_TRY(current.schema_check.check());
    return stored;
}

// Returns `plain` merged with the unknown fields of the siblings that it replaces on a ring. Fails with
// Errc::incompatible if the siblings disagree on those fields, because this program cannot choose between them.
template <class Backend>
Result<std::string> merge_over_siblings(const Backend& backend, const Collection& collection, const Definition& current,
                                        Bytes key, const std::string& plain) {
    std::vector<std::string> siblings;
    KVILT_TRY(backend.read_siblings(key, {}, [&](Bytes one) { siblings.emplace_back(one); }));
    std::string row = plain;
    for (const std::string& one : siblings) {
        KVILT_TRY(collection.recognize(one));
        KVILT_TRY(current.schema_check.check());
        KVILT_TRY_ASSIGN(merged, current.keep_unknown_fields(std::string(plain), Bytes(one)));
        if (merged == plain || merged == row) continue;
        if (row != plain)
            return failure(Errc::incompatible, "put",
                           "the siblings differ in fields that this program's type lacks: resolve them with a newer "
                           "version of the program");
        row = std::move(merged);
    }
    return row;
}

// Writes the encoded value `plain`, preserving the unknown fields of the row that it replaces.
template <class S, class Options>
[[KVILT_NOINLINE]] typename StoreTraits<S>::WriteResult put_over(BackendOf<S>& backend, const Collection& collection,
                                                                 const Definition& current, Bytes key,
                                                                 const std::string& plain, Options options) {
    if constexpr (Provides<BackendOf<S>, Trait::schema_guard>) { // fast path: saves a round trip
        KVILT_TRY_ASSIGN(written, backend.put_over_same_tag(key, plain, options));
        if (written) return {};
    }
    if constexpr (is_per_key_ring<S>) {
        if constexpr (!Has<S, Trait::total_order>)
            if (options.context.empty()) // adds a sibling and replaces nothing
                return backend.write(key, plain, Always(), options);
        KVILT_TRY_ASSIGN(row, collections::merge_over_siblings(backend, collection, current, key, plain));
        return backend.write(key, row, Always(), options);
    } else {
        if constexpr (Has<S, Capability::expires>)
            // A put without a TTL must remove the row's current TTL, so pass an infinite one.
            if (!options.has_deadline()) options.expires_in = std::chrono::microseconds::max();
        for (;;) {
            KVILT_TRY_ASSIGN(stored, collections::read_replaced(backend, collection, current, key));
            KVILT_TRY_ASSIGN(row, current.keep_unknown_fields(std::string(plain), stored));
            KVILT_TRY_ASSIGN(written, collections::swap_value(backend, current, key, stored, Bytes(row), options));
            if (written) return collections::committed(backend, options);
        }
    }
}

// Writes a value to a store of type S. The stored row is read first only if it may have fields that Value lacks. On
// Redis it is always checked, because we would not notice if another process had added a field.
template <class S, class Value, class Options>
typename StoreTraits<S>::WriteResult put_value(BackendOf<S>& backend, const Collection& collection,
                                               const Definition& current, Bytes key, const Value& value,
                                               const Options& options) {
    using Backend = BackendOf<S>;
    constexpr bool sees_changes = Provides<Backend, Trait::schema_checks> || Provides<Backend, Capability::replicated>;
    const auto row = current.encode(value);
    if constexpr (codec::has_schema<Value>)
        if (!sees_changes || current.has_unknown_fields) [[unlikely]]
            return collections::put_over<S>(backend, collection, current, key, std::string(Bytes(row)), options);
    return collections::write_checked(backend, current, key, Bytes(row), Always(), options);
}

// Optimistic read-modify-write of one row. `change` receives the current value as a std::optional<Value>&, may modify
// or reset it, and returns whether to write (or an error). If another writer gets in first, the loop starts over, so
// `change` may run more than once. Returns whether the row was written.
template <class Value, class Backend, class Options, class Change>
Result<bool> change_value(Backend& backend, const Collection& collection, const Definition& current, Bytes key,
                          const Options& options, Change& change) {
    for (;;) {
        KVILT_TRY_ASSIGN(stored, collections::read_replaced(backend, collection, current, key));
        std::optional<Value> value;
        if (stored) {
            KVILT_TRY_ASSIGN(decoded, decode_row<Value>(collection, key, *stored));
            value.emplace(std::move(decoded));
        }
        KVILT_TRY_ASSIGN(writes, Result<bool>(change(value)));
        if (!writes) return false;
        KVILT_TRY_ASSIGN(row, value ? current.encode_over(*value, stored) : Result<std::string>());
        KVILT_TRY_ASSIGN(written, collections::swap_value(backend, current, key, stored,
                                                          value ? std::optional<Bytes>(row) : std::nullopt, options));
        if (written) return true;
    }
}

#ifdef KVILT_SEPARATE_COMPILATION
// kvilt::compiled provides these instantiations for Database. None of them depends on the row type.
extern template Result<std::optional<std::string>> read_replaced(const detail::DatabaseBackend&, const Collection&,
                                                                 const Definition&, Bytes);
extern template Result<void> check_exists(const detail::DatabaseBackend&, const Collection&,
                                          ReadAtOf<detail::DatabaseBackend>);
extern template Result<bool> swap_value(detail::DatabaseBackend&, const Definition&, Bytes, std::optional<Bytes>,
                                        std::optional<Bytes>, const ExpiringWriteOptions&);
extern template Result<void> put_over<Database>(detail::DatabaseBackend&, const Collection&, const Definition&, Bytes,
                                                const std::string&, ExpiringWriteOptions);
#endif

} // namespace kvilt::inline KVILT_ABI::detail::collections
