// The Backend contract as abstract classes. BackendAdapter implements them, and ErasedBackend calls them.
// docs/decisions/0063-implement-database-as-a-type-erased-backend.md
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/backend/catalogue_place.hpp>
#include <kvilt/detail/backend/work_memory_of.hpp>
#include <kvilt/detail/backend/write_count.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/env/call_gate.hpp>

#include <cstdlib>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <type_traits>

namespace kvilt::inline KVILT_ABI {
struct Metrics;
struct Stats;
} // namespace kvilt::inline KVILT_ABI

namespace kvilt::inline KVILT_ABI::detail::engine { // see detail/engine/any_engines.hpp

class AnyHistory;
class AnyLoad;
struct StoreFiles;

} // namespace kvilt::inline KVILT_ABI::detail::engine

namespace kvilt::inline KVILT_ABI::detail::ring { // see detail/admin/backup_nodes.hpp

struct BackupPlaces;
using WriteBackup = detail::FunctionRef<Result<void>(const engine::StoreFiles&, const BackupPlaces&)>;
template <class Cluster>
class RingBackup;

} // namespace kvilt::inline KVILT_ABI::detail::ring

namespace kvilt::inline KVILT_ABI::detail {

// Identifies a type across shared libraries, and without RTTI.
template <class T>
std::string_view type_identity_text() noexcept {
    return KVILT_FUNCTION_SIGNATURE;
}

// A non-owning reference to a callable, valid for one call. Fits in two registers.
template <class... Arguments>
struct Callback {
    template <class Function>
    static Callback to(Function& function) noexcept {
        return {const_cast<void*>(static_cast<const void*>(KVILT_ADDRESS_OF(function))),
                [](void* erased, Arguments... arguments) { (*static_cast<Function*>(erased))(arguments...); }};
    }
    template <class Function>
        requires std::is_function_v<Function>
    static Callback to(Function& function) noexcept {
        return {reinterpret_cast<void*>(&function),
                [](void* erased, Arguments... arguments) { reinterpret_cast<Function*>(erased)(arguments...); }};
    }
    void operator()(Arguments... arguments) const { call(context, arguments...); }

    void* context;
    void (*call)(void*, Arguments...);
};

// Each step stores the entry in `key` and `value`, so that it costs one virtual call instead of three. They
// point to a copy, because another thread may close the store while the caller reads them.
class AnyCursor {
public:
    virtual ~AnyCursor() = default;
    virtual void seek(Bytes target) = 0;
    virtual bool next() = 0;
    virtual bool prev() = 0;
    virtual std::uint64_t count_some(std::uint64_t) { return next(); }
    virtual Result<void> status() const = 0;
    // Returns the value with its deadline, for copying. A transaction's cursors omit the deadline. So does a
    // closed cursor, so check status() afterwards.
    virtual Cell cell() = 0;
    virtual std::optional<std::string> catalogue_entry(Bytes) { return std::nullopt; } // see catalogue_entry_of()
    virtual void attach(CallGate& gate) noexcept = 0;
    // Fills `value` from `uncopied` and resets that, even if the store has been closed since the step.
    virtual void copy_value() noexcept {}

protected:
    friend class ErasedCursor; // the only reader, because `value` may be unfilled

    Bytes key{};
    Bytes value{};
    const char* uncopied = nullptr; // a large value stays in the store until it is needed
};

// The operations that stores and transactions share. `snapshot` is either null or a result of take_snapshot(). Callers
// may use only the capabilities that the adapter was built for. The caller owns any returned pointer.
class AnyBackend {
public:
    AnyBackend(const void* backend, Capabilities capabilities) noexcept : identity(backend), actual(capabilities) {}
    AnyBackend(const AnyBackend&) = delete;
    AnyBackend& operator=(const AnyBackend&) = delete;
    virtual ~AnyBackend() = default;

    virtual Result<void> write(Bytes key, const std::optional<Bytes>& value, const ExpiringWriteOptions& options,
                               const SchemaCheck* schema_check) = 0;
    virtual Result<bool> write_if(Bytes key, const std::optional<Bytes>& value, const Equals& condition,
                                  const ExpiringWriteOptions& options, const SchemaCheck* schema_check) = 0;
    virtual Result<void> commit(const Batch& batch, const WriteOptions& options) = 0;
    virtual Result<bool> commit_if(const Batch& batch, const AllEqual& condition, const WriteOptions& options) = 0;
    // Erases in all shards if `shard` is null.
    virtual Result<void> erase_ranges(const std::size_t* shard, const Batch& ranges, const WriteOptions& options) = 0;
    virtual Result<Deadline> deadline_of(const ExpiringWriteOptions& options) = 0;

    // read() without a snapshot, for callers that need only the value. This is the hottest call, so its arguments and
    // its callback's arguments all fit in registers.
    virtual Result<bool> view_newest(Bytes key, Callback<Bytes> use) const = 0;
    virtual Result<bool> read(Bytes key, const void* snapshot, const Callback<const Record&>& use) const = 0;
    virtual Result<void> read_many(std::span<const Bytes> keys, const void* snapshot,
                                   const Callback<std::size_t, const Record&>& use) const = 0;
    virtual Result<RemainingTtl> ttl(Bytes key, const void* snapshot) const = 0;
    virtual AnyCursor* cursor(Range&& range, const void* snapshot, KeySpace keys) const = 0;
    virtual AnyCursor* shard_cursor(std::size_t shard, Range&& range, const void* snapshot) const = 0;
    virtual std::size_t shard_count() const = 0;
    virtual std::size_t shard_index(Bytes key) const = 0;
    virtual std::shared_ptr<engine::WorkMemory> work_memory() const { return nullptr; }
    virtual const void* take_snapshot() const = 0;
    virtual void release_snapshot(const void* snapshot) const noexcept = 0;

    const void* const identity; // the address of the real backend
    const Capabilities actual;  // the capabilities of the real backend
    CallGate* gate = nullptr;   // set in the objects that an ErasedOwner holds
    // Outlives the real backend: the state that a secondary's transaction reads, or the files of a store in memory.
    std::shared_ptr<const void> keeps_open{};
};

// The snapshot that a gated backend returns from take_snapshot().
struct GatedSnapshot {
    const AnyBackend* backend = nullptr;
    const void* real = nullptr; // null if the gate was closed
    CallGate::Resource resource{this, [](void* erased) noexcept {
                                    const auto& self = *static_cast<GatedSnapshot*>(erased);
                                    if (self.real != nullptr) self.backend->release_snapshot(self.real);
                                }};
};

class AnyTransaction : public AnyBackend {
public:
    using AnyBackend::AnyBackend;

    virtual void hold_back_writers(std::chrono::steady_clock::duration expected) = 0;
    virtual Result<bool> try_commit(const WriteOptions& options) = 0;
    // Only for remote stores: see TransactionBackend.
    virtual Result<void> check_snapshot() const = 0;
    virtual Result<void> run_outside(FunctionRef<Result<void>()> work) = 0;

    virtual void ignore_expiry() = 0;
};

using AcceptRecord = FunctionRef<bool(const Record&)>;

// Owns a store, and is its maintenance interface. Maintenance calls that do not apply to the store are no-ops if they
// have no result to deliver, and otherwise fail. Results that point into the store are valid only while the caller
// holds a pass of the gate.
class AnyOwner : public AnyBackend {
public:
    using AnyBackend::AnyBackend;

    virtual AnyTransaction* begin_transaction() = 0;
    virtual std::shared_ptr<void>& collections_in_use() = 0;
    virtual std::int64_t clock_shift() = 0;
    virtual CataloguePlace catalogue_place() { return {}; }
    virtual WriteCount write_count() { return {}; }
    // See remote::detail::DriverBackend. Other stores return false.
    virtual Result<bool> take_first(const Range&, const SchemaCheck&, AcceptRecord) { return false; }

    virtual Result<void> sync() = 0;
    virtual Result<void> flush() = 0;
    virtual Result<void> compact() = 0;
    virtual Result<void> compact_range(const Range& range) = 0;
    virtual Result<std::uint64_t> approximate_size(const Range& range) const = 0;
    virtual Result<std::uint64_t> verify() const = 0;
    virtual Result<void> resume() = 0;
    virtual Result<void> checkpoint(const std::string& directory) = 0;
    virtual Stats stats() const = 0;
    virtual Result<bool> refresh() { return false; }           // only a secondary can fall behind
    virtual bool apply_foreign_commit(Bytes) { return false; } // see Engine; false if the store is of another kind
    virtual Deadline raise_clock(Deadline) { return 0; }       // see Engine

    // These deliver through a reference, so that their result types need not be complete in every file with a Database.
    virtual Result<void> describe_files(engine::StoreFiles& files) = 0;
    virtual Result<void> begin_load(bool direct_io, std::unique_ptr<engine::AnyLoad>& load) = 0;
    virtual Result<void> open_history(std::unique_ptr<engine::AnyHistory>& history) = 0;
    virtual Result<void> read_metrics(Metrics& metrics) const = 0;

    // These two are for rings. The second sets a BackendRef if the backend has the type that `type` identifies.
    virtual Result<void> back_up_nodes(ring::WriteBackup) { std::abort(); }
    virtual bool share_ring([[maybe_unused]] std::string_view type, [[maybe_unused]] void* ref) { return false; }

    virtual Result<void> check_may_close() const = 0;
    virtual void stop_events() noexcept = 0;
    virtual Result<void> close() = 0;
    virtual void shut_down() noexcept {} // destroys the store behind a gate, without closing it first
};

} // namespace kvilt::inline KVILT_ABI::detail
