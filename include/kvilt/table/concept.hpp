// The contract for table policies, which manage a store's SSTables.
// See docs/policies/table.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/compression.hpp>
#include <kvilt/core/policy.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/env/environment.hpp>

#include <algorithm>
#include <concepts>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::ext {

/// The manifest's description of one SSTable.
///
/// Files with the same `level` and `run` have disjoint key ranges and form a sorted run. A run at a lower-numbered
/// level is newer, and within a level the run with the higher number is newer.
struct TableFile {
    std::uint64_t number = 0;      ///< The number in the file's name. It is not reused while the file exists.
    std::uint32_t level = 0;       ///< The level of the LSM tree. Flushes write to level 0.
    std::uint64_t run = 0;         ///< The number of the sorted run that the file belongs to.
    std::uint64_t bytes = 0;       ///< The size of the file in bytes.
    std::uint64_t entries = 0;     ///< The number of records, including tombstones and old versions.
    std::uint64_t tombstones = 0;  ///< The number of tombstones.
    Sequence sequence_lowest = 0;  ///< The lowest sequence number in the file.
    Sequence sequence_highest = 0; ///< The highest sequence number in the file.
    std::string key_first{};       ///< The smallest key in the file.
    std::string key_last{};        ///< The largest key in the file.

    /// A summary of when the file's records expire. It is stored in the manifest, not in the file.
    FileDeadlines deadlines{};
    /// The range tombstones with sequence numbers up to this one are known not to cover any record in the file. This
    /// field is not persisted.
    Sequence erased_until = 0;

    /// Compares all fields.
    friend bool operator==(const TableFile&, const TableFile&) = default;
};

/// The location and owner of a set of SSTables.
struct TableContext {
    Environment environment{};  ///< The file system, clock and executor to use.
    std::string directory{};    ///< The directory that holds the files.
    std::uint64_t identity = 0; ///< The unique ID of the store, which is mixed into every checksum.
    bool read_only = false;     ///< If true, no file may be modified.
    /// The algorithms of compression::Selectable, or null for none. The table policy sets this from its options.
    const compression::Codecs* codecs = nullptr;
    bool map_files = true; ///< Whether files may be memory-mapped. The table policy sets this from its options too.
};

/// The optional parts of a TablePolicy that it implements. A policy declares them as, for example,
/// `static constexpr TableExtensions extensions{.find = true};`. Each has a default that is correct but slower.
struct TableExtensions {
    /// The reader has `Result<std::optional<Record>> find(Bytes key, Sequence at, std::string& buffer) const`, which
    /// returns the newest record of `key` whose sequence number is at most `at`, even if it is a tombstone. The record
    /// may point into `buffer` or into the reader. Use it for a filter or a hash index. By default, a lookup seeks a
    /// new cursor.
    bool find = false;
    /// The reader has `Result<std::uint64_t> approximate_size(const Range&) const`, which estimates the bytes of the
    /// file that hold a range of keys. By default, the store counts the range's records with a cursor, for
    /// `approximate_size()` and after `erase_range()`.
    bool approximate_size = false;
    /// The policy has `static std::size_t files_to_merge(std::span<const TableFile> newest_first, const Options&)`,
    /// which returns how many of the newest files to merge into one, or 0 for none. Each flush then adds a file, and
    /// merges run in slices between flushes. The function must be cheap and depend only on its arguments. By default,
    /// there is one file, and each flush rewrites it.
    bool files_to_merge = false;
};

class TableInput;  // <kvilt/table/custom.hpp>
class TableOutput; // <kvilt/table/custom.hpp>

} // namespace kvilt::inline KVILT_ABI::ext

/// @cond
namespace kvilt::inline KVILT_ABI::table::detail {

// The base of table::None and table::Lsm, which the engine uses directly; see detail/table/tables.hpp.
struct BuiltIn {};

// Gives a custom policy the same interface; see detail/table/custom/custom_tables.hpp.
template <class Policy, class ReadPoints>
class CustomTables;

// The writes that have not reached the SSTables yet. This base class has none.
class Unflushed {
public:
    virtual ~Unflushed() = default;
    virtual bool may_overlap(const TableFile&) const { return false; }
    // Whether they hide the record with this key and sequence number from every reader.
    virtual bool hides(Bytes, Sequence) const { return false; }
};

// The conditions under which space is reclaimed at the moment; see docs/design/maintenance.md.
struct ReclaimTerms {
    bool counts_overwrites = true; // false while regular compactions will soon drop overwritten records anyway
    std::uint64_t job_bytes = 0;   // the fixed cost of a job
    std::uint64_t merge_bytes_max = ~std::uint64_t{0}; // the disk space that a merge may take while it runs
};

} // namespace kvilt::inline KVILT_ABI::table::detail

namespace kvilt::inline KVILT_ABI::detail {

// A change to the set of SSTables. To move a file to another level or run without rewriting it, an edit lists the file
// as both removed and added.
struct TableEdit {
    std::vector<TableFile> added{};       // The files to add.
    std::vector<std::uint64_t> removed{}; // The numbers of the files to remove.

    // Returns true if the edit neither adds nor removes a file.
    bool empty() const noexcept { return added.empty() && removed.empty(); }

    // Returns the total size of the added files in bytes, excluding files that are only moved.
    std::uint64_t bytes_written() const noexcept {
        std::uint64_t bytes = 0;
        for (const TableFile& file : added)
            if (std::find(removed.begin(), removed.end(), file.number) == removed.end()) bytes += file.bytes;
        return bytes;
    }
};

// Statistics about the SSTables of one version, and about the block cache. The cache fields are 0 with reads::Mapped.
struct TableStats {
    std::uint64_t files = 0;        // The number of SSTables.
    std::uint64_t runs = 0;         // The number of sorted runs.
    std::uint64_t bytes = 0;        // The total size of the files in bytes.
    std::uint64_t entries = 0;      // The number of records, including tombstones and old versions.
    std::uint64_t tombstones = 0;   // The number of tombstones.
    std::uint64_t cache_bytes = 0;  // The memory used by the block cache, filters and indexes, in bytes.
    std::uint64_t cache_hits = 0;   // The number of block reads served from the cache.
    std::uint64_t cache_misses = 0; // The number of block reads that missed the cache.

    static TableStats of(const std::vector<TableFile>& files, std::size_t runs) noexcept {
        TableStats stats{.files = files.size(), .runs = runs};
        for (const TableFile& file : files) {
            stats.bytes += file.bytes;
            stats.entries += file.entries;
            stats.tombstones += file.tombstones;
        }
        return stats;
    }
};

template <class P>
concept BuiltInTable = std::derived_from<P, table::detail::BuiltIn>;

// Whether `S` is a Store whose table policy is not built in.
template <class S>
inline constexpr bool has_custom_tables = false;
template <class S>
    requires requires { typename S::Composition::Table; }
inline constexpr bool has_custom_tables<S> = !BuiltInTable<typename S::Composition::Table>;

template <class P>
inline constexpr TableExtensions table_extensions_of{};
template <class P>
    requires std::same_as<decltype(P::extensions), const TableExtensions>
inline constexpr TableExtensions table_extensions_of<P> = P::extensions;

// clang-format off
template <class P, bool diagnose>
consteval bool has_table_extensions() {
    constexpr TableExtensions declared = table_extensions_of<P>;
    KVILT_REQUIRE("a table policy's `extensions` must be a `static constexpr kvilt::ext::TableExtensions`.",
        !requires { P::extensions; } ||
        requires { requires std::same_as<decltype(P::extensions), const TableExtensions>; })
    KVILT_REQUIRE("a table policy must declare `extensions{.find = true}` exactly if its Reader has "
                  "`Result<std::optional<Record>> find(Bytes key, Sequence at, std::string& buffer) const`.",
        declared.find == requires(const typename P::Reader& reader, Bytes key, Sequence at, std::string& buffer) {
            { reader.find(key, at, buffer) } -> std::same_as<Result<std::optional<Record>>>;
        })
    KVILT_REQUIRE("a table policy must declare `extensions{.approximate_size = true}` exactly if its Reader has "
                  "`Result<std::uint64_t> approximate_size(const Range&) const`.",
        declared.approximate_size == requires(const typename P::Reader& reader, const Range& range) {
            { reader.approximate_size(range) } -> std::same_as<Result<std::uint64_t>>;
        })
    KVILT_REQUIRE("a table policy must declare `extensions{.files_to_merge = true}` exactly if it has "
                  "`static std::size_t files_to_merge(std::span<const TableFile>, const Options&)`.",
        declared.files_to_merge == requires(std::span<const TableFile> files, const typename P::Options& options) {
            { P::files_to_merge(files, options) } -> std::same_as<std::size_t>;
        })
    return true;
}

template <class P, bool diagnose>
consteval bool has_table_cursor() {
    KVILT_REQUIRE("a table policy needs a class `Cursor` with the constructor `Cursor(const Reader&)`.",
        requires { requires std::constructible_from<typename P::Cursor, const typename P::Reader&>; })
    KVILT_REQUIRE("a table policy's Cursor needs `Result<void> seek(Bytes key)`.",
        requires(typename P::Cursor& cursor, Bytes key) { { cursor.seek(key) } -> std::same_as<Result<void>>; })
    KVILT_REQUIRE("a table policy's Cursor needs `Result<void> seek_last()`.",
        requires(typename P::Cursor& cursor) { { cursor.seek_last() } -> std::same_as<Result<void>>; })
    KVILT_REQUIRE("a table policy's Cursor needs `Result<void> next()`.",
        requires(typename P::Cursor& cursor) { { cursor.next() } -> std::same_as<Result<void>>; })
    KVILT_REQUIRE("a table policy's Cursor needs `Result<void> previous()`.",
        requires(typename P::Cursor& cursor) { { cursor.previous() } -> std::same_as<Result<void>>; })
    KVILT_REQUIRE("a table policy's Cursor needs `const Record* record() const`.",
        requires(const typename P::Cursor& cursor) { { cursor.record() } -> std::same_as<const Record*>; })
    return has_table_extensions<P, diagnose>();
}

template <class P, bool diagnose>
consteval bool is_custom_table() {
    KVILT_REQUIRE("a table policy needs `#include <kvilt/table/custom.hpp>`.",
        requires { sizeof(std::conditional_t<true, TableInput, P>); })
    KVILT_REQUIRE("a table policy needs `provides{kvilt::Capability::sstables}`, and can provide nothing else.",
        Capabilities(P::provides) == Capabilities{Capability::sstables})
    KVILT_REQUIRE("a table policy needs a `format` of its own, such as \"sorted_file/1\".",
        !std::string_view(P::format).empty() && std::string_view(P::format) != "none" &&
        !std::string_view(P::format).starts_with("lsm/"))
    KVILT_REQUIRE("a table policy needs a class `Writer` with the constructor `Writer(TableOutput&, const Options&)`.",
        requires { requires std::constructible_from<typename P::Writer, TableOutput&, const typename P::Options&>; })
    KVILT_REQUIRE("a table policy's Writer needs `Result<void> add(const Record&)`.",
        requires(typename P::Writer& writer, const Record& record) {
            { writer.add(record) } -> std::same_as<Result<void>>;
        })
    KVILT_REQUIRE("a table policy's Writer needs `Result<void> finish()`.",
        requires(typename P::Writer& writer) { { writer.finish() } -> std::same_as<Result<void>>; })
    KVILT_REQUIRE("a table policy needs a class `Reader` with "
                  "`static Result<std::unique_ptr<Reader>> open(const TableInput&, const Options&)`.",
        requires(const TableInput& input, const typename P::Options& options) {
            { P::Reader::open(input, options) } -> std::same_as<Result<std::unique_ptr<typename P::Reader>>>;
        })
    return has_table_cursor<P, diagnose>();
}
// clang-format on

template <class P, bool diagnose>
consteval bool is_table_policy() {
    if constexpr (!is_policy<P, diagnose>())
        return false;
    else
        KVILT_REQUIRE("the third argument of Store must be a table policy, and this policy belongs in another slot. "
                      "Use kvilt::assemble to list policies in any order.",
                      P::slot == Slot::table)
    if constexpr (BuiltInTable<P>)
        return true;
    else
        return is_custom_table<P, diagnose>();
}

} // namespace kvilt::inline KVILT_ABI::detail
/// @endcond

namespace kvilt::inline KVILT_ABI::ext {

/// A policy for the table slot, which stores flushed data in sorted, immutable files (SSTables).
///
/// A custom policy includes `<kvilt/table/custom.hpp>`, has the members of Policy with Capability::sstables in
/// `provides`, and defines how one file is written and read:
///
///     class Writer {
///         Writer(TableOutput&, const Options&);
///         Result<void> add(const Record&);   // at least once; by ascending key, then by descending sequence number
///         Result<void> finish();             // appends the rest of the file
///     };
///     class Reader {                         // several threads may use it at once
///         static Result<std::unique_ptr<Reader>> open(const TableInput&, const Options&);
///     };
///     class Cursor {                         // for one thread at a time
///         explicit Cursor(const Reader&);
///         Result<void> seek(Bytes key);      // to the first record whose key is at or after `key`
///         Result<void> seek_last();          // to the last record
///         Result<void> next();               // these two are called only while the cursor is at a record
///         Result<void> previous();
///         const Record* record() const;      // null beyond either end; valid until the cursor moves
///     };
///
/// A cursor must return exactly the records that were added, including their kinds and stamps, and must pass on the
/// errors of TableInput::read(). After an error or beyond an end, its next call is a seek. The arguments of the
/// constructors and of `open()` outlive the new object, but the bytes of an added record do not outlive the call. An
/// exception counts as an error: the Error of a kvilt::Exception, or else Errc::io.
///
/// The store does the rest: it names, checksums, syncs, verifies, backs up and deletes the files, and decides which
/// records snapshots, range tombstones and TTLs still need. It reads each new file back, and fails the flush or merge
/// if a record differs. TableExtensions lists the optional members. Bulk loads and salvage() need table::Lsm.
///
/// Test a policy with testing::laws::check_table(). docs/policies/table.md has an example.
template <class T>
concept TablePolicy = kvilt::detail::is_table_policy<T, false>();

} // namespace kvilt::inline KVILT_ABI::ext

/// @cond
namespace kvilt::inline KVILT_ABI::detail {

// Like TablePolicy, but reports the first unmet requirement.
template <class P>
concept CheckedTable = TablePolicy<P> || is_table_policy<P, true>();

} // namespace kvilt::inline KVILT_ABI::detail
/// @endcond

namespace kvilt::inline KVILT_ABI::detail {

// The input to a flush or compaction: the snapshot sequences, and the time up to which records have expired for every
// reader.
struct ExpiringReadPoints : std::vector<Sequence> {
    Deadline expired_until = 0; // may not be durable, so it is only for planning
    void* clock = nullptr;
    void (*persist)(void* clock, Deadline time) = nullptr;
    DeadlineFormat format = DeadlineFormat::stamp;

    Deadline deadline_of(const ext::Record& record) const noexcept { return read_deadline(format, record); }

    // Returns true if records with this deadline may be dropped. That can take a sync; see ExpiryClock::persist().
    bool confirm_expired(Deadline deadline) const {
        if (deadline > expired_until) return false;
        if (clock != nullptr) persist(clock, deadline);
        return true;
    }
};

} // namespace kvilt::inline KVILT_ABI::detail

#include <kvilt/detail/core/restore_macros.def>
