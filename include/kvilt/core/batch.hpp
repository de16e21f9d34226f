// Batch, a group of writes that is committed atomically.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/codec.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/callbacks/return_types.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/core/misuse.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/core/schema_check.hpp>

#include <memory>
#include <string>
#include <type_traits>
#include <vector>

namespace kvilt::inline KVILT_ABI {

namespace ext {

/// @cond
struct AllEqual;
/// @endcond

} // namespace ext

/// @cond
class Batch;
/// @endcond

namespace detail {

struct StoredValue;

// The store, transaction or bulk load that receives a batch.
struct BatchTarget {
    FunctionRef<Result<bool>(Bytes key, StoredValue& value)> read;
    // Returns false if the condition does not hold. `indexed` is the row prefix of a table whose index entries were
    // added, or empty.
    FunctionRef<Result<bool>(const Batch&, const AllEqual&, Bytes indexed)> commit;
};

// Reads the rows that a batch replaces, and commits a batch that has their unknown fields and index entries too.
using BatchCompletion = Result<void> (*)(const Batch&, const BatchTarget&);

[[KVILT_COLD]] KVILT_DECL std::unexpected<Error> too_large(std::size_t key_bytes, std::size_t value_bytes);

/// Checks the sizes of a key and a value, in bytes, against the store's limits.
///
/// @retval Errc::invalid_argument The key exceeds 64 KiB or the value exceeds 1 GiB.
[[KVILT_ALWAYS_INLINE]] inline Result<void> check_sizes(std::size_t key_bytes, std::size_t value_bytes) {
    if (key_bytes > key_bytes_max || value_bytes > value_bytes_max) return too_large(key_bytes, value_bytes);
    return {};
}

} // namespace detail

template <class Target>
class BatchWriter;

/// A sequence of writes that a store commits atomically. Pass it to Writes::apply().
///
/// A batch owns copies of its keys and values. If it writes the same key more than once, the last write wins. It can be
/// applied several times, and can be reused after clear(). It is not thread-safe.
///
/// put() and erase() do not return errors. If an entry is invalid, `apply()` rejects the whole batch.
///
/// In place of an oversized entry, the batch stores a marker: a put whose key is one byte over the limit. Every backend
/// rejects that key, so the commit fails even if the records are copied to another batch, a transaction or a bulk load
/// without a call to check().
class Batch {
public:
    /// Adds a write of `value` under `key`. To set a TTL, use in().
    template <class V>
    void put(KeyView key, const V& value) {
        add_own({.key = key, .cell = {.kind = RecordKind::put, .value = detail::ValueBytes<V>(value)}});
    }

    /// Adds the removal of `key`.
    void erase(KeyView key) { add_own({.key = key, .cell = {.kind = RecordKind::tombstone}}); }

    /// Returns a BatchWriter for updating a map or table as part of this batch: `batch.in(links).put("k3x", link)`.
    ///
    /// If `target` is a store rather than a collection, the writer lets you add puts with a TTL. `target` must outlive
    /// the writer. The batch can then be applied only to the store that `target` belongs to.
    template <class Target>
    [[nodiscard]] auto in(Target&& target) & {
        static_assert(
            std::is_lvalue_reference_v<Target>,
            "kvilt: batch.in() keeps a reference to its argument, so the map, table or store must not be a temporary.");
        return BatchWriter<std::remove_cvref_t<Target>>(*this, target);
    }

    /// Removes all writes and any recorded error, but keeps the allocated memory for reuse.
    void clear() noexcept {
        clear_records();
        has_row_key_ = mixes_stores_ = false;
        maps_of_ = nullptr;
        completion_ = nullptr;
        schema_checks_.clear();
        refusal_.reset();
    }

    /// @cond
    // Like clear(), but keeps the state that collections have recorded in the batch: their store, their schema checks
    // and any error.
    void clear_records() noexcept {
        bytes_.clear();
        count_ = 0;
        rejected_key_bytes_ = rejected_value_bytes_ = 0;
        grows_ = erases_ranges_ = is_single_use_ = is_used_up_ = false;
    }
    /// @endcond

    /// Returns the number of writes in the batch.
    std::size_t count() const noexcept { return count_; }
    /// Returns true if the batch has no writes.
    bool empty() const noexcept { return count_ == 0; }
    /// Returns true if the batch contains a put, and so can increase the size of the store. kvilt's own updates of
    /// the catalogue do not count.
    bool grows() const noexcept { return grows_; }
    /// Returns true if the batch contains a range tombstone.
    bool erases_ranges() const noexcept { return erases_ranges_; }

    /// Returns the encoded writes as consecutive, 8-byte-aligned LogRecord objects without sequence numbers.
    Bytes bytes() const noexcept { return {bytes_.data(), bytes_.size()}; }

    /// Checks the size limits in constant time. Every store calls this before it applies the batch.
    ///
    /// @retval Errc::invalid_argument A key exceeds 64 KiB, a value exceeds 1 GiB, or the batch exceeds 2 GiB.
    Result<void> check() const {
        KVILT_TRY(detail::check_sizes(rejected_key_bytes_, rejected_value_bytes_));
        if (bytes_.size() <= batch_bytes_max) return {};
        return failure(Errc::invalid_argument, "write",
                       "the batch has " + std::to_string(bytes_.size()) +
                           " bytes, at most 2 GiB are allowed; split it");
    }

    /// Calls `visit(const LogRecord&)` for each write, in the order in which they were added.
    template <class Visitor>
    void for_each(Visitor visit) const {
        for (std::size_t at = 0; at < bytes_.size();) {
            const auto* record = reinterpret_cast<const ext::LogRecord*>(bytes_.data() + at);
            detail::refuse_coroutine<decltype(visit(*record))>();
            visit(*record);
            at += record->bytes();
        }
    }

    /// @cond
    // Adds a write for a map or table. `store` is the store that the collection belongs to.
    void add_row(const ext::Record& record, const void* store) {
        mixes_stores_ |= maps_of_ != nullptr && maps_of_ != store;
        maps_of_ = store;
        add(record);
    }

    // Allows the batch to commit only while `schema_check` holds. Keeps the schema check alive until clear().
    KVILT_DECL void require(const detail::SchemaCheck& schema_check);
    KVILT_DECL bool has_required(const detail::SchemaCheck& schema_check) const noexcept;
    const detail::LeanVector<std::shared_ptr<const detail::SchemaCheck>>& schema_checks() const noexcept {
        return schema_checks_;
    }

    // Called by the engine with its writer lock held.
    Result<void> check_schemas() const {
        for (const auto& schema_check : schema_checks_) KVILT_TRY(schema_check->check());
        return {};
    }

    void reserve_bytes(std::size_t bytes) { bytes_.reserve(bytes); }

    // Makes room for records of `bytes` in total, and allows the commit to use them up, so that a large batch and its
    // copy in the log are never both in memory.
    void reserve_for_one_commit(std::size_t bytes) {
        if (bytes <= batch_bytes_max) bytes_.reserve(bytes);
        is_single_use_ = bytes >= 16_MiB;
    }
    bool is_single_use() const noexcept { return is_single_use_; }
    bool is_used_up() const noexcept { return is_used_up_; }
    // Copies the records of a single-use batch to `to`, and gives their memory back to the system.
    KVILT_DECL void use_up(char* to) const noexcept;

    // Moves all deadlines by `us` microseconds: see detail::clock_shift().
    KVILT_DECL void shift_deadlines(std::int64_t us);

    // If a completion is set, the records must not be committed as they are, but only through that function.
    void set_completion(detail::BatchCompletion complete) noexcept { completion_ = complete; }
    detail::BatchCompletion completion() const noexcept { return completion_; }

    // Moves the records from byte offset `at` onwards to a new batch, along with the completion and the schema checks.
    KVILT_DECL Batch split_off(std::size_t at);

    // Records an error from a BatchWriter. Applying the batch fails with the first such error.
    KVILT_DECL void refuse(const Error& error);

    // Checks that the entries are valid for `store`, which is about to apply the batch. This rejects writes to another
    // store's collections, because collection numbers are meaningful only within one store.
    KVILT_DECL Result<void> check_entries(const void* store) const;
    /// @endcond

    /// Adds a raw record, including its stamp. If the record exceeds the size limits, applying the batch will fail.
    void add(const ext::Record& record) {
        if (record.key.size() > key_bytes_max || record.cell.value.size() > value_bytes_max) [[unlikely]]
            return add_oversized(record);
        append(record);
    }

    /// @cond
    KVILT_MISUSE(put, "a batch's own put() takes only a key and a value. Call batch.in(map).put(key, value) for a map.")
    KVILT_REFUSE(auto put(detail::AnyArgument, detail::AnyArgument, const detail::AnyWriteOptions&) volatile,
                 "a batch's own put() takes no options. Call batch.in(store).put(key, value, {.expires_in = 10s}) for "
                 "a TTL, and pass .sync to apply().")
    /// @endcond

private:
    void add_own(const ext::Record& record) {
        has_row_key_ |= detail::is_row_key(record.key);
        add(record);
    }

    [[KVILT_COLD]] KVILT_DECL void add_oversized(const ext::Record& record);

    void append(const ext::Record& record) {
        const std::size_t at = bytes_.size();
        const std::size_t end = at + ext::LogRecord::bytes_for(record);
        bytes_.resize_and_overwrite(end, [&](char* bytes, std::size_t) noexcept {
            ext::LogRecord::write(bytes + at, record);
            return end; // not the lambda's size argument, which libstdc++ 12 sets to the capacity
        });
        ++count_;
        if (!grows_ && record.cell.kind == RecordKind::put)
            grows_ = !detail::is_catalogue_update(record.key, record.cell.value);
        erases_ranges_ |= record.cell.kind == RecordKind::range_tombstone;
    }

    // The buffer is always 16-byte aligned: even one record is too large for the small-string optimization, so the
    // buffer comes from operator new.
    std::string bytes_;
    std::size_t count_ = 0;
    std::size_t rejected_key_bytes_ = 0; // sizes of the last oversized entry, for the error message
    std::size_t rejected_value_bytes_ = 0;
    bool grows_ = false;
    bool erases_ranges_ = false;
    bool is_single_use_ = false;
    mutable bool is_used_up_ = false;
    bool has_row_key_ = false; // put() or erase() was given a key reserved for collections
    bool mixes_stores_ = false;
    const void* maps_of_ = nullptr; // the store whose collections the batch writes to
    detail::LeanVector<std::shared_ptr<const detail::SchemaCheck>> schema_checks_{};
    std::shared_ptr<const Error> refusal_{};
    detail::BatchCompletion completion_ = nullptr;
};

} // namespace kvilt::inline KVILT_ABI

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/core/batch.ipp>
#endif

#include <kvilt/detail/core/restore_macros.def>
