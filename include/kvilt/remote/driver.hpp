// The interface for adding an ordered, transactional server to kvilt.
// docs/guides/drivers.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <concepts>
#include <cstdint>
#include <memory>
#include <optional>
#include <set>
#include <span>
#include <string>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::ext {

/// Identifies one write of a key. Every put must give the key a version that it has not had before, even if the value
/// is the same or the key was erased in between. A revision number will do, and so will a large random number.
using Version = std::uint64_t;

/// A key as the server stores it. A driver returns expired entries like any other, and kvilt hides them.
struct Entry {
    std::string key{};               ///< The key, without any prefix that the driver adds on the server.
    std::string value{};             ///< The value, which may be empty.
    Deadline deadline = no_deadline; ///< When the entry expires. From then on, the driver may erase it.
    Version version = 0;             ///< The version that the last put has assigned.
};

/// Asks for the first entries of a range.
struct PageRequest {
    Range range{};               ///< The keys to read, which compare as unsigned bytes. The range is not empty.
    bool reverse = false;        ///< Whether the page starts at the end of the range, and descends.
    std::size_t entries_max = 1; ///< At least 1. A driver may return fewer entries, for example to limit their size.
};

/// The first entries of a range.
struct Page {
    std::vector<Entry> entries{}; ///< The entries in the requested order, without gaps.
    bool more = false;            ///< Whether more entries may follow. If so, `entries` must not be empty.
};

/// A condition on one key. Like reads, it treats an expired entry that is still stored as present.
struct KeyGuard {
    /// The kinds of condition.
    enum class Wants : std::uint8_t {
        absence, ///< The key is not stored.
        version, ///< The key is stored with `version`.
        value,   ///< The key is stored with both `value` and `deadline`.
    };

    Bytes key{};                     ///< The key to check.
    Wants wants = Wants::absence;    ///< The kind of condition.
    Version version = 0;             ///< For Wants::version.
    Bytes value{};                   ///< For Wants::value.
    Deadline deadline = no_deadline; ///< The deadline of the required entry. Only Wants::value compares it.
};

/// The condition that a range still has exactly the entries that it has in the snapshot passed to `commit()`.
struct RangeGuard {
    Range range{};                   ///< The range, which is not empty.
    std::vector<KeyGuard> entries{}; ///< The keys and versions of all entries in the snapshot's range, in key order.
};

/// The conditions of a commit.
struct Guards {
    std::vector<KeyGuard> keys{};     ///< In key order. A key may occur more than once.
    std::vector<RangeGuard> ranges{}; ///< In any order. They may overlap.
    /// The deadlines of the entries that the caller has taken for expired. A commit that succeeds must first erase all
    /// stored entries that have one of them.
    std::set<Deadline> expired{};
};

/// A put or an erase.
struct Mutation {
    Bytes key{};                     ///< The key to write.
    std::optional<Bytes> value{};    ///< The new value, or an empty optional to erase the key.
    Deadline deadline = no_deadline; ///< When the new value expires.
    /// A hint that the key has a guard, and that `deadline` is the one of the entry that this guard requires.
    bool keeps_deadline = false;
};

/// The writes of a commit. No key in `keys` lies in an erased range, so a driver may apply them in any order.
struct Mutations {
    std::vector<Mutation> keys{};       ///< In key order, without duplicates.
    std::vector<Range> erased_ranges{}; ///< The ranges to erase. None is empty, but they may overlap.
};

/// The limits of a server on keys, values and deadlines. kvilt checks the sizes before it calls the driver.
struct Limits {
    /// The longest key, including the prefix that rows and index entries have.
    std::size_t key_bytes_max = kvilt::key_bytes_max;
    /// The longest value.
    std::size_t value_bytes_max = kvilt::value_bytes_max;
    /// The latest deadline. A value with a later one is stored without a TTL.
    Deadline deadline_max = no_deadline;
};

/// The client of a server that has ordered keys, snapshots and atomic conditional commits.
///
/// remote::DriverStore adds everything else: cursors, TTLs, compare-and-set, serializable transactions, maps, tables,
/// indexes and migrations. Check a driver with testing::laws::check_driver().
///
/// - `name` is the store's name in messages.
/// - `open(options)` connects to the servers, and the destructor disconnects. `Options` is default-constructible.
/// - `limits()` returns the same Limits on every call.
/// - `now()` returns the wall-clock time for TTLs, such as `kvilt::detail::system_time()`.
/// - A `Snapshot` is a point in time, and is destroyed before its driver. A new one is *unpinned*.
/// - `snapshot(at)` pins `at` to the latest state. A read pins an unpinned snapshot too, which saves a round trip.
/// - `get_many(keys, at)` returns the entries of those keys that are stored, in any order. If `at` is null, it reads
///   the latest state.
/// - `scan_page(request, at)` returns one Page.
/// - `commit(guards, writes, at)` applies all writes and returns true if all guards hold. Otherwise it writes nothing
///   and returns false. `at` is null, or the snapshot that the guards come from, which is not read again.
///
/// Commits must be linearizable: each one checks its guards and applies its writes at a single instant during the call,
/// and is durable when the call returns. The latest state includes every commit that has returned.
///
/// Expired entries with the same deadline must disappear together, because a row and its index entries share one. With
/// Guards::expired, this makes an expiry final once a commit has relied on it, whatever other clocks say.
///
/// A commit that may have been applied, or may still be applied later, must fail with Errc::outcome_unknown. Every
/// other error means that nothing was written. Use Errc::unavailable if no server could be reached.
///
/// Any number of threads may call a driver at once, also with the same pinned snapshot. A call must not keep references
/// to its arguments. A child process never calls or destroys a driver that it has inherited through `fork()`.
///
/// A driver may also have a `stats()` function, which RemoteStore::stats() calls, and may satisfy ReadsStale and
/// HasFeed. Map::pop_first() uses `claim_first(range, at)` if that exists. It returns a vector with at most one entry:
/// the first unexpired one that no other such call has returned, as long as that call's snapshot or its commit lasts.
///
/// If the server records when commits begin, add `Result<Deadline> last_commit_time(Snapshot&)`, which returns the
/// latest such time in a pinned snapshot. Otherwise, a snapshot keeps values that expire while it is being pinned.
///
/// If a pinned snapshot occupies a connection of a pool that other processes share, add `bool shares_connections()
/// const` and return true. A transaction then releases its snapshot while it reserves AutoIncrement ids, and repeats
/// its reads in a new one.
template <class D>
concept Driver = requires(D& driver, const typename D::Options& options, typename D::Snapshot& at,
                          std::span<const Bytes> keys, const Guards& guards, const Mutations& writes) {
    { D::name } -> std::convertible_to<std::string_view>;
    requires std::default_initializable<typename D::Options> && std::default_initializable<typename D::Snapshot>;
    { D::open(options) } -> std::same_as<Result<std::unique_ptr<D>>>;
    { driver.limits() } -> std::same_as<Limits>;
    { driver.now() } -> std::same_as<Deadline>;
    { driver.snapshot(at) } -> std::same_as<Result<void>>;
    { driver.get_many(keys, &at) } -> std::same_as<Result<std::vector<Entry>>>;
    { driver.scan_page(PageRequest(), at) } -> std::same_as<Result<Page>>;
    { driver.commit(guards, writes, &at) } -> std::same_as<Result<bool>>;
};

/// A Driver that can read a key faster if the result may be stale. Its store then offers `level::one`.
///
/// `get_stale(key)` returns the key's entry, or no entry if the key is absent.
template <class D>
concept ReadsStale = Driver<D> && requires(D& driver, Bytes key) {
    { driver.get_stale(key) } -> std::same_as<Result<std::vector<Entry>>>;
};

/// A put or an erase that a change feed reports.
struct FeedChange {
    std::string key{};                  ///< The key that was written.
    std::optional<std::string> value{}; ///< The new value, or an empty optional if the key was erased.
    Deadline deadline = no_deadline;    ///< When the new value expires.
};

/// One commit that a change feed reports.
struct FeedCommit {
    std::vector<FeedChange> changes{}; ///< The commit's writes. An erased range appears as its keys.
    std::string position{};            ///< The position just after this commit.
};

/// A Driver with a change feed. Its store then supports subscribe(), copy_and_subscribe() and LiveCopy.
///
/// `subscribe(position, start)` returns a `Feed` of the commits after `position`, or from now on if that is empty, and
/// pins the snapshot `start` to that state. A position is any non-empty string that does not start with a zero byte.
/// The call fails with Errc::history_unavailable if the server no longer has those commits.
///
/// A `Feed` is movable, is used by one thread at a time, and is destroyed before its driver. Its members behave like
/// those of remote::Subscription.
template <class D>
concept HasFeed =
    Driver<D> && requires(D& driver, typename D::Snapshot& start, typename D::Feed& feed, Bytes position) {
        { driver.subscribe(position, start) } -> std::same_as<Result<typename D::Feed>>;
        { feed.next(Duration()) } -> std::same_as<Result<std::optional<FeedCommit>>>;
        { feed.position() } -> std::same_as<std::string>;
        { feed.current_end() } -> std::same_as<Result<std::string>>;
        { feed.has_reached(position) } -> std::same_as<bool>;
    };

} // namespace kvilt::inline KVILT_ABI::remote::ext

#include <kvilt/detail/core/restore_macros.def>
