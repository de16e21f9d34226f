// Type-erased backends, parameterized by capabilities instead of policies. Each operation is one virtual call.
// docs/decisions/0063-implement-database-as-a-type-erased-backend.md
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/backend/sequence_mode.hpp>
#include <kvilt/detail/database/any_backend.hpp>
#include <kvilt/detail/database/erased_capabilities.hpp>

#include <memory>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// Owns an AnyCursor. A std::unique_ptr would work, but takes longer to compile than this whole class.
class ErasedCursor {
public:
    explicit ErasedCursor(AnyCursor* cursor) noexcept : cursor_(cursor) {}
    ErasedCursor(ErasedCursor&& other) noexcept : cursor_(other.cursor_) { other.cursor_ = nullptr; }
    ErasedCursor& operator=(ErasedCursor&& other) noexcept {
        std::swap(cursor_, other.cursor_);
        return *this;
    }
    ~ErasedCursor() { delete cursor_; }

    void seek(Bytes key) { cursor_->seek(key); }
    bool next() { return cursor_->next(); }
    bool prev() { return cursor_->prev(); }
    std::uint64_t count_some(std::uint64_t count_max) { return cursor_->count_some(count_max); }
    Bytes key() const noexcept { return cursor_->key; }
    [[KVILT_ALWAYS_INLINE]] Bytes value() const noexcept {
        if (cursor_->uncopied != nullptr) [[unlikely]]
            cursor_->copy_value();
        return cursor_->value;
    }
    // Only after value().
    Bytes value_again() const noexcept { return cursor_->value; }
    // Only for a caller that keeps the store open.
    Bytes value_in_store() const noexcept {
        return cursor_->uncopied != nullptr ? Bytes(cursor_->uncopied, cursor_->value.size()) : cursor_->value;
    }
    Result<void> status() const { return cursor_->status(); }
    Cell cell() { return cursor_->cell(); }
    std::optional<std::string> catalogue_entry(Bytes entry_key) { return cursor_->catalogue_entry(entry_key); }

private:
    AnyCursor* cursor_;
};

// Implements the Backend contract by forwarding to an AnyBackend. A derived class declares in `provides` which
// operations may be called.
class ErasedOperations {
public:
    struct ReadPoint {
        const void* snapshot = nullptr;
    };
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    using ScanCursor = ErasedCursor;
    using ShardCursor = ErasedCursor;

    explicit ErasedOperations(AnyBackend& backend) noexcept : any_(&backend) {}

    AnyBackend& any() const noexcept { return *any_; }
    const void* identity() const noexcept { return any_->identity; }

    // ---- writing

    template <class Options>
    Result<void> write(Bytes key, const std::optional<Bytes>& value, Always, const Options& options) {
        return any_->write(key, value, widen(options), nullptr);
    }
    template <class Options>
    Result<void> write(Bytes key, const std::optional<Bytes>& value, Always, const Options& options,
                       const SchemaCheck& schema_check) {
        return any_->write(key, value, widen(options), &schema_check);
    }
    template <class Options>
    Result<bool> write(Bytes key, const std::optional<Bytes>& value, const Equals& condition, const Options& options) {
        return any_->write_if(key, value, condition, widen(options), nullptr);
    }
    template <class Options>
    Result<bool> write(Bytes key, const std::optional<Bytes>& value, const Equals& condition, const Options& options,
                       const SchemaCheck& schema_check) {
        return any_->write_if(key, value, condition, widen(options), &schema_check);
    }

    Result<void> commit(const Batch& batch, Always, const WriteOptions& options) {
        return any_->commit(batch, options);
    }
    Result<bool> commit(const Batch& batch, const AllEqual& condition, const WriteOptions& options) {
        return any_->commit_if(batch, condition, options);
    }
    Result<void> erase_ranges(const Batch& ranges, const WriteOptions& options) {
        return any_->erase_ranges(nullptr, ranges, options);
    }
    Result<void> erase_ranges_in_shard(std::size_t shard, const Batch& ranges, const WriteOptions& options) {
        return any_->erase_ranges(&shard, ranges, options);
    }
    template <class Options = ExpiringWriteOptions>
    Result<Deadline> deadline_of(const Options& options) {
        return any_->deadline_of(widen(options));
    }

    // ---- reading

    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        return any_->read(key, snapshot_of(at), Callback<const Record&>::to(use));
    }
    // The overload that view_value() calls.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, UseValue<Use> use_value) const {
        const auto callback = Callback<Bytes>::to(use_value.use);
        if (const void* const snapshot = snapshot_of(at)) return view_at(key, snapshot, callback);
        return any_->view_newest(key, callback);
    }
    template <class Use>
    Result<void> read_many(std::span<const Bytes> keys, ReadAt<ReadPoint> at, Use&& use) const {
        return any_->read_many(keys, snapshot_of(at), Callback<std::size_t, const Record&>::to(use));
    }
    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const { return any_->ttl(key, snapshot_of(at)); }

    ErasedCursor cursor(Range range, ReadAt<ReadPoint> at, KeySpace keys) const {
        return ErasedCursor(any_->cursor(std::move(range), snapshot_of(at), keys));
    }
    ErasedCursor shard_cursor(std::size_t shard, Range range, ReadAt<ReadPoint> at) const {
        return ErasedCursor(any_->shard_cursor(shard, std::move(range), snapshot_of(at)));
    }
    std::size_t shard_count() const { return any_->shard_count(); }
    std::size_t shard_index(Bytes key) const { return any_->shard_index(key); }

    ReadPoint take_snapshot() const { return {any_->take_snapshot()}; }
    void release_snapshot(const ReadPoint& at) const noexcept { any_->release_snapshot(at.snapshot); }

private:
    [[KVILT_NOINLINE]] Result<bool> view_at(Bytes key, const void* snapshot, Callback<Bytes> use) const {
        const UseValue<Callback<Bytes>> use_value{use};
        return any_->read(key, snapshot, Callback<const Record&>::to(use_value));
    }

    static const void* snapshot_of(ReadAt<ReadPoint> at) noexcept {
        return at.snapshot == nullptr ? nullptr : at.snapshot->snapshot;
    }
    static const ExpiringWriteOptions& widen(const ExpiringWriteOptions& options) noexcept { return options; }
    static ExpiringWriteOptions widen(const WriteOptions& options) noexcept { return {.sync = options.sync}; }

    AnyBackend* any_;
};

// The capabilities of the store behind `backend`, even if its type is erased.
template <class B>
constexpr Capabilities actual_capabilities([[maybe_unused]] const B& backend) noexcept {
    if constexpr (Provides<B, Trait::type_erased>)
        return backend.any().actual;
    else
        return B::provides;
}

// Owns a store or one of its transactions. Both have this one type, so that a map or table has one type in both.
class ErasedOwner : public ErasedOperations {
public:
    explicit ErasedOwner(AnyOwner& owned) noexcept : ErasedOperations(owned) {}
    // Begins a transaction.
    ErasedOwner(std::in_place_t, ErasedOwner& store)
        : ErasedOperations(*store.owner().begin_transaction()), store_(&store) {}
    ErasedOwner(const ErasedOwner&) = delete;
    ErasedOwner& operator=(const ErasedOwner&) = delete;
    ~ErasedOwner() { delete &any(); }

    AnyOwner& owner() const noexcept { return static_cast<AnyOwner&>(store_->any()); }
    SequenceMode& sequence_mode() noexcept { return sequence_mode_; } // only in a transaction
    // Only in a transaction on a remote store.
    Result<void> run_outside(FunctionRef<Result<void>()> work) {
        return static_cast<AnyTransaction&>(any()).run_outside(work);
    }

    std::shared_ptr<void>& collections_in_use() { return owner().collections_in_use(); }
    // Not for a transaction.
    Result<bool> take_first(const Range& range, const SchemaCheck& schema_check, AcceptRecord accept) {
        return owner().take_first(range, schema_check, accept);
    }

    Result<void> sync() { return owner().sync(); }
    Result<void> flush() { return owner().flush(); }
    Result<void> compact() { return owner().compact(); }
    Result<void> compact_range(const Range& range) { return owner().compact_range(range); }
    Result<std::uint64_t> approximate_size(const Range& range) const { return owner().approximate_size(range); }
    Result<std::uint64_t> verify() const { return owner().verify(); }
    Result<void> resume() { return owner().resume(); }
    Result<void> checkpoint(const std::string& directory) { return owner().checkpoint(directory); }
    Stats stats() const { return owner().stats(); }

    Result<void> check_may_close() const { return owner().check_may_close(); }
    void stop_events() noexcept { owner().stop_events(); }
    Result<void> close() { return owner().close(); }

protected:
    ErasedOwner* const store_ = this;

private:
    SequenceMode sequence_mode_ = SequenceMode::undecided;
};

// One transaction attempt on the ErasedBackend `Store`.
template <class Store>
class ErasedTransaction : public Store {
public:
    static constexpr Capabilities provides = erased_transaction_capabilities(Store::provides);

    explicit ErasedTransaction(Store& store) : Store(std::in_place, store) {}

    const void* store() const noexcept { return this->outside().identity(); }
    void hold_back_writers(std::chrono::steady_clock::duration expected) { transaction().hold_back_writers(expected); }
    void ignore_expiry() { transaction().ignore_expiry(); }
    Result<bool> try_commit(const WriteOptions& options) { return transaction().try_commit(options); }
    Result<void> check_snapshot() const { return transaction().check_snapshot(); }

private:
    AnyTransaction& transaction() const noexcept { return static_cast<AnyTransaction&>(this->any()); }
};

// The backend of a BasicDatabase<listed...>.
template <Capability... listed>
class ErasedBackend : public ErasedOwner {
public:
    static constexpr Capabilities required = required_capabilities({listed...});
    static constexpr Capabilities provides = erased_capabilities(required);
    using PutOptions = std::conditional_t<provides.has(Capability::expires), ExpiringWriteOptions, WriteOptions>;
    using Transaction = ErasedTransaction<ErasedBackend>;

    using ErasedOwner::ErasedOwner;

    // Calls through this backend bypass the transaction, if there is one.
    ErasedBackend& outside() const noexcept { return static_cast<ErasedBackend&>(*store_); }
};

// The backend type of Database. The capabilities are repeated here, rather than taken from Database's base class, so
// that a map can name this type while Database is still incomplete.
using DatabaseBackend = ErasedBackend<Capability::scans, Capability::syncs, Capability::threads_many,
                                      Capability::expires, Capability::transactions>;
using DatabaseTransaction = ErasedTransaction<DatabaseBackend>;

} // namespace kvilt::inline KVILT_ABI::detail
