// The type-erased interface through which backups, bulk loads and change feeds access the engines of a store.
// docs/decisions/0093-give-database-one-engine-with-run-time-switches.md
//
// Backups, BulkLoad and ChangeFeed are written against these classes, and get them from maintenance_of(). They
// therefore work alike on a Store and on a Database, and a file that uses them on a Database compiles no engine. There
// is one class per feature, so that a file that uses one feature of a Store does not compile the others.
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/engine/store_directory.hpp>

#include <functional>
#include <memory>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// ---- backups

// The backup that is being written. Paths are relative to its directory.
class BackupTarget {
public:
    using Use = detail::FunctionRef<Result<void>(Bytes)>;
    using Read = detail::FunctionRef<Result<void>(Use)>;

    virtual const Environment& environment() const noexcept = 0;
    virtual const std::string& directory() const noexcept = 0;
    // Returns the size of the file at `path` in the previous backup, or 0 if there is no such file.
    virtual std::uint64_t earlier_bytes(const std::string& path) const noexcept = 0;
    // Adds a file. `read(use)` must call `use(Bytes)` for each chunk of the contents, and propagate its errors. It is
    // called a second time if the file turns out not to be shareable.
    virtual Result<void> add(const std::string& path, std::uint64_t bytes, Read read) = 0;
    virtual Result<void> add_file(const std::string& path, std::uint64_t bytes, const File& file) = 0;
    // Adds a file that is already in the backup directory to the list.
    virtual Result<void> add_existing(const std::string& path) = 0;
    // `place` is empty or a subdirectory name that ends with a slash. CURRENT marks the result as a backup, so it
    // cannot be opened as a store.
    virtual Result<void> add_manifest(const std::string& place, const ManifestState& manifest) = 0;

protected:
    ~BackupTarget() = default;
};

// The files of one engine at one point in time. The engine must outlive this object.
class PinnedFiles {
public:
    virtual ~PinnedFiles() = default;
    virtual std::uint64_t bytes() const = 0;
    virtual std::uint64_t identity() const noexcept = 0;
    // See BackupTarget::add_manifest() for `place`. Returns Errc::corruption if a file is damaged.
    virtual Result<void> write(BackupTarget& to, const std::string& place) = 0;
};

// A node of a mirror that holds the data.
struct MirrorReplica {
    std::uint32_t node = 0;
    std::uint64_t identity = 0; // of its engine, or 0 if it is not running
};

struct PinnedStore {
    ManifestState root{}; // if StoreFiles::root is set
    std::vector<std::unique_ptr<PinnedFiles>> engines{};
    std::vector<MirrorReplica> replicas{}; // if set, the first stands for the others, whose `engines` are null
};

// Valid while the store is open.
struct StoreFiles {
    std::vector<const StoreDirectory*> engines{};
    const StoreDirectory* root = nullptr; // the top directory of a sharded or replicated store
    // Pins the files of all engines at a single point in time. Call it once, and do not use `engines` afterwards.
    std::function<PinnedStore(const BackupTarget&)> pin{};
};

// ---- bulk loads

// One sorted run per engine; see table::detail::BulkRun for the contracts. Destroying the load deletes the runs that it
// has not installed. The store must outlive it.
class AnyLoad {
public:
    virtual ~AnyLoad() = default;
    virtual std::size_t shards() const noexcept = 0;
    virtual Executor& executor() const noexcept = 0;
    // Returns how much of `wanted_bytes` the caller may use for its buffers until the next call (see WorkMemory). It
    // must free them before finish(), which uses that memory to merge. Also reserves memory to write SSTables.
    virtual std::size_t reserve_memory(std::size_t wanted_bytes) noexcept = 0;
    // Returns the sequence number of the next group in each shard.
    virtual std::vector<Sequence> next_sequences(bool is_last) = 0;
    // `records` are LogRecords whose keys follow all earlier ones.
    virtual Result<void> append(Bytes records, std::span<const Sequence> sequences) = 0;
    // Must precede write(). No append() may be running or follow.
    virtual Result<void> end_appending() = 0;
    // Thread-safe. `records` are sorted. `duplicate` is null, or a record that broke the rule of require_absent().
    virtual Result<void> write(std::span<const LogRecord* const> records, std::span<const Sequence> sequences,
                               bool in_order, const LogRecord* duplicate) = 0;
    // Requires a single shard. The load then fails with Errc::exists if it has two values for a key, or if the store
    // has a key with this prefix, either now or at the time of install(). In the first case, the error's
    // `constraint` is the key, which the caller must replace with a name.
    virtual Result<void> require_absent(Bytes prefix) = 0;
    virtual Result<void> finish() = 0;
    // Follows finish(). Fails if one of the schema checks no longer holds.
    virtual Result<void> install(const Batch& schema_checks) = 0;
};

// ---- change feeds

// A position between two commits of an engine.
struct HistoryPosition {
    std::uint64_t timeline = 0; // see log::detail::Timeline
    Sequence seen = 0;          // the last commit before this position
    LogPosition log{};          // at or before the next frame
};

[[KVILT_COLD]] inline std::unexpected<Error> history_gap(const std::string& why) {
    return failure(Errc::history_unavailable, "read changes",
                   why + "; take a fresh copy with kvilt::copy_and_subscribe()");
}

// Reads the commits of one engine in order. Not thread-safe. It holds no lock or epoch pin, so it never blocks the
// store, but it does keep its current segment readable until pause().
class AnyCommitReader {
public:
    virtual ~AnyCommitReader() = default;
    const HistoryPosition& position() const noexcept { return position_; }
    Sequence seen() const noexcept { return position_.seen; }
    // Appends the timelines that include the commits seen so far.
    virtual void add_timelines(std::vector<std::uint64_t>& to) const = 0;
    // Returns the next frame that contains commits up to `last`, or null if there are none left. The frame stays valid
    // until advance() or pause().
    virtual Result<const Frame*> peek(Sequence last) = 0;
    // Moves past the frame that peek() returned.
    virtual void advance() noexcept = 0;
    // Lets go of a live segment, whose memory an idle reader would otherwise keep after the log has freed it. The next
    // peek() finds the segment again, in the log or in the history.
    virtual void pause() noexcept = 0;

protected:
    HistoryPosition position_{};
};

// The history of all engines. The store must outlive this object and its readers.
class AnyHistory {
public:
    virtual ~AnyHistory() = default;
    virtual std::size_t shards() const noexcept = 0;
    virtual std::size_t shard_index(Bytes key) const = 0;
    virtual Clock& clock() const noexcept = 0;
    virtual bool is_on() const noexcept = 0;
    // Must precede a new subscription: see HistoryFiles::claim().
    virtual Result<void> claim() = 0;
    virtual Result<void> discard() = 0;
    // Returns the last sequence of each engine, at an instant when no cross-shard batch is partly published.
    virtual std::vector<Sequence> last_sequences() const = 0;
    virtual std::vector<LogPosition> log_ends() const = 0;
    // Returns the positions just after the last commits that a snapshot sees. `snapshot` points to a ReadPoint of the
    // real backend, and `ends` must have been read from log_ends() before that was taken.
    virtual std::vector<HistoryPosition> positions(std::span<const LogPosition> ends, const void* snapshot) const = 0;
    // Returns Errc::history_unavailable if the position comes from another store or from a timeline that this store
    // does not share, or if the next commit is missing.
    virtual Result<std::unique_ptr<AnyCommitReader>> read_from(std::size_t shard, HistoryPosition position) = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

namespace kvilt::inline KVILT_ABI::detail {

template <class B>
class EachEngine; // detail/shards/each_engine.hpp, which <kvilt/store.hpp> includes

// Returns the maintenance interface of an unreplicated backend. See AnyOwner for its functions.
template <class B>
decltype(auto) maintenance_of(B& backend) noexcept {
    if constexpr (Provides<B, Trait::type_erased>)
        return backend.owner();
    else
        return EachEngine<B>(backend);
}

} // namespace kvilt::inline KVILT_ABI::detail
