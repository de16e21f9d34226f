// Drives a store alongside a model of its expected contents. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/engine/invariants.hpp>
#include <kvilt/store.hpp>
#include <kvilt/testing/detail/sim/workload.hpp>
#include <kvilt/testing/memory_world.hpp>
#include <kvilt/transaction.hpp>

#include <optional>
#include <string>
#include <utility>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// Functions that return a string return a description of the violation, or an empty string on success.
template <class Store>
class StoreHarness {
    using Backend = collections::BackendOf<Store>;

public:
    using Log = typename Store::Composition::Log;
    static constexpr bool has_log = Store::template has<Capability::durable>;
    static constexpr bool has_tables = Store::template has<Capability::sstables>;
    static constexpr bool survives_process = Log::provides.has(Trait::survives_process);
    static constexpr bool erases_ranges = Provides<Backend, Capability::range_erase>;

    struct Options {
        typename Store::Options store{};
        std::uint64_t seed = 1;
        std::size_t value_bytes_max = 3000;
    };

    // `world` must outlive this object.
    StoreHarness(const Options& options, MemoryWorld& world)
        : options_(options), world_(&world), map_(options.store.partition), history_(map_.nodes().size(), engine_of()),
          workload_({.seed = options.seed,
                     .value_bytes_max = options.value_bytes_max,
                     .syncs = has_log,
                     .erases_ranges = erases_ranges},
                    engine_of()) {}
    StoreHarness(const StoreHarness&) = delete;
    StoreHarness& operator=(const StoreHarness&) = delete;
    ~StoreHarness() { snapshot_.reset(); }

    const CommitHistory& history() const noexcept { return history_; }
    CommitHistory& history() noexcept { return history_; }
    Workload& workload() noexcept { return workload_; }
    Store& store() noexcept { return *store_; }
    bool is_open() const noexcept { return store_.has_value(); }

    // The background work done up to the last close.
    struct Work {
        std::uint64_t flushes = 0;
        std::uint64_t compactions = 0;
        std::uint64_t cleaned_segments = 0;
    };
    const Work& work() const noexcept { return work_; }

    Result<Store> reopen(MemoryWorld& world) const {
        return Store::open(directory, options_.store, world.environment());
    }

    std::string open() {
        auto opened = reopen(*world_);
        if (!opened) return says("open fails", opened.error());
        store_.emplace(std::move(*opened));
        if (std::string violation = check_invariants(); !violation.empty()) return violation;
        return check_content();
    }

    std::string check_invariants() {
        return std::string(engine::check_invariants(detail::BackendAccess::backend(*store_)));
    }

    std::string close() {
        snapshot_.reset();
        const Stats stats = store_->stats();
        work_.flushes += stats.flushes;
        work_.compactions += stats.compactions;
        work_.cleaned_segments += stats.cleaned_segments;
        auto closed = store_->close();
        store_.reset();
        if (!closed) return says("close fails", closed.error());
        history_.mark_durable();
        return {};
    }

    // Simulates a process crash by dropping the store without closing it and reopening it in the same environment. The
    // model then adopts the recovered contents.
    std::string recover() {
        snapshot_.reset();
        store_.reset();
        auto opened = reopen(*world_);
        if (!opened) return says("open fails", opened.error());
        store_.emplace(std::move(*opened));
        CommitCounts commits;
        std::string violation = check(*store_, false, commits);
        if (violation.empty()) history_.truncate_to(commits);
        return violation;
    }

    // Checks the contents of a recovered store, and sets `commits` to the number of commits that survived.
    std::string check(const Store& store, bool power_lost, CommitCounts& commits) const {
        Content found;
        if (std::string violation = read(store, found); !violation.empty()) return violation;
        const bool all = !power_lost && survives_process;
        return history_.check(found, all ? history_.acknowledged() : history_.durable(), history_.begun(), commits);
    }

    // Checks that a failed write is either fully visible or not visible at all, and updates the model to match.
    std::string settle_failed_write() {
        if (history_.begun() == history_.acknowledged()) return check_content();
        Content found;
        if (std::string violation = read(*store_, found); !violation.empty()) return violation;
        const Batch failed = history_.last();
        history_.undo_last();
        if (difference(history_.content(), found).empty()) return {};
        history_.begin(failed);
        history_.acknowledge();
        const std::string other = difference(history_.content(), found);
        return other.empty() ? "" : "a failed write is partially visible: " + other;
    }

    // Runs the next action of the workload, which must succeed.
    std::string step() {
        const Action action = workload_.next();
        if (action.kind == Action::Kind::reopen) {
            if (std::string violation = close(); !violation.empty()) return violation;
            return open();
        }
        if (has_tables && action.kind == Action::Kind::background)
            if (std::string violation = read_repeatedly(); !violation.empty()) return violation;
        if (auto done = attempt(action); !done) return says(std::string(name_of(action.kind)) + " fails", done.error());
        if (std::string violation = check_invariants(); !violation.empty()) return violation;
        if (action.kind == Action::Kind::compact) return check_content();
        if (action.kind == Action::Kind::checkpoint) return check_checkpoint(*world_->kill());
        if (action.kind == Action::Kind::snapshot) return toggle_snapshot();
        return {};
    }

    // Runs any action except `reopen`. If a write fails, it stays in the history as begun but not acknowledged.
    Result<void> attempt(const Action& action) {
        switch (action.kind) {
        case Action::Kind::write:
            history_.begin(action.batch);
            KVILT_TRY(commit(*store_, action.batch, action.synced));
            history_.acknowledge();
            if (action.synced) history_.mark_durable();
            break;
        case Action::Kind::sync:
            if constexpr (has_log) {
                KVILT_TRY(store_->sync());
                history_.mark_durable();
            }
            break;
        case Action::Kind::flush:
            if constexpr (has_tables) {
                KVILT_TRY(store_->flush());
                history_.mark_durable();
            }
            break;
        case Action::Kind::compact:
            if constexpr (has_tables) KVILT_TRY(store_->compact(range("f", "p")));
            return store_->compact();
        case Action::Kind::checkpoint:
            return checkpoint();
        case Action::Kind::background:
            world_->run_pending();
            break;
        case Action::Kind::snapshot:
        case Action::Kind::reopen:
            break;
        }
        return {};
    }

    // Reads the entire store, and checks that a scan agrees with point lookups.
    std::string read(const Store& store, Content& content) const {
        for (const std::string& key : workload_.keys()) {
            auto value = store.get(key);
            if (!value.ok()) return says("get fails", value.error());
            if (*value) content.emplace(key, std::move(**value));
        }
        if constexpr (Provides<Backend, Capability::scans>) {
            Content scanned;
            auto walked = store.scan(all(), [&](Bytes key, Bytes value) { scanned.emplace(key, value); });
            if (!walked) return says("scan fails", walked.error());
            if (const std::string other = difference(content, scanned); !other.empty())
                return "scan and get disagree: " + other;
        }
        return {};
    }

    // Checks that the open store agrees with the model.
    std::string check_content() const {
        Content found;
        if (std::string violation = read(*store_, found); !violation.empty()) return violation;
        const std::string other = difference(history_.content(), found);
        return other.empty() ? "" : "the running store has the wrong contents: " + other;
    }

    // Checks that `content` would survive if `world` lost power now.
    std::string check_durable(const MemoryWorld& world, const Content& content, const std::string& what) const {
        auto after = world.crash(CrashChoice::nothing_unsynced());
        auto store = reopen(*after);
        if (!store) return what + " is not durable: open fails: " + store.error().message();
        Content found;
        if (std::string violation = read(*store, found); !violation.empty()) return violation;
        const std::string other = difference(content, found);
        return other.empty() ? "" : what + " is not durable: " + other;
    }

    // Checks that a store recovered with `content` accepts writes and still has them after being closed and reopened.
    std::string write_after_recovery(MemoryWorld& world, Store store, Content content, std::uint64_t draw) const {
        Workload later({.value_bytes_max = options_.value_bytes_max,
                        .erases_ranges = erases_ranges,
                        .values_before = later_values},
                       engine_of());
        for (unsigned n = 0; n < 4; ++n) {
            const Batch batch = later.batch(mix(draw, n));
            if (auto done = commit(store, batch, has_log && n == 2); !done)
                return says("a write after recovery fails", done.error());
            batch.for_each([&](const LogRecord& record) { apply(content, record); });
        }
        Content found;
        if (std::string violation = read(store, found); !violation.empty()) return violation;
        if (const std::string other = difference(content, found); !other.empty())
            return "data written after recovery cannot be read back: " + other;
        if (auto closed = store.close(); !closed) return says("close after recovery fails", closed.error());
        return check_durable(world, content, "the data written between recovery and close");
    }

    // Checks that the newest checkpoint opens in `world` with the right content.
    std::string check_checkpoint(MemoryWorld& world) const {
        if (copy_.empty()) return {};
        auto store = Store::open(copy_, options_.store, world.environment());
        if (!store) return "opening a checkpoint fails: " + store.error().message();
        Content found;
        if (std::string violation = read(*store, found); !violation.empty()) return violation;
        const std::string other = difference(copied_, found);
        return other.empty() ? "" : "the checkpoint has the wrong contents: " + other;
    }

    // Commits `batch`, choosing the API by its size. A single record uses put() or erase(). Larger batches use apply(),
    // except that in stores without TTLs, those with an odd count use a transaction that reads their keys first.
    static Result<void> commit(Store& store, const Batch& batch, bool synced) {
        if constexpr (erases_ranges)
            if (batch.erases_ranges()) return erase_range(store, batch, synced);
        if constexpr (!Store::template has<Capability::expires>)
            if (batch.count() > 1 && batch.count() % 2 == 1) return commit_in_transaction(store, batch, synced);
        if (batch.count() != 1) return store.apply(batch, {.sync = synced});
        typename Store::PutOptions options{.sync = synced};
        if constexpr (Store::template has<Capability::expires>)
            options.expires_in.emplace(later_values); // microseconds
        Result<void> result;
        batch.for_each([&](const LogRecord& record) {
            result = record.kind() == RecordKind::put ? store.put(record.key(), record.value(), options)
                                                      : store.erase(record.key(), {.sync = synced});
        });
        return result;
    }

private:
    static constexpr const char* directory = "store";
    static constexpr std::uint64_t later_values = 1'000'000'000; // greater than any value number of a run

    // Each node has its own engine, and therefore its own commit history.
    CommitHistory::ShardOf engine_of() const {
        return [this](Bytes key) { return std::size_t{map_.owner(map_.shard_of(key)).number}; };
    }

    // Issues enough reads without a write to let the store start a read-triggered compaction.
    std::string read_repeatedly() {
        for (int times = 0; times < 3; ++times) {
            if (std::string violation = check_content(); !violation.empty()) return violation;
            world_->run_pending();
        }
        return {};
    }

    // Deletes a range through either store.erase_range() or a batch. Both need testing, because store.erase_range()
    // deletes small ranges key by key, whereas a batch always writes a range tombstone.
    static Result<void> erase_range(Store& store, const Batch& batch, bool synced) {
        Range range;
        batch.for_each([&](const LogRecord& record) {
            range.from = record.key();
            if (!record.value().empty()) range.to.emplace(record.value());
        });
        if (batch.count() > 1 || range.from.front() % 4 != 0) return store.apply(batch, {.sync = synced});
        return store.erase_range(range, {.sync = synced});
    }

    static Result<void> commit_in_transaction(Store& store, const Batch& batch, bool synced) {
        const auto write = [&](auto& t) {
            Result<void> read;
            batch.for_each([&](const LogRecord& record) {
                if (const auto present = t.get(record.key()); !present.ok()) read = std::unexpected(present.error());
                record.kind() == RecordKind::put ? t.put(record.key(), record.value()) : t.erase(record.key());
            });
            return read;
        };
        return transact(store, write, {.sync = synced});
    }

    static std::string says(const std::string& what, const Error& error) { return what + ": " + error.message(); }

    Result<void> checkpoint() {
        const std::string copy = "copy-" + std::to_string(++copies_);
        KVILT_TRY(store_->checkpoint(copy));
        copy_ = copy;
        copied_ = history_.content();
        return {};
    }

    std::string toggle_snapshot() {
        if constexpr (Provides<Backend, Capability::snapshots>) {
            if (snapshot_) {
                for (const std::string& key : workload_.keys()) {
                    auto value = snapshot_->get(key);
                    if (!value.ok()) return says("get from a snapshot fails", value.error());
                    const auto wanted = seen_.find(key);
                    if (wanted == seen_.end() ? value->has_value() : *value != wanted->second)
                        return "a snapshot changed at key " + key;
                }
                snapshot_.reset();
            } else {
                snapshot_.emplace(store_->snapshot());
                seen_ = history_.content();
            }
        }
        return {};
    }
    template <class S>
    struct SnapshotOf {
        using type = int;
    };
    template <class S>
        requires Provides<collections::BackendOf<S>, Capability::snapshots>
    struct SnapshotOf<S> {
        using type = decltype(std::declval<S&>().snapshot());
    };

    Options options_;
    MemoryWorld* world_;
    typename Store::Composition::Partition::Map map_;
    CommitHistory history_;
    Workload workload_;
    std::optional<Store> store_{};
    std::optional<typename SnapshotOf<Store>::type> snapshot_{}; // must be destroyed before the store
    Content seen_{};
    std::string copy_{};
    Content copied_{};
    unsigned copies_ = 0;
    Work work_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
