// Loads many pairs at once, faster than puts, and all or none of them. <kvilt/kvilt.hpp> does not include it.
// docs/decisions/0035-a-bulk-load-reserves-its-sequence.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/codec/key_argument.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/engine/compaction/install_run.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/collection_access.hpp>
#include <kvilt/detail/table/bulk_run.hpp>
#include <kvilt/detail/table/sort_records.hpp>
#include <kvilt/env/executor.hpp>

#include <algorithm>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt {

struct BulkLoadOptions {
    // For the pairs that are not written yet. Half of them are sorted at a time, and become a file.
    std::size_t memory_bytes_max = 128_MiB;
    // Writes all but the first file (64 MiB) around the system's page cache, if it can. That takes half of the
    // processor time, and what others read stays in memory. But the first look-ups of the new pairs wait for the
    // device. If these come soon, and memory has room for all pairs, choose false.
    bool direct_io = true;
};

namespace detail {

// Checked before all else, so that the compiler begins with the sentence.
template <class S>
struct CanBulkLoad {
    static_assert(!S::template has<Capability::type_erased>,
                  "kvilt: a database has no bulk load, so open its directory as a store, such as kvilt::DefaultStore.");
    static_assert(!S::template has<Capability::replicated>,
                  "kvilt: a store with replicas has no bulk load, because its nodes agree on each key by itself. "
                  "Use put(), from several threads.");
    static_assert(S::template has<Capability::replicated> || S::template has<Capability::tables>,
                  "kvilt: a bulk load writes tables, and this store has none. Use store.apply() with batches of some "
                  "thousand pairs, or add table::Lsm<>.");
};

template <class Engine>
struct BulkRunOf {
    using type = void;
    using Threads = threads::One;
};
template <class P>
    requires P::tables
struct BulkRunOf<engine::Engine<P>> {
    using Threads = typename P::Threads;
    using type = table::BulkRun<typename engine::TablesOf<P>::type, typename P::Threads>;
};

} // namespace detail

// Collects pairs, and adds all of them to the store with commit():
//
//     kvilt::BulkLoad load(store);
//     for (const auto& [word, count] : words) load.put(word, count);
//     load.commit().value();
//
// They replace the values that their keys have. Of several pairs with one key the last one counts. Until commit() the
// store is as before, and so it stays if commit() is never called, fails, or the process ends before.
// Cost: pairs that come in the order of their keys are written once, and take little memory; others are written twice.
// If the store has threads::Many, a thread of its own writes half of these. Other threads may use the store meanwhile;
// during commit() their writes wait for some milliseconds.
// Lifetime: the store may be moved. Closing or destroying it drops the load, which then fails with Errc::closed.
// Exceptions: if a call throws, for example std::bad_alloc or from a codec, the load fails, and commit() says so.
// Threads: one at a time. Several threads may each have a BulkLoad of the same store.
template <class S>
class BulkLoad : detail::CanBulkLoad<S> {
    using Backend = collections::BackendOf<S>;
    using Engine = engine::Engine<typename Backend::Policies>;
    using Run = typename detail::BulkRunOf<Engine>::type;
    using Threads = typename detail::BulkRunOf<Engine>::Threads;

public:
    explicit BulkLoad(S& store, const BulkLoadOptions& options = {})
        : group_bytes_max_(std::min(options.memory_bytes_max / 2, group_bytes_most)),
          group_bytes_(std::min(group_bytes_max_, ordered_bytes)) {
        keep_error(detail::BackendAccess::check(store));
        if (error_) return;
        backend_ = detail::BackendAccess::ref(store);
        abandoner_ = {backend_.lifetime(), [this] { return Abandoner{*this}; }};
        for (std::size_t shard = 0; shard < backend_->engine_count(); ++shard) {
            Engine& engine = backend_->engine_at(shard);
            keep_error(engine.check_writable());
            runs_.push_back(engine::begin_run<Run>(engine, options.direct_io));
        }
    }
    BulkLoad(const BulkLoad&) = delete;
    BulkLoad& operator=(const BulkLoad&) = delete;
    ~BulkLoad() {
        if (creator_.is_current()) return;
        static_cast<void>(worker_.release()); // the thread and the files belong to the parent process
        for (auto& run : runs_) static_cast<void>(run.release());
    }

    /// The result of in(): adds the entries of a map or the rows of a table. The load and the collection must outlive
    /// it.
    template <class Collection>
    class Writer {
    public:
        Writer(BulkLoad& load, const Collection& collection) noexcept : load_(load), collection_(collection) {}

        /// Adds an entry of a map. With TTLs, `options` may set one.
        template <class Map = Collection, class Key = typed::BracedKey<typename Map::KeyType>>
        void put(const Key& key, typename Map::ValueArgument value, const typename Map::PutOptions& options = {}) {
            load_.add_one([&] { load_.keep_error(load_.pairs_.in(collection_).put(key, value, options)); });
        }

        /// Adds a row of a table. A table with indexes must have no rows before, and no row may come twice; otherwise
        /// commit() returns Errc::exists.
        template <class Table = Collection>
        void put(const typename Table::RowType& row) {
            using Access = detail::CollectionAccess;
            static_assert(!Access::has_indexes<Table> || !S::template has<Capability::sharded>,
                          "kvilt: over shards a bulk load is not atomic, and rows could miss index entries. Load the "
                          "rows into a table without indexes, then open it with them, which builds them.");
            load_.add_one([&] {
                if constexpr (Access::has_indexes<Table>) load_.use_indexed(Access::row_prefix(collection_));
                if (!load_.error_) load_.keep_error(Access::load_row(collection_, load_.pairs_, row));
            });
        }

    private:
        BulkLoad& load_;
        const Collection& collection_;
    };

    /// Returns an object that adds to a map or table: `load.in(links).put("k3x", link)`.
    template <class Collection>
    [[nodiscard]] auto in(Collection&& collection) {
        static_assert(detail::IsCollection<std::remove_cvref_t<Collection>> && std::is_lvalue_reference_v<Collection>,
                      "kvilt: the argument of in() must be a variable that holds a kvilt::Map or a kvilt::Table.");
        return Writer<std::remove_cvref_t<Collection>>(*this, collection);
    }

    /// Adds one of the store's own keys. With TTLs, `options` may set one. After an error, which commit() returns, all
    /// puts do nothing.
    template <class Key, class Value>
    void put(const Key& key, const Value& value) {
        add_one([&] { pairs_.put(key, value); });
    }
    template <class Key, class Value, class S_ = S>
        requires(S::template has<Capability::expires>)
    void put(const Key& key, const Value& value, const typename S_::PutOptions& options) {
        add_one([&] {
            const KeyView bytes(key);
            keep_error(check_no_row_key(bytes));
            if (!error_) keep_error(detail::add_put(*backend_, pairs_, bytes, ValueBytes<Value>(value), options));
        });
    }

    // Adds the puts of a batch. Errc::invalid_argument: it also erases something.
    void add(const Batch& batch) {
        add_one([&] { keep_error(batch.check_rows(backend_.get())); });
        add_one([&] {
            for (const auto& fence : batch.fences()) pairs_.require(*fence);
        });
        bool has_deadlines = false;
        batch.for_each([&](const LogRecord& record) { has_deadlines = has_deadlines || !record.stamp().empty(); });
        if (has_deadlines) add_one([&] { begin_deadlines(); });
        batch.for_each([&](const LogRecord& record) {
            add_one([&] {
                if (record.kind() == Kind::put)
                    pairs_.add(record.record());
                else
                    keep_error(
                        failure(Errc::invalid_argument, "bulk load", "it only adds: erase before or afterwards"));
            });
        });
    }

    // The first error so far, for programs that want to stop early.
    [[nodiscard]] Result<void> status() const {
        if (error_) return std::unexpected(*error_);
        return interrupted_ ? interruption() : backend_.check();
    }

    // Adds all pairs to the store. When it returns they survive power loss, and so does all that was written before.
    // The object can do nothing more. Errc::full: the device has no room; the store is as before.
    // In a store with shards, each shard gets its pairs at one moment. An error or a crash during this call may leave
    // some shards without theirs: then load again.
    [[nodiscard]] Result<void> commit() {
        keep_error(status());
        interrupted_ = true; // if the rest throws, the store may have only some of the files, or none
        keep_error(guard_.check(backend_));
        if (creator_.is_current()) {
            if (!error_) write_group(true);
            worker_.reset();
            if (!error_) wait_for_worker();
            if (!error_) keep_error(install());
            runs_.clear();
        }
        interrupted_ = false;
        auto result = status();
        if (!error_)
            error_ = Error{Errc::invalid_argument, 0, "bulk load", "it was committed already: begin another one"};
        return result;
    }

private:
    static constexpr std::size_t group_bytes_most = 512_MiB; // with one more value, it still is a batch
    static constexpr std::size_t ordered_bytes = 1_MiB;      // stay in the processor's cache until they are written

    // Sorted and written as a whole.
    struct Group {
        Batch pairs{};
        std::size_t end = 0;               // of those that belong to it
        std::vector<Sequence> sequences{}; // one for each shard
        bool one_value = false;            // for each key
        bool in_order = false;             // behind the group before, whose run it continues
        bool begun = false;                // the worker has begun to write it
    };

    // Stops the worker and removes the files of the load before the store is closed.
    struct Abandoner {
        BulkLoad& load;
        ~Abandoner() {
            load.worker_.reset();
            load.runs_.clear();
        }
    };

    static Result<void> interruption() {
        return failure(Errc::invalid_argument, "bulk load", "an earlier call has thrown: begin another one");
    }
    void keep_error(Result<void> result) {
        if (!result && !error_) error_ = std::move(result).error();
    }

    // The records may come from another store, as those of a change feed.
    void begin_deadlines() {
        if constexpr (S::template has<Capability::expires>) {
            typename S::PutOptions options{};
            options.expires_in.emplace();
            if (auto begun = backend_->deadline_of(options); !begun)
                keep_error(std::unexpected(std::move(begun).error()));
        } else {
            keep_error(failure(Errc::incompatible, "bulk load",
                               "its values expire: give the store the policy conflict::Expiring"));
        }
    }

    // Every addition goes through here. After an exception, any part of the pair or of its group may be missing, so
    // interrupted_ stays set for good.
    template <class Add>
    [[gnu::always_inline]] void add_one(Add add) {
        if (error_ || interrupted_ || !backend_.is_open()) return;
        interrupted_ = true;
        const std::size_t before = pairs_.bytes().size();
        add();
        if (pairs_.bytes().size() != before) last_at_ = before;
        if (pairs_.bytes().size() >= group_bytes_) [[unlikely]]
            write_group(false);
        interrupted_ = false;
    }

    // Writes the collected pairs, or lets the worker do it if that is idle. Unless they are the last ones, the last
    // pair waits for the next group: that may begin with the same key.
    [[gnu::noinline]] void write_group(bool last) {
        keep_error(creator_.check_is_current());
        keep_error(pairs_.check_rows(backend_.get()));
        keep_error(pairs_.check());
        const std::size_t end = last ? pairs_.bytes().size() : last_at_;
        if (error_ || end == 0) return;
        if (in_order_ && !continues_order(end)) {
            in_order_ = false;
            wait_for_worker(); // which may still write to the run in order
            group_bytes_ = group_bytes_max_;
            if (!last && pairs_.bytes().size() < group_bytes_) return; // collect more, because these must be sorted
        }
        Batch waiting;
        for (std::size_t at = end; at < pairs_.bytes().size(); at += record_at(pairs_, at)->bytes())
            waiting.add(record_at(pairs_, at)->record());
        if (in_order_ && last) wait_for_worker();
        Group group{.end = end, .one_value = !absent_.empty(), .in_order = in_order_};
        for (std::size_t shard = 0; shard < runs_.size(); ++shard)
            group.sequences.push_back(runs_[shard]->next_sequence(published(shard), last));
        for (const auto& fence : pairs_.fences()) fences_.require(*fence);
        std::swap(group.pairs, pairs_);
        if (!error_ && (last || !hand_over(group))) keep_error(write(group));
        std::swap(group.pairs, pairs_);
        pairs_.clear_records();
        waiting.for_each([&](const LogRecord& record) { pairs_.add(record.record()); });
        last_at_ = 0;
    }

    static const LogRecord* record_at(const Batch& batch, std::size_t at) noexcept {
        return reinterpret_cast<const LogRecord*>(batch.bytes().data() + at);
    }

    // Whether each key is above the one before, from the last one of the group before on.
    bool continues_order(std::size_t end) {
        Bytes before = key_last_;
        for (std::size_t at = 0; at < end;) {
            const LogRecord* record = record_at(pairs_, at);
            if (record->key() <= before) return false;
            before = record->key();
            at += record->bytes();
        }
        key_last_ = before;
        return true;
    }
    // As long as all pairs come in order, they are one run.
    Result<void> append(const Group& group) {
        const LogRecord* record = nullptr;
        for (std::size_t at = 0; at < group.end; at += record->bytes()) {
            record = record_at(group.pairs, at);
            const std::size_t shard = backend_->shard_index(record->key());
            KVILT_TRY(runs_[shard]->append(*record, group.sequences[shard]));
        }
        return {};
    }

    // Remembers that this table must have no rows. Looks early, so that the user learns of it soon.
    void use_indexed(Bytes row_prefix) {
        if (error_ || std::find(absent_.begin(), absent_.end(), row_prefix) != absent_.end()) return;
        absent_.emplace_back(row_prefix);
        runs_[0]->refuse_two_values();
        keep_error(engine::check_absent(backend_->engine_at(0), std::span<const std::string>(absent_)));
    }

    // Both threads call this.
    Result<void> write(const Group& group) {
        if (group.in_order) return append(group);
        std::vector<const LogRecord*> records;
        records.reserve(group.pairs.count());
        for (std::size_t at = 0; at < group.end; at += records.back()->bytes())
            records.push_back(record_at(group.pairs, at));
        const auto [in_order, has_two_values] = table::sort_records(records);
        if (has_two_values && group.one_value) return Run::two_values();
        if (runs_.size() == 1) return runs_[0]->write(records, group.sequences[0], in_order);
        std::vector<std::vector<const LogRecord*>> parts(runs_.size());
        for (const LogRecord* record : records) parts[backend_->shard_index(record->key())].push_back(record);
        for (std::size_t shard = 0; shard < parts.size(); ++shard)
            KVILT_TRY(runs_[shard]->write(parts[shard], group.sequences[shard], in_order));
        return {};
    }

    // ---- the worker, which writes one group while the caller collects the next one

    // If the worker is idle, exchanges the group for the one that it has written. A group in order waits for that.
    bool hand_over(Group& group) {
        if constexpr (Threads::many) {
            if (group.in_order) wait_for_worker();
            const std::unique_lock lock(handing_, std::try_to_lock);
            if (!lock || handed_.end != 0) return false;
            if (handed_error_) keep_error(std::unexpected(*handed_error_)); // and drop the group
            if (error_) return true;
            if (!worker_)
                worker_ = backend_->engine_at(0).disk().environment.executor->start([this] { write_handed(); });
            std::swap(group, handed_);
        } else {
            return false;
        }
        worker_->wake(); // without the lock, because it may run at once
        return true;
    }
    void write_handed() {
        const std::lock_guard lock(handing_);
        if (handed_.end == 0) return;
        const bool again = std::exchange(handed_.begun, true); // a group in order may be there in part
        auto written = again && handed_.in_order ? interruption() : write(handed_);
        if (!written && !handed_error_) handed_error_ = std::move(written).error();
        handed_.end = 0;
    }
    void wait_for_worker() {
        write_handed(); // unless the worker has
        if (handed_error_) keep_error(std::unexpected(*handed_error_));
    }

    Result<void> install() {
        const auto finish = [&](std::size_t shard) { return runs_[shard]->finish(published(shard)); };
        for (std::size_t shard = 0; shard < runs_.size(); ++shard) KVILT_TRY(finish(shard));
        [[maybe_unused]] const auto held = hold_back_batches();
        if constexpr (Provides<Backend, Capability::sharded, Capability::syncs>)
            KVILT_TRY(backend_->sync()); // a shard without pairs does not flush
        for (std::size_t shard = 0; shard < runs_.size(); ++shard) {
            Engine& engine = backend_->engine_at(shard);
            for (bool installed = runs_[shard]->empty(); !installed;) {
                KVILT_TRY(finish(shard));
                KVILT_TRY(fences_.check_fences());
                KVILT_TRY_ASSIGN(done, engine::RunInstaller(engine, *runs_[shard], absent_).install());
                installed = done;
            }
        }
        return {};
    }

    Sequence published(std::size_t shard) const { return backend_->engine_at(shard).last_sequence(); }

    // Over shards: a batch, or a checkpoint, is before or after the whole load.
    [[nodiscard]] auto hold_back_batches() {
        if constexpr (Provides<Backend, Capability::sharded>)
            return backend_->hold_back_checkpoints();
        else
            return 0;
    }

    detail::BackendRef<Backend> backend_{};
    std::size_t group_bytes_max_;
    std::size_t group_bytes_;                  // of the next group
    std::vector<std::unique_ptr<Run>> runs_{}; // one for each shard
    Batch pairs_{};                            // the next group
    Batch fences_{};                           // of all groups so far; has no records
    std::size_t last_at_ = 0;                  // where its last pair begins; a row has entries behind it
    std::vector<std::string> absent_{};        // the beginnings of keys that must be new
    bool in_order_ = true;                     // all pairs so far
    std::string key_last_{};                   // of the groups in order
    bool interrupted_ = false;                 // by an exception
    std::optional<Error> error_{};
    collections::WriteGuard<S> guard_{};
    detail::CreatorProcess creator_{};

    [[no_unique_address]] typename Threads::Mutex handing_{}; // guards the next two; held while the worker writes
    Group handed_{};                                          // is written if `end` is 0
    std::optional<Error> handed_error_{};
    std::unique_ptr<Worker> worker_{}; // uses the members above
    detail::Lease<Abandoner> abandoner_{};
};

} // namespace kvilt
