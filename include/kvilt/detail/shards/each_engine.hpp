// Implements the classes in detail/engine/any_engines.hpp once, for an engine, a router or their monitored wrappers.
#pragma once

#include <kvilt/detail/engine/any_engines.hpp>
#include <kvilt/detail/engine/compaction/install_run.hpp>
#include <kvilt/detail/engine/live_files.hpp>
#include <kvilt/detail/engine/read/commit_reader.hpp>
#include <kvilt/detail/shards/load_marker.hpp>

#include <algorithm>
#include <atomic>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI {
struct Metrics;
} // namespace kvilt::inline KVILT_ABI

namespace kvilt::inline KVILT_ABI::table::detail {

template <class Tables, ThreadsTag Threads>
class BulkRun; // detail/table/bulk_run.hpp, which <kvilt/table/lsm.hpp> includes

} // namespace kvilt::inline KVILT_ABI::table::detail

namespace kvilt::inline KVILT_ABI::detail {

// In a sharded store, blocks cross-shard batches and checkpoints while the result exists.
template <class B>
[[nodiscard]] auto hold_back_batches([[maybe_unused]] B& backend) {
    if constexpr (Provides<B, Capability::sharded>)
        return backend.hold_back_checkpoints();
    else
        return 0;
}

template <class B>
class LoadOf final : public engine::AnyLoad {
    using P = typename B::Policies;
    using Run = table::detail::BulkRun<typename engine::TablesOf<P>::type, typename P::Threads>;
    using Installer = engine::RunInstaller<P, Run>;

public:
    LoadOf(B& backend, bool direct_io) : backend_(backend), memory_(*backend.engine_at(0).work_memory()) {
        for (std::size_t shard = 0; shard < backend.engine_count(); ++shard)
            runs_.push_back(engine::begin_run<Run>(backend.engine_at(shard), direct_io));
    }

    std::size_t shards() const noexcept override { return runs_.size(); }
    Executor& executor() const noexcept override { return *backend_.engine_at(0).disk().environment.executor; }

    // Sorted input has an unfinished SSTable in every shard, and gains little from large groups. Unsorted input has one
    // for each of the two threads that call write().
    std::size_t reserve_memory(std::size_t wanted_bytes) noexcept override {
        const std::size_t for_files =
            is_appending_ ? shards() * Run::wanted_bytes(appended_max_.load()) : 2 * Run::buffer_bytes_max;
        const std::size_t granted = memory_.resize(wanted_bytes + for_files);
        const std::size_t for_groups =
            std::min(wanted_bytes, is_appending_ ? granted / 4 : granted - std::min(granted / 8, for_files));
        bytes_per_file_.store((granted - for_groups) / (is_appending_ ? shards() : 2));
        return for_groups;
    }

    std::vector<Sequence> next_sequences(bool is_last) override {
        std::vector<Sequence> sequences;
        for (std::size_t shard = 0; shard < runs_.size(); ++shard)
            sequences.push_back(runs_[shard]->next_sequence(published(shard), is_last));
        return sequences;
    }

    Result<void> append(Bytes records, std::span<const Sequence> sequences) override {
        make_room();
        for (const auto& run : runs_) KVILT_TRY(run->limit_memory(bytes_per_file_.load()));
        while (!records.empty()) {
            const auto& record = *reinterpret_cast<const LogRecord*>(records.data());
            const std::size_t shard = backend_.shard_index(record.key());
            KVILT_TRY(runs_[shard]->append(record, sequences[shard]));
            records.remove_prefix(record.bytes());
        }
        for (const auto& run : runs_) appended_max_.store(std::max(appended_max_.load(), run->appended_entries()));
        return {};
    }

    Result<void> end_appending() override {
        is_appending_ = false;
        for (const auto& run : runs_) KVILT_TRY(run->end_appending());
        return {};
    }

    Result<void> write(std::span<const LogRecord* const> records, std::span<const Sequence> sequences, bool in_order,
                       const LogRecord* duplicate) override {
        if (duplicate != nullptr) return Run::two_values(duplicate->key());
        make_room();
        if (runs_.size() == 1) return runs_[0]->write(records, sequences[0], in_order, bytes_per_file_.load());
        if constexpr (Provides<B, Capability::sharded>) {
            std::vector<std::vector<const LogRecord*>> parts(runs_.size());
            for (const LogRecord* record : records) parts[backend_.shard_index(record->key())].push_back(record);
            for (std::size_t shard = 0; shard < parts.size(); ++shard)
                KVILT_TRY(runs_[shard]->write(parts[shard], sequences[shard], in_order, bytes_per_file_.load()));
        }
        return {};
    }

    Result<void> require_absent(Bytes prefix) override {
        absent_.emplace_back(prefix);
        runs_[0]->refuse_two_values();
        return engine::check_absent(backend_.engine_at(0), std::span<const std::string>(absent_));
    }

    Result<void> finish() override {
        make_room();
        KVILT_TRY(end_appending());
        const std::size_t bytes = memory_.resize(memory_.equal_bytes());
        for (std::size_t shard = 0; shard < runs_.size(); ++shard) {
            KVILT_TRY(runs_[shard]->limit_memory(bytes));
            KVILT_TRY(runs_[shard]->finish(published(shard)));
        }
        return {};
    }

    Result<void> install(const Batch& schema_checks) override {
        [[maybe_unused]] const auto held = detail::hold_back_batches(backend_);
        if constexpr (Provides<B, Capability::sharded, Capability::syncs>) {
            // Sync explicitly, because a shard that received no entries is not flushed by the load.
            KVILT_TRY(backend_.sync());
        } else if constexpr (Provides<B, Capability::syncs>) {
            if (runs_[0]->empty()) return backend_.sync();
        }
        return install_runs(schema_checks);
    }

private:
    // The history of the change feed yields to a load as it does to a compaction.
    void make_room() {
        for (std::size_t shard = 0; shard < runs_.size(); ++shard)
            backend_.engine_at(shard).state().fit_history(runs_[shard]->grouped_bytes());
    }

    Result<void> install_runs(const Batch& schema_checks) {
        for (;;) {
            typename Installer::Group all;
            std::vector<shards::LoadMarker::Part> parts(runs_.size());
            for (std::size_t shard = 0; shard < runs_.size(); ++shard) {
                Run& run = *runs_[shard];
                if (run.empty()) continue;
                KVILT_TRY(run.finish(published(shard)));
                parts[shard] = {run.sequence_lowest(), run.sequence_highest()};
                all.push_back(std::make_unique<Installer>(backend_.engine_at(shard), run, absent_));
            }
            if (all.empty()) return {};
            KVILT_TRY(schema_checks.check_schemas());
            KVILT_TRY_ASSIGN(installed, Installer::install(all, [&] { return record(all, parts); }));
            if (installed) return {};
        }
    }

    // Edits all manifests or none: see LoadMarker. Installer::install() holds the locks.
    Result<void> record(const typename Installer::Group& all,
                        [[maybe_unused]] std::span<const shards::LoadMarker::Part> parts) KVILT_UNCHECKED {
        if constexpr (!Provides<B, Capability::sharded>) {
            return all.front()->record();
        } else {
            const shards::LoadMarker marker(*backend_.disk().environment.files, backend_.disk().directory);
            Result<void> done = engine::without_exceptions([&] { return marker.create(parts); });
            for (const auto& one : all)
                if (done) done = one->record();
            Result<void> settled;
            for (std::size_t n = all.size(); !done && n-- > 0;) // the last ones free space without needing any
                if (auto undone = all[n]->undo(); settled) settled = std::move(undone);
            if (settled) settled = engine::without_exceptions([&] { return marker.remove(); });
            for (std::size_t shard = 0; !done && !settled && shard < shards(); ++shard)
                backend_.engine_at(shard).state().health.reject_writes_after(settled.error());
            return done;
        }
    }

    Sequence published(std::size_t shard) const { return backend_.engine_at(shard).last_sequence(); }

    B& backend_;
    engine::WorkMemory::Share memory_;
    bool is_appending_ = true;
    // Atomic, because reserve_memory() runs concurrently with append() and write().
    std::atomic<std::size_t> bytes_per_file_{0}; // the memory for each unfinished SSTable
    std::atomic<std::size_t> appended_max_{0};   // the most entries that one has had
    std::vector<std::unique_ptr<Run>> runs_{};   // one for each shard
    std::vector<std::string> absent_{};
};

template <class B>
class HistoryOf final : public engine::AnyHistory {
    using P = typename B::Policies;

public:
    explicit HistoryOf(B& backend) noexcept : backend_(backend) {}

    std::size_t shards() const noexcept override { return backend_.engine_count(); }
    std::size_t shard_index(Bytes key) const override { return backend_.shard_index(key); }
    Clock& clock() const noexcept override { return *backend_.engine_at(0).disk().environment.clock; }

    bool is_on() const noexcept override {
        for (std::size_t shard = 0; shard < shards(); ++shard)
            if (!log_of(shard).history().is_on()) return false;
        return true;
    }

    Result<void> claim() override {
        for (std::size_t shard = 0; shard < shards(); ++shard) {
            if (log_of(shard).history().has_unsaved_timeline()) { // the store was opened on a full disk
                KVILT_TRY(backend_.engine_at(shard).resume_if_disk_was_full());
                KVILT_TRY(backend_.engine_at(shard).check_writable());
            }
            KVILT_TRY(log_of(shard).claim_history());
        }
        return {};
    }

    // Works on a full disk too, because it only deletes files.
    Result<void> discard() override {
        if (backend_.opened_read_only()) return backend_.engine_at(0).check_writable();
        for (std::size_t shard = 0; shard < shards(); ++shard) KVILT_TRY(log_of(shard).discard_history());
        return {};
    }

    std::vector<Sequence> last_sequences() const override {
        std::vector<Sequence> last;
        if constexpr (Provides<B, Capability::sharded>) {
            std::vector<std::unique_lock<typename engine::State<P>::WriterMutex>> locks;
            for (std::size_t shard = 0; shard < shards(); ++shard)
                locks.emplace_back(backend_.engine_at(shard).state().writer);
            for (std::size_t shard = 0; shard < shards(); ++shard)
                last.push_back(backend_.engine_at(shard).last_sequence());
        } else {
            last.push_back(backend_.engine_at(0).last_sequence());
        }
        return last;
    }

    std::vector<LogPosition> log_ends() const override {
        std::vector<LogPosition> ends(shards());
        for (std::size_t shard = 0; shard < shards(); ++shard)
            ends[shard] = backend_.engine_at(shard).published_log_end();
        return ends;
    }

    std::vector<engine::HistoryPosition> positions(std::span<const LogPosition> ends,
                                                   const void* snapshot) const override {
        const auto& marks = *static_cast<const typename B::ReadPoint*>(snapshot);
        std::vector<engine::HistoryPosition> all(shards());
        for (std::size_t shard = 0; shard < shards(); ++shard) {
            all[shard] = {.timeline = log_of(shard).history().timeline().id, .log = ends[shard]};
            if constexpr (Provides<B, Capability::sharded>)
                all[shard].seen = marks[shard];
            else
                all[shard].seen = marks;
        }
        return all;
    }

    Result<std::unique_ptr<engine::AnyCommitReader>> read_from(std::size_t shard,
                                                               engine::HistoryPosition position) override {
        return engine::CommitReader<P>::open(backend_.engine_at(shard), position);
    }

private:
    typename P::Log& log_of(std::size_t shard) const noexcept { return *backend_.engine_at(shard).state().log; }

    B& backend_;
};

// The maintenance interface of a concrete backend, which must provide the feature that is called. See AnyOwner.
template <class B>
class EachEngine {
    using P = typename B::Policies;

public:
    static constexpr bool can_load = P::lsm;
    static constexpr bool has_history = P::keeps_history;

    explicit EachEngine(B& backend) noexcept : backend_(backend) {}

    Result<void> describe_files(engine::StoreFiles& files) const {
        if constexpr (!P::durable) // without a WAL, only flushed data is on disk
            if (!backend_.opened_read_only()) KVILT_TRY(backend_.flush());
        std::vector<engine::Engine<P>*> engines;
        for (std::size_t shard = 0; shard < backend_.engine_count(); ++shard) {
            engines.push_back(&backend_.engine_at(shard));
            files.engines.push_back(&engines.back()->disk());
        }
        if constexpr (Provides<B, Capability::sharded>) files.root = &backend_.disk();
        files.pin = [&backend = backend_, root = files.root, engines](const engine::BackupTarget&) {
            [[maybe_unused]] const auto held = detail::hold_back_batches(backend);
            return engine::PinnedStore{root != nullptr ? root->manifest->state() : engine::ManifestState(),
                                       engine::pin_live_files(engines, [] {})};
        };
        return {};
    }

    Result<void> begin_load(bool direct_io, std::unique_ptr<engine::AnyLoad>& load) const {
        for (std::size_t shard = 0; shard < backend_.engine_count(); ++shard) {
            KVILT_TRY(backend_.engine_at(shard).resume_if_disk_was_full());
            KVILT_TRY(backend_.engine_at(shard).check_writable());
        }
        load.reset(new LoadOf<B>(backend_, direct_io));
        return {};
    }

    Result<void> open_history(std::unique_ptr<engine::AnyHistory>& history) const {
        history.reset(new HistoryOf<B>(backend_));
        return {};
    }

    Result<void> read_metrics(Metrics& metrics) const { return backend_.read_metrics(metrics); }

private:
    B& backend_;
};

} // namespace kvilt::inline KVILT_ABI::detail
