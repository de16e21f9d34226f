// Bulk loading: ingests many entries by writing SSTables directly. <kvilt/kvilt.hpp> does not include this header.
// docs/decisions/0035-bulk-load-by-writing-sstables-with-reserved-sequence-numbers.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/batch.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/core/containers/pages.hpp>
#include <kvilt/detail/engine/any_engines.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/collection_access.hpp>
#include <kvilt/detail/table/sort_records.hpp>
#include <kvilt/env/executor.hpp>
#include <kvilt/front/batch_writer.hpp>

#include <algorithm>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Options for BulkLoad.
struct BulkLoadOptions {
    /// The most memory, in bytes, for buffering and sorting entries that have not been written yet.
    ///
    /// The load may get less, because all loads into a store share a quarter of its memory budget. Unsorted input is
    /// sorted and written in chunks of half the memory, up to 512 MiB. More memory means fewer chunks to merge.
    std::size_t memory_bytes_max = 128_MiB;
    /// If true, only the first file (64 MiB) is written through the page cache. Later files use direct I/O where the
    /// system supports it, unless the memory budget leaves the load less than 2 MiB per shard.
    ///
    /// This halves the CPU time and avoids evicting other data, but the first reads of the new entries go to disk. Set
    /// it to false if you will read the entries soon and they all fit in memory.
    bool direct_io = true;
};

namespace detail {

// Instantiated first, so that these messages are the first compiler errors.
template <class S>
struct CanBulkLoad {
    static_assert(!detail::collections::Has<S, ext::Trait::type_erased> ||
                      detail::collections::Has<S, Capability::syncs>,
                  "kvilt: a bulk load needs a Database, or a BasicDatabase with Capability::syncs.");
    static_assert(!detail::collections::Has<S, Capability::replicated>,
                  "kvilt: a replicated store does not support bulk loads, because it replicates each key separately. "
                  "Call put() from several threads instead.");
    static_assert(detail::collections::Has<S, Capability::replicated> ||
                      detail::collections::Has<S, Capability::sstables>,
                  "kvilt: a bulk load writes SSTables, and this store has none. Add table::Lsm<>, or use store.apply() "
                  "with batches of a few thousand entries.");
    static_assert(detail::collections::Has<S, Capability::replicated> || !has_custom_tables<S>,
                  "kvilt: a bulk load cannot write the files of a custom table policy. Use table::Lsm<>, or use "
                  "store.apply() with batches of a few thousand entries.");
};

} // namespace detail

/// Loads many entries into a Database or an LSM store by writing SSTables directly, which is faster than individual
/// puts.
///
///     kvilt::BulkLoad load(store);
///     for (const auto& [word, count] : words) load.put(word, count);
///     load.commit().value();
///
/// Loaded entries replace any existing values, and if a key is added more than once, the last value wins. The store
/// does not change until commit(), so abandoning the load, or crashing before the commit, has no effect on it.
///
/// **Cost.** Entries added in key order are written once and need little memory; unsorted entries are written twice,
/// or more often if there are too many chunks to merge at once within the memory budget.
/// With threads::Many, a background thread does part of the writing. Other threads can use the store during the load,
/// though their writes wait for a few milliseconds per shard during commit().
///
/// **Errors.** The functions that add entries do not return errors. After the first error they do nothing, and status()
/// and commit() report it. An exception, such as `std::bad_alloc` or one thrown by a codec, also fails the load.
///
/// **Lifetime.** The store may be moved during the load. Closing or destroying it discards the load, which then fails
/// with Errc::closed.
///
/// **Thread safety.** Only one thread at a time may use a BulkLoad, but several threads can each run their own on the
/// same store.
template <class S>
class BulkLoad : detail::CanBulkLoad<S> {
    using Backend = detail::collections::BackendOf<S>;
    using Threads =
        std::conditional_t<detail::collections::Has<S, Capability::threads_many>, threads::Many, threads::One>;
    static constexpr bool is_supported = detail::collections::Has<S, Capability::sstables> &&
                                         !detail::collections::Has<S, Capability::replicated> &&
                                         !detail::has_custom_tables<S>;

public:
    /// Starts a load into `store`. If the store is closed or read-only, or is a Database that wraps a store without
    /// SSTables of its own, status() and commit() report the error.
    explicit BulkLoad(S& store, const BulkLoadOptions& options = {})
        : group_bytes_max_(std::min(options.memory_bytes_max / 2, group_bytes_most)) {
        keep_error(detail::BackendAccess::check(store));
        if (error_) return;
        backend_ = detail::BackendAccess::ref(store);
        const auto pass = backend_.enter();
        abandoner_ = {backend_.lifetime(), [this] { return detail::CallGate::Resource(this, &abandon); }};
        if (pass) abandoner_->attach(detail::gate_of(*backend_));
        if constexpr (is_supported) keep_error(detail::maintenance_of(*backend_).begin_load(options.direct_io, runs_));
        if (runs_) size_next_group();
    }
    /// A load cannot be copied or moved.
    BulkLoad(const BulkLoad&) = delete;
    /// A load cannot be assigned.
    BulkLoad& operator=(const BulkLoad&) = delete;
    /// Discards the load and deletes its files, unless it was committed.
    ~BulkLoad() {
        if (creator_.is_current()) return;
        static_cast<void>(worker_.release()); // the thread and the files belong to the parent process
        static_cast<void>(runs_.release());
    }

    /// Adds entries to a map, or rows to a table, as part of a load. The load and the collection must outlive it.
    template <class Collection>
    class Writer {
    public:
        /// Creates a writer for `collection`. Applications call BulkLoad::in() instead.
        Writer(BulkLoad& load, const Collection& collection) noexcept : load_(load), collection_(collection) {}

        /// Adds an entry to the map. If the store supports TTLs, `options` can set one.
        template <class Map = Collection, class Key = detail::codec::BracedKey<typename Map::KeyType>>
        void put(const Key& key, typename Map::ValueArgument value, const typename Map::PutOptions& options = {}) {
            load_.add_one([&] { load_.keep_error(load_.pairs_.in(collection_).put(key, value, options)); });
        }

        /// Adds a row to the table.
        ///
        /// If the table has indexes, it must be empty and no row may be added twice; otherwise commit() fails with
        /// Errc::exists. A load does not assign AutoIncrement ids: if the row's id is 0, commit() fails with
        /// Errc::invalid_argument.
        template <class Table = Collection>
        void put(const typename Table::RowType& row) {
            using Access = detail::CollectionAccess;
            static_assert(!Access::has_indexes<Table> || !detail::collections::Has<S, Capability::sharded> ||
                              detail::collections::Has<S, ext::Trait::type_erased>,
                          "kvilt: a bulk load cannot check indexes across shards. "
                          "Load into a table without indexes, then reopen it with the indexes to build them.");
            load_.add_one([&] {
                if constexpr (Access::has_indexes<Table>) load_.use_indexed_table(collection_);
                [[maybe_unused]] const std::size_t at = load_.pairs_.bytes().size();
                if (!load_.error_) load_.keep_error(Access::load_row(collection_, load_.pairs_, row));
                if constexpr (Access::has_sequence<Table>) load_.note_id(collection_, at);
            });
        }

    private:
        BulkLoad& load_;
        const Collection& collection_;
    };

    /// Returns a Writer that loads into a map or table: `load.in(links).put("k3x", link)`.
    template <class Collection>
    [[nodiscard]] auto in(Collection&& collection) {
        static_assert(detail::IsCollection<std::remove_cvref_t<Collection>> && std::is_lvalue_reference_v<Collection>,
                      "kvilt: the argument of in() must be a variable that holds a kvilt::Map or a kvilt::Table.");
        return Writer<std::remove_cvref_t<Collection>>(*this, collection);
    }

    /// Adds an entry to the store's own key space. Any error is reported by status() and commit().
    template <class Key, class Value>
    void put(const Key& key, const Value& value) {
        add_one([&] { pairs_.put(key, value); });
    }
    /// Adds an entry with a TTL to the store's own key space. The TTL starts at this call, not at commit().
    template <class Key, class Value, class S_ = S>
        requires(detail::collections::Has<S, Capability::expires>)
    void put(const Key& key, const Value& value, const typename S_::PutOptions& options) {
        add_one([&] {
            const KeyView bytes(key);
            keep_error(detail::check_no_row_key(bytes));
            if (options.sync) keep_error(detail::sync_in_batch());
            if (!error_)
                keep_error(detail::add_put(*backend_, pairs_, bytes, detail::ValueBytes<Value>(value), options));
        });
    }

    /// Adds all puts in `batch`. If the batch contains an erase, the load fails with Errc::invalid_argument.
    void add(const Batch& batch) {
        add_one([&] { keep_error(batch.check_entries(detail::identity_of(*backend_))); });
        add_one([&] {
            for (const auto& schema_check : batch.schema_checks()) schema_checks_.require(*schema_check);
        });
        bool has_deadlines = false;
        batch.for_each([&](const ext::LogRecord& record) { has_deadlines = has_deadlines || !record.stamp().empty(); });
        if (has_deadlines) add_one([&] { begin_deadlines(); });
        batch.for_each([&](const ext::LogRecord& record) {
            add_one([&] {
                if (batch.completion() != nullptr) {
                    pairs_.set_completion(batch.completion());
                    for (const auto& schema_check : batch.schema_checks()) pairs_.require(*schema_check);
                }
                if (record.kind() == RecordKind::put)
                    pairs_.add(record.record());
                else
                    keep_error(failure(Errc::invalid_argument, "bulk load",
                                       "a bulk load cannot erase keys: erase them before or after the load"));
            });
        });
    }

    /// Returns the first error so far, so that you can abandon a failed load early.
    ///
    /// @retval other The same codes as commit(): Errc::invalid_argument, Errc::exists, Errc::conflict,
    ///     Errc::incompatible, Errc::locked, Errc::not_found, Errc::read_only, Errc::full, Errc::io, Errc::corruption,
    ///     Errc::closed.
    [[nodiscard]] Result<void> status() const {
        if (error_) return std::unexpected(*error_);
        return interrupted_ ? interruption() : backend_.check();
    }

    /// Atomically adds all loaded entries to the store. The object cannot be used again afterwards.
    ///
    /// On success, the entries and all earlier writes are durable against power loss. On failure, the store is
    /// unchanged, except that an AutoIncrement table may skip the loaded ids. If the failure has made the store
    /// read-only, the whole load may have reached the disk, like any failed write. A secondary or a reopened store can
    /// then have it, unless Maintenance::resume() succeeds first.
    ///
    /// @retval Errc::invalid_argument An entry is too large or has a reserved key, a batch contained an erase, an
    ///     earlier call threw an exception, the load was already committed, or this thread is running a transaction on
    ///     the store.
    /// @retval Errc::exists A table with indexes was not empty, or a primary key or unique index value was added twice.
    /// @retval Errc::conflict The schema or indexes of a map or table changed during the load.
    /// @retval Errc::incompatible The entries have TTLs but the store does not support them, or a table has an index
    ///     that this program does not declare and the load cannot maintain; or a Database wraps a sharded store, and a
    ///     table has indexes.
    /// @retval Errc::locked A collection is being migrated.
    /// @retval Errc::not_found A collection was dropped.
    /// @retval Errc::read_only The store was opened read-only, or an earlier write failed.
    /// @retval Errc::full There is not enough disk space or memory.
    /// @retval Errc::io A file operation failed.
    /// @retval Errc::corruption A file that had to be read is damaged.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<void> commit() {
        const auto pass = backend_.enter();
        keep_error(status());
        keep_error(pass.check());
        interrupted_ = true; // stays set after an exception, which may leave incomplete files
        keep_error(backend_.check(detail::Access::write));
        if (pass && creator_.is_current()) {
            if (!error_) write_group(true);
            worker_.reset();
            if (!error_) wait_for_worker();
            free_buffer(std::move(pairs_));
            free_buffer(std::move(handed_.pairs));
            if (!error_) keep_error(install());
            runs_.reset();
        }
        interrupted_ = false;
        auto result = error_ ? status() : Result<void>();
        if (!error_)
            error_ = Error{Errc::invalid_argument, 0, "bulk load", "the load was already committed: start a new one"};
        return result;
    }

private:
    // Small enough that a full group plus one more value still fits within the size limit of a batch.
    static constexpr std::size_t group_bytes_most = 512_MiB;
    // The group size for sorted input, small enough for a group to stay in the CPU cache until it is written.
    static constexpr std::size_t ordered_bytes = 1_MiB;
    // The memory per entry for sorting a group, and then for building the filter of its SSTable.
    static constexpr std::size_t sort_bytes = 40;

    // A chunk of entries that is sorted and written as a unit.
    struct Group {
        Batch pairs{};
        std::size_t end = 0;               // the offset in `pairs` at which this group ends
        std::vector<Sequence> sequences{}; // one for each shard
        bool one_value = false;            // if true, duplicate keys are an error
        bool in_order = false;             // the keys are sorted and come after the previous group's keys
        bool begun = false;                // the worker has started writing this group
    };

    // The row with the largest id that the load adds to an AutoIncrement table.
    struct LastRow {
        std::string key;
        std::function<Result<void>(Bytes)> raise_sequence;
    };

    // Stops the worker and removes the files of the load before the store is closed.
    static void abandon(void* load) noexcept {
        static_cast<BulkLoad*>(load)->worker_.reset();
        static_cast<BulkLoad*>(load)->runs_.reset();
    }

    static Result<void> interruption() {
        return failure(Errc::invalid_argument, "bulk load", "an earlier call threw an exception: start a new load");
    }
    void keep_error(Result<void> result) {
        if (!result && !error_) keep_first_error(result.error());
    }
    // The engine reports a duplicate by its key: see AnyLoad::require_absent().
    [[KVILT_COLD, KVILT_NOINLINE]] void keep_first_error(Error& error) {
        const std::string key = std::exchange(error_.emplace(std::move(error)).constraint, {});
        for (const auto& [key_prefix, name] : constraints_)
            if (key.starts_with(key_prefix)) error_->subject += " in " + (error_->constraint = name);
    }

    // Enables TTLs in this store before adding raw records with deadlines, such as those from a change feed.
    void begin_deadlines() {
        if constexpr (detail::collections::Has<S, Capability::expires>) {
            typename S::PutOptions options{};
            options.expires_in.emplace();
            if (auto begun = backend_->deadline_of(options); !begun.ok())
                keep_error(std::unexpected(std::move(begun).error()));
        } else {
            keep_error(failure(Errc::incompatible, "bulk load",
                               "the entries have TTLs: add the policy conflict::Expiring to the store"));
        }
    }

    // The common path for adding an entry. It sets interrupted_ and clears it on success. The flag stays set after an
    // exception, which may have left the entry or its group incomplete.
    template <class Add>
    [[KVILT_ALWAYS_INLINE]] void add_one(Add add) {
        if (error_ || interrupted_ || !backend_.is_open()) return;
        const detail::CallGate::Pass pass(detail::gate_of(backend_.unchecked()));
        if (!pass) return;
        interrupted_ = true;
        const std::size_t before = pairs_.bytes().size();
        add();
        if (pairs_.completion() != nullptr) [[unlikely]]
            complete_row(before);
        if (pairs_.bytes().size() != before) last_at_ = before;
        if (is_group_full()) [[unlikely]]
            write_group(false);
        interrupted_ = false;
    }

    bool is_group_full() const noexcept {
        return pairs_.bytes().size() + (in_order_ ? 0 : pairs_.count() * sort_bytes) >= group_bytes_;
    }

    // Reserves memory for two groups: one is filled while the worker writes the other.
    void size_next_group() noexcept {
        group_bytes_ =
            runs_->reserve_memory(2 * (in_order_ ? std::min(group_bytes_max_, ordered_bytes) : group_bytes_max_)) / 2;
    }

    // A buffer that grows is in memory twice while it is copied. The margin is for the entry that ends the group.
    void allocate_group() { pairs_.reserve_bytes(group_bytes_ + group_bytes_ / 4); }

    // Gives the memory of written entries back to the system, which the allocator might not do.
    static void discard_from(const Batch& written, std::size_t at) noexcept {
        if (const Bytes bytes = written.bytes(); at < bytes.size())
            detail::discard_pages(bytes.data() + at, bytes.size() - at);
    }
    static void free_buffer(Batch written) noexcept { discard_from(written, 0); }

    // Takes note of the row at offset `at`, unless it was refused.
    template <class Table>
    void note_id(const Table& table, std::size_t at) {
        using Access = detail::CollectionAccess;
        if (error_ || at == pairs_.bytes().size()) return;
        const Bytes key = record_at(pairs_, at)->key();
        for (LastRow& last : last_rows_) {
            if (!last.key.starts_with(Access::row_prefix(table))) continue;
            if (key > last.key) last.key = key;
            return;
        }
        last_rows_.push_back({std::string(key), [table](Bytes row) { return Access::raise_sequence(table, row); }});
    }

    // Gives the row at offset `at` the fields and index entries that the program does not declare.
    [[KVILT_COLD, KVILT_NOINLINE]] void complete_row(std::size_t at) {
        const Batch row = pairs_.split_off(at);
        for (const auto& schema_check : row.schema_checks()) schema_checks_.require(*schema_check);
        const auto read = [&](Bytes key, detail::StoredValue& value) {
            return detail::read_stored(*backend_, key, {}, value);
        };
        const auto keep = [&](const Batch& completed, const ext::AllEqual&, Bytes indexed) -> Result<bool> {
            if (!indexed.empty() && runs_->shards() != 1)
                return failure(Errc::incompatible, "bulk load",
                               "the table has an index, which a load cannot check across shards: call drop_index()");
            if (!indexed.empty()) use_indexed(indexed);
            completed.for_each([&](const ext::LogRecord& record) {
                if (record.kind() == RecordKind::put) pairs_.add(record.record()); // an indexed table must be empty
            });
            return true;
        };
        keep_error(pairs_.check_entries(detail::identity_of(*backend_)));
        if (!error_) keep_error(row.completion()(row, {read, keep}));
    }

    // Writes the buffered entries, or hands them to the worker if it is idle. Unless this is the last group, the final
    // entry is held back, because the next group may start with the same key.
    [[KVILT_NOINLINE]] void write_group(bool last) {
        keep_error(creator_.check_is_current());
        keep_error(pairs_.check_entries(detail::identity_of(*backend_)));
        keep_error(pairs_.check());
        const std::size_t end = last ? pairs_.bytes().size() : last_at_;
        if (error_ || end == 0) return;
        if (in_order_ && !continues_order(end)) {
            in_order_ = false;
            wait_for_worker(); // the worker may still be appending to the sorted run
            if (!error_) keep_error(runs_->end_appending());
            size_next_group();
            if (!last && !is_group_full()) return allocate_group(); // unsorted input uses larger groups
        }
        Batch waiting;
        for (std::size_t at = end; at < pairs_.bytes().size(); at += record_at(pairs_, at)->bytes())
            waiting.add(record_at(pairs_, at)->record());
        if (in_order_ && last) wait_for_worker();
        Group group{
            .end = end, .sequences = runs_->next_sequences(last), .one_value = !absent_.empty(), .in_order = in_order_};
        for (const auto& schema_check : pairs_.schema_checks()) schema_checks_.require(*schema_check);
        std::swap(group.pairs, pairs_);
        if (!error_ && (last || !hand_over(group))) keep_error(write(group));
        std::swap(group.pairs, pairs_);
        if (last) return;
        size_next_group();
        discard_from(pairs_, group_bytes_ + group_bytes_ / 4); // other loads may have started
        pairs_.clear_records();
        allocate_group();
        waiting.for_each([&](const ext::LogRecord& record) { pairs_.add(record.record()); });
        last_at_ = 0;
    }

    static const ext::LogRecord* record_at(const Batch& batch, std::size_t at) noexcept {
        return reinterpret_cast<const ext::LogRecord*>(batch.bytes().data() + at);
    }

    // Whether the keys are strictly increasing, starting from the last key of the previous group.
    bool continues_order(std::size_t end) {
        Bytes before = key_last_;
        for (std::size_t at = 0; at < end;) {
            const ext::LogRecord* record = record_at(pairs_, at);
            if (record->key() <= before) return false;
            before = record->key();
            at += record->bytes();
        }
        key_last_ = before;
        return true;
    }

    // Records that the table with this row prefix must be empty when the load commits. Also checks right away, so that
    // a load into a non-empty table fails early.
    void use_indexed(Bytes row_prefix) {
        if (error_ || std::find(absent_.begin(), absent_.end(), row_prefix) != absent_.end()) return;
        absent_.emplace_back(row_prefix);
        if (runs_->shards() == 1) return keep_error(runs_->require_absent(row_prefix));
        keep_error(failure(Errc::incompatible, "bulk load",
                           "a load cannot check indexes across shards: load into "
                           "a table without indexes, then reopen it with the indexes to build them"));
    }

    template <class Table>
    void use_indexed_table(const Table& table) {
        const std::size_t known = absent_.size();
        use_indexed(detail::CollectionAccess::row_prefix(table));
        if (!error_ && absent_.size() != known) detail::CollectionAccess::list_constraints(table, constraints_);
    }

    // Called by both the loading thread and the worker.
    Result<void> write(const Group& group) {
        // While the input stays sorted, all entries go into a single run.
        if (group.in_order) return runs_->append(group.pairs.bytes().substr(0, group.end), group.sequences);
        std::vector<const ext::LogRecord*> records;
        records.reserve(group.pairs.count());
        for (std::size_t at = 0; at < group.end; at += records.back()->bytes())
            records.push_back(record_at(group.pairs, at));
        const auto [in_order, duplicate] = table::detail::sort_records(records);
        return runs_->write(records, group.sequences, in_order, group.one_value ? duplicate : nullptr);
    }

    // ---- the worker, which writes one group while the caller fills the next

    // Hands `group` to the worker by swapping it with the group that the worker has finished. If the worker is
    // busy, the call waits if `group` is sorted, and otherwise returns false. It also returns false if there is no
    // thread for the worker.
    bool hand_over(Group& group) {
        if constexpr (Threads::many) {
            if (group.in_order) wait_for_worker();
            const std::unique_lock lock(handing_, std::try_to_lock);
            if (!lock || handed_.end != 0) return false;
            if (handed_error_) keep_error(std::unexpected(*handed_error_)); // after an error, `group` is discarded
            if (error_) return true;
            if (!detail::start_worker(worker_, runs_->executor(), [this] { write_handed(); })) return false;
            std::swap(group, handed_);
        } else {
            return false;
        }
        worker_->wake(); // outside the lock, because the worker may run immediately
        return true;
    }
    void write_handed() {
        const std::lock_guard lock(handing_);
        if (handed_.end == 0) return;
        // If an earlier attempt was interrupted, part of a sorted group may already be in the run, so the group cannot
        // be written again.
        const bool again = std::exchange(handed_.begun, true);
        auto written = again && handed_.in_order ? interruption() : write(handed_);
        if (!written && !handed_error_) handed_error_ = std::move(written).error();
        handed_.end = 0;
    }
    void wait_for_worker() {
        write_handed(); // does nothing if the worker has already written the group
        if (handed_error_) keep_error(std::unexpected(*handed_error_));
    }

    Result<void> install() {
        KVILT_TRY(runs_->finish());
        KVILT_TRY(schema_checks_.check_schemas());
        for (const LastRow& last : last_rows_) KVILT_TRY(last.raise_sequence(last.key));
        return runs_->install(schema_checks_);
    }

    detail::BackendRef<Backend> backend_{};
    std::size_t group_bytes_max_;
    std::size_t group_bytes_ = 0;                     // the target size of the next group
    std::unique_ptr<detail::engine::AnyLoad> runs_{}; // one for each shard
    Batch pairs_{};                                   // the group being filled
    Batch schema_checks_{};                           // the schema checks of all groups so far; holds no records
    std::size_t last_at_ = 0;                         // offset of the last entry added; a row's index entries follow it
    std::vector<std::string> absent_{};               // key prefixes that must not exist in the store
    std::vector<std::pair<std::string, std::string>> constraints_{}; // the key prefix and the name of each
    std::vector<LastRow> last_rows_{};
    bool in_order_ = true;     // all entries so far were added in key order
    std::string key_last_{};   // the last key of the sorted groups
    bool interrupted_ = false; // a call has thrown an exception
    std::optional<Error> error_{};
    detail::CreatorProcess creator_{};

    // Guards handed_ and handed_error_. The worker holds it while writing.
    [[KVILT_NO_UNIQUE_ADDRESS]] typename Threads::Mutex handing_{};
    Group handed_{}; // the worker's group; its `end` is reset to 0 once it has been written
    std::optional<Error> handed_error_{};
    std::unique_ptr<Worker> worker_{}; // uses the members above
    detail::Lease<detail::CallGate::Resource> abandoner_{};
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
