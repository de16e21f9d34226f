// Implements the abstract classes in any_backend.hpp for a concrete backend.
// docs/decisions/0063-implement-database-as-a-type-erased-backend.md
#pragma once

#include <kvilt/core/stats.hpp>
#include <kvilt/detail/backend/clock_shift.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/backend/work_memory_of.hpp>
#include <kvilt/detail/database/any_backend.hpp>
#include <kvilt/detail/database/cursor_adapter.hpp>
#include <kvilt/detail/database/erased_capabilities.hpp>
#include <kvilt/detail/front/backend_access.hpp>

#include <cstdlib>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail {

// Implements `Interface` by forwarding to a backend of type B, which must outlive the adapter. An operation is
// forwarded only if both B and the calling type `Erased` support it. The remaining virtual functions are never called,
// because `Erased` rejects such calls at compile time. They abort, so that a missing check cannot cause undefined
// behavior.
template <class Interface, class B, class Erased>
class BackendAdapter : public Interface {
    // A handle that can hold maps must also be able to migrate and drop them. On a server, that takes snapshots.
    static constexpr Capabilities wanted =
        Erased::provides | row_work_capabilities.when(Provides<Erased, Capability::conditional_writes>) |
        Capabilities{Capability::snapshots}.when(Provides<B, Trait::remote>);
    template <auto... needed>
    static constexpr bool forwards = Provides<B, needed...> && wanted.has(Capabilities{needed...});

public:
    explicit BackendAdapter(B* backend) noexcept : Interface(backend, B::provides), backend_(*backend) {}

    // ---- writing

    Result<void> write(Bytes key, const std::optional<Bytes>& value, const ExpiringWriteOptions& options,
                       const SchemaCheck* schema_check) final {
        if constexpr (std::same_as<typename B::WriteResult, Result<void>>) {
            return write_checked(key, value, Always(), options, schema_check);
        } else {
            KVILT_TRY(write_checked(key, value, Always(), options, schema_check));
            return {};
        }
    }
    Result<bool> write_if(Bytes key, const std::optional<Bytes>& value, const Equals& condition,
                          const ExpiringWriteOptions& options, const SchemaCheck* schema_check) final {
        if constexpr (forwards<Capability::conditional_writes>)
            return write_checked(key, value, condition, options, schema_check);
        std::abort();
    }
    Result<void> commit(const Batch& batch, const WriteOptions& options) final {
        if constexpr (forwards<Capability::batches>) return backend_.commit(batch, Always(), options);
        std::abort();
    }
    Result<bool> commit_if(const Batch& batch, const AllEqual& condition, const WriteOptions& options) final {
        if constexpr (forwards<Trait::conditional_batches>) return backend_.commit(batch, condition, options);
        std::abort();
    }
    Result<void> erase_ranges(const std::size_t* shard, const Batch& ranges, const WriteOptions& options) final {
        if constexpr (forwards<Capability::range_erase, Capability::sharded>)
            if (shard != nullptr) return backend_.erase_ranges_in_shard(*shard, ranges, options);
        if constexpr (forwards<Capability::range_erase>) return backend_.erase_ranges(ranges, options);
        std::abort();
    }
    Result<Deadline> deadline_of(const ExpiringWriteOptions& options) final {
        if constexpr (forwards<Trait::deadlines, Capability::expires>) return backend_.deadline_of(narrow(options));
        return no_deadline;
    }

    // ---- reading

    // Inlines the whole lookup, as get() does in a store without type erasure. This makes up for most of the cost of
    // the two indirect calls that type erasure adds. Rings and remote stores are excluded, because their read paths are
    // too large to inline.
    [[KVILT_FLATTEN]] Result<bool> view_newest(Bytes key, Callback<Bytes> use) const final {
        const UseValue<Callback<Bytes>> use_value{use};
        if constexpr (Provides<B, Trait::embedded> && !Provides<B, Capability::replicated>)
            return backend_.read(key, {}, use_value);
        else
            return read(key, nullptr, Callback<const Record&>::to(use_value));
    }
    [[KVILT_NOINLINE]] Result<bool> read(Bytes key, const void* snapshot,
                                         const Callback<const Record&>& use) const final {
        return backend_.read(key, at(snapshot), use);
    }
    Result<void> read_many(std::span<const Bytes> keys, const void* snapshot,
                           const Callback<std::size_t, const Record&>& use) const final {
        if constexpr (Provides<Erased, Trait::multi_get>) {
            return detail::read_many(backend_, keys, at(snapshot), use);
        }
        std::abort();
    }
    Result<RemainingTtl> ttl(Bytes key, const void* snapshot) const final {
        if constexpr (forwards<Capability::expires>) return backend_.ttl(key, at(snapshot));
        std::abort();
    }

    AnyCursor* cursor(Range&& range, const void* snapshot, KeySpace keys) const final {
        if constexpr (forwards<Capability::scans>)
            return adapt([&] { return backend_.cursor(std::move(range), at(snapshot), keys); });
        std::abort();
    }
    AnyCursor* shard_cursor(std::size_t shard, Range&& range, const void* snapshot) const final {
        if constexpr (forwards<Capability::ordered_keys>)
            return adapt([&] { return detail::shard_cursor(backend_, shard, std::move(range), at(snapshot)); });
        std::abort();
    }
    std::size_t shard_count() const final {
        if constexpr (forwards<Capability::ordered_keys>) return detail::shard_count(backend_);
        return 1;
    }
    std::shared_ptr<engine::WorkMemory> work_memory() const final { return detail::work_memory_of(backend_); }
    std::size_t shard_index(Bytes key) const final {
        if constexpr (forwards<Capability::ordered_keys>) return detail::shard_index(backend_, key);
        std::abort();
    }

    const void* take_snapshot() const final {
        if constexpr (forwards<Capability::snapshots>) return new ReadPoint(backend_.take_snapshot());
        std::abort();
    }
    void release_snapshot(const void* snapshot) const noexcept final {
        if constexpr (forwards<Capability::snapshots>) {
            backend_.release_snapshot(*at(snapshot).snapshot);
            delete at(snapshot).snapshot;
        }
    }

protected:
    B& backend_;

private:
    using ReadPoint = typename B::ReadPoint;

    static ReadAtOf<B> at(const void* snapshot) noexcept { return {static_cast<const ReadPoint*>(snapshot)}; }

    static decltype(auto) narrow(const ExpiringWriteOptions& options) {
        using Options = typename B::PutOptions;
        if constexpr (std::same_as<Options, ExpiringWriteOptions>)
            return options;
        else if constexpr (forwards<Capability::expires>)
            return Options{.expires_in = options.expires_in, .expires_at = options.expires_at, .sync = options.sync};
        else
            return Options{.sync = options.sync};
    }

    template <class Condition>
    [[KVILT_ALWAYS_INLINE]] auto write_checked(Bytes key, const std::optional<Bytes>& value, const Condition& condition,
                                               const ExpiringWriteOptions& options, const SchemaCheck* schema_check) {
        if constexpr (forwards<Trait::schema_checks>)
            if (schema_check != nullptr) return backend_.write(key, value, condition, narrow(options), *schema_check);
        return backend_.write(key, value, condition, narrow(options));
    }

    template <class Open>
    static AnyCursor* adapt(Open open) {
        constexpr bool has_deadlines = Provides<B, Trait::deadlines> && !Provides<B, Trait::in_transaction>;
        return new CursorAdapter<decltype(open()), has_deadlines, !Provides<B, Trait::in_transaction>>(open);
    }
};

// One transaction attempt on a backend of type B.
template <class B, class Erased>
class TransactionAdapter final : public BackendAdapter<AnyTransaction, typename B::Transaction, Erased> {
    static_assert(B::Transaction::provides.has(Erased::provides - Capabilities{Trait::type_erased, Trait::multi_get,
                                                                               Capability::sharded,
                                                                               Trait::emulated_shards}));

public:
    explicit TransactionAdapter(B& store) : TransactionAdapter::BackendAdapter(&transaction_), transaction_(store) {}

    void hold_back_writers(std::chrono::steady_clock::duration expected) override {
        transaction_.hold_back_writers(expected);
    }
    void ignore_expiry() override { transaction_.ignore_expiry(); }
    Result<bool> try_commit(const WriteOptions& options) override { return transaction_.try_commit(options); }
    Result<void> check_snapshot() const override {
        if constexpr (Provides<B, Trait::remote>) return transaction_.check_snapshot();
        std::abort();
    }
    Result<void> run_outside([[maybe_unused]] FunctionRef<Result<void>()> work) override {
        if constexpr (Provides<B, Trait::remote>) return transaction_.run_outside(work);
        std::abort();
    }

private:
    typename B::Transaction transaction_;
};

template <class B>
class EachEngine; // detail/shards/each_engine.hpp, which <kvilt/store.hpp> includes

// Owns an open store of type S, whose backend has type B. The store is moved in, so its handles stay valid.
template <class S, class B, class Erased>
class StoreAdapter final : public BackendAdapter<AnyOwner, B, Erased> {
    static_assert(Backend<Erased>);
    using StoreAdapter::BackendAdapter::backend_;

    template <auto needed>
    static constexpr bool forwards = Provides<B, needed> && Provides<Erased, needed>;
    // Other handles, such as those of secondaries, are spared the time that backups, loads and feeds take to compile.
    static constexpr bool reaches_engines = forwards<Capability::checkpoints> && Provides<Erased, Capability::syncs>;

public:
    explicit StoreAdapter(S&& store)
        : StoreAdapter::BackendAdapter(&BackendAccess::backend(store)), store_(std::move(store)) {}

    AnyTransaction* begin_transaction() override {
        if constexpr (forwards<Capability::transactions>) {
            static_assert(TransactionOf<typename Erased::Transaction, Erased>);
            return new TransactionAdapter<B, typename Erased::Transaction>(backend_);
        }
        std::abort();
    }
    std::shared_ptr<void>& collections_in_use() override { return backend_.collections_in_use(); }
    std::int64_t clock_shift() override { return detail::clock_shift(backend_); }
    CataloguePlace catalogue_place() override { return detail::catalogue_place(backend_); }
    WriteCount write_count() override { return detail::write_count(backend_); }
    Result<bool> take_first([[maybe_unused]] const Range& range, [[maybe_unused]] const SchemaCheck& schema_check,
                            [[maybe_unused]] AcceptRecord accept) override {
        if constexpr (TakesFirst<B>) return backend_.take_first(range, schema_check, accept);
        return false;
    }

    // A sharded store's catalogue needs these two functions, regardless of the handle's capabilities.
    Result<void> sync() override {
        if constexpr (Provides<B, Capability::syncs>) return backend_.sync();
        return {};
    }

    Result<void> flush() override {
        if constexpr (forwards<Capability::sstables>) return backend_.flush();
        return {};
    }
    Result<void> compact() override {
        if constexpr (forwards<Trait::embedded>) return backend_.compact();
        return {};
    }
    Result<void> compact_range(const Range& range) override {
        if constexpr (forwards<Trait::embedded>) return backend_.compact_range(range);
        return {};
    }
    Result<std::uint64_t> approximate_size(const Range& range) const override {
        if constexpr (forwards<Trait::embedded> && forwards<Capability::ordered_keys>)
            return backend_.approximate_size(range);
        return failure(Errc::invalid_argument, "estimate size", "a remote store has no size estimates: scan the range");
    }
    Result<std::uint64_t> verify() const override {
        if constexpr (forwards<Trait::files>) return backend_.verify();
        return 0;
    }
    Result<void> resume() override {
        if constexpr (forwards<Trait::files>) return backend_.resume();
        return {};
    }
    Result<void> checkpoint(const std::string& directory) override {
        if constexpr (forwards<Capability::checkpoints>) return backend_.checkpoint(directory);
        return failure(Errc::invalid_argument, "checkpoint", "remote and replicated stores do not support checkpoints");
    }
    Stats stats() const override {
        if constexpr (forwards<Trait::embedded>) return backend_.stats();
        return {};
    }

    Result<void> describe_files([[maybe_unused]] engine::StoreFiles& files) override {
        if constexpr (reaches_engines) return EachEngine<B>(backend_).describe_files(files);
        return failure(Errc::invalid_argument, "back up",
                       "the database wraps a remote store: use copy() or the server's own tool, such as pg_dump");
    }
    Result<void> back_up_nodes([[maybe_unused]] ring::WriteBackup write) override {
        if constexpr (Provides<B, Capability::replicated> && forwards<Capability::syncs> &&
                      forwards<Capability::durable>)
            return ring::RingBackup<B>(backend_).run(write);
        std::abort();
    }
    bool share_ring([[maybe_unused]] std::string_view type, [[maybe_unused]] void* ref) override {
        if constexpr (Provides<B, Capability::replicated>)
            if (type == detail::type_identity_text<B>())
                return *static_cast<BackendRef<B>*>(ref) = BackendAccess::ref(store_), true;
        return false;
    }
    Result<void> begin_load([[maybe_unused]] bool direct_io,
                            [[maybe_unused]] std::unique_ptr<engine::AnyLoad>& load) override {
        if constexpr (reaches_engines)
            if constexpr (EachEngine<B>::can_load) return EachEngine<B>(backend_).begin_load(direct_io, load);
        return failure(Errc::invalid_argument, "bulk load",
                       "the database wraps a store that is remote, is replicated or lacks table::Lsm: use apply()");
    }
    Result<void> open_history([[maybe_unused]] std::unique_ptr<engine::AnyHistory>& history) override {
        if constexpr (reaches_engines)
            if constexpr (EachEngine<B>::has_history) return EachEngine<B>(backend_).open_history(history);
        return failure(
            Errc::invalid_argument, "subscribe",
            Provides<B, Capability::replicated>
                ? "a ring has no change feed: record the changes in a table, in the transaction that makes them"
                : "the database wraps a store without a local change feed: use Database::open() with "
                  "{.change_feed = true}, or give the store log::WithHistory");
    }
    Result<void> read_metrics([[maybe_unused]] Metrics& metrics) const override {
        if constexpr (Provides<B, Trait::monitored> || Provides<B, Capability::replicated, Trait::embedded>)
            return backend_.read_metrics(metrics);
        return failure(Errc::invalid_argument, "read metrics",
                       "the database wraps a store without a monitor: use Database::open() with {.metrics = true}, "
                       "declare the store as kvilt::Monitored<S>, or call stats()");
    }
    Deadline raise_clock([[maybe_unused]] Deadline floor) override {
        if constexpr (reaches_engines) return backend_.engine_at(0).raise_clock(floor);
        return 0;
    }
    bool apply_foreign_commit([[maybe_unused]] Bytes records) override {
        if constexpr (reaches_engines && Provides<B, Capability::sstables, Capability::durable> &&
                      !Provides<B, Capability::sharded>)
            return backend_.engine_at(0).apply_foreign_commit(records);
        return false;
    }

    Result<void> check_may_close() const override { return detail::check_may_close(backend_); }
    void stop_events() noexcept override {
        if constexpr (Provides<B, Trait::monitored>)
            if (BackendAccess::lifetime(store_) != nullptr) backend_.stop_events(); // close() deletes the backend
    }
    Result<void> close() override { return store_.close(); }

private:
    S store_;
};

} // namespace kvilt::inline KVILT_ABI::detail
