// The contract for memtable policies.
// See docs/policies/memtable.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/policy.hpp>
#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/memtable/options.hpp>

namespace kvilt::inline KVILT_ABI::detail {

template <class Index, bool diagnose>
consteval bool has_index_cursor() {
    KVILT_REQUIRE(
        "a memtable policy that provides Capability::ordered_keys needs a movable class `Index::Cursor` with `explicit "
        "Cursor(const Index&)`.",
        requires {
            requires std::constructible_from<typename Index::Cursor, const Index&> &&
                         std::move_constructible<typename Index::Cursor>;
        })
    KVILT_REQUIRE(
        "a memtable policy needs `void Index::Cursor::seek(kvilt::Bytes key)`.",
        requires(typename Index::Cursor& cursor, Bytes key) { cursor.seek(key); })
    KVILT_REQUIRE(
        "a memtable policy needs `void Index::Cursor::seek_before(kvilt::Bytes key)`.",
        requires(typename Index::Cursor& cursor, Bytes key) { cursor.seek_before(key); })
    KVILT_REQUIRE(
        "a memtable policy needs `void Index::Cursor::seek_first()`.",
        requires(typename Index::Cursor& cursor) { cursor.seek_first(); })
    KVILT_REQUIRE(
        "a memtable policy needs `void Index::Cursor::seek_last()`.",
        requires(typename Index::Cursor& cursor) { cursor.seek_last(); })
    KVILT_REQUIRE(
        "a memtable policy needs `void Index::Cursor::next()`.",
        requires(typename Index::Cursor& cursor) { cursor.next(); })
    KVILT_REQUIRE(
        "a memtable policy needs `void Index::Cursor::previous()`.",
        requires(typename Index::Cursor& cursor) { cursor.previous(); })
    KVILT_REQUIRE(
        "a memtable policy needs `bool Index::Cursor::valid() const`.", requires(const typename Index::Cursor& cursor) {
            { cursor.valid() } -> std::same_as<bool>;
        })
    KVILT_REQUIRE(
        "a memtable policy needs `kvilt::ext::LogRecord* Index::Cursor::record() const`.",
        requires(const typename Index::Cursor& cursor) {
            { cursor.record() } -> std::same_as<LogRecord*>;
        })
    return true;
}

template <class Index, bool diagnose>
consteval bool has_index_eviction() {
    KVILT_REQUIRE(
        "an evicting memtable policy needs `bool Index::promote(kvilt::ext::LogRecord* head)`.",
        requires(Index& index, LogRecord* head) {
            { index.promote(head) } -> std::same_as<bool>;
        })
    KVILT_REQUIRE(
        "an evicting memtable policy needs `bool Index::second_chance(kvilt::ext::LogRecord* head)`.",
        requires(Index& index, LogRecord* head) {
            { index.second_chance(head) } -> std::same_as<bool>;
        })
    KVILT_REQUIRE(
        "an evicting memtable policy needs `kvilt::ext::LogRecord* Index::peek(kvilt::Bytes key) const`.",
        requires(const Index& index, Bytes key) {
            { index.peek(key) } -> std::same_as<LogRecord*>;
        })
    KVILT_REQUIRE(
        "an evicting memtable policy needs `std::size_t Index::bytes_needed(std::size_t batch_bytes) const`.",
        requires(const Index& index, std::size_t bytes) {
            { index.bytes_needed(bytes) } -> std::same_as<std::size_t>;
        })
    return true;
}

template <class M, class Index, bool diagnose>
consteval bool is_memtable_index() {
    constexpr bool ordered = M::provides.has(Capability::ordered_keys);
    KVILT_REQUIRE(
        "a memtable policy needs `kvilt::ext::LogRecord* Index::put(kvilt::ext::LogRecord*)`.",
        requires(Index& index, LogRecord* record) {
            { index.put(record) } -> std::same_as<LogRecord*>;
        })
    KVILT_REQUIRE(
        "a memtable policy needs `kvilt::ext::LogRecord* Index::find(kvilt::Bytes key) const`.",
        requires(const Index& index, Bytes key) {
            { index.find(key) } -> std::same_as<LogRecord*>;
        })
    KVILT_REQUIRE(
        "a memtable policy needs `void Index::replace(kvilt::ext::LogRecord* head, kvilt::ext::LogRecord* with)`.",
        requires(Index& index, LogRecord* record) { index.replace(record, record); })
    KVILT_REQUIRE(
        "a memtable policy needs `void Index::erase(kvilt::ext::LogRecord* head)`.",
        requires(Index& index, LogRecord* record) { index.erase(record); })
    KVILT_REQUIRE(
        "a memtable policy needs `std::size_t Index::count() const`.", requires(const Index& index) {
            { index.count() } -> std::same_as<std::size_t>;
        })
    KVILT_REQUIRE(
        "a memtable policy needs `std::size_t Index::bytes_used() const`.", requires(const Index& index) {
            { index.bytes_used() } -> std::same_as<std::size_t>;
        })
    KVILT_REQUIRE(
        "a memtable policy without Capability::ordered_keys needs `template <class Visit> void "
        "Index::for_each(Visit&&) const`.",
        ordered || requires(const Index& index) { index.for_each(AnyVisitor<LogRecord*>()); })
    if constexpr (ordered)
        return has_index_cursor<Index, diagnose>();
    else if constexpr (M::provides.has(Capability::evicting))
        return has_index_eviction<Index, diagnose>();
    else
        return true;
}

template <class M, bool diagnose>
consteval bool is_memtable_policy() {
    using enum Capability;
    if constexpr (!is_policy<M, diagnose>())
        return false;
    else
        KVILT_REQUIRE("this policy belongs in another slot: the first argument of Store needs Slot::memtable. "
                      "kvilt::assemble takes policies in any order.",
                      M::slot == Slot::memtable)
    KVILT_REQUIRE(
        "a memtable policy needs `using Threads = kvilt::threads::One`, or threads::Many.",
        requires { requires ThreadsTag<typename M::Threads>; })
    KVILT_REQUIRE("a memtable policy can provide only ordered_keys and snapshots, or else evicting; and threads_many "
                  "if its Threads is threads::Many.",
                  (Capabilities{threads_many}.when(M::Threads::many) |
                   (M::provides.has(evicting) ? Capabilities{evicting} : Capabilities{ordered_keys, snapshots}))
                      .has(M::provides))
    KVILT_REQUIRE(
        "the Options of a memtable policy need the fields `std::size_t bytes_max` and `entries_max`: use "
        "kvilt::memtable::Options, or derive from it.",
        requires(typename M::Options& options) {
            { options.bytes_max } -> std::same_as<std::size_t&>;
            { options.entries_max } -> std::same_as<std::size_t&>;
        })
    KVILT_REQUIRE(
        "a memtable policy needs a class `Index` with `Index(const Options&, kvilt::ext::Epochs<Threads>&)`.",
        requires {
            requires std::constructible_from<typename M::Index, const typename M::Options&,
                                             Epochs<typename M::Threads>&>;
        })
    return is_memtable_index<M, typename M::Index, diagnose>();
}

} // namespace kvilt::inline KVILT_ABI::detail

namespace kvilt::inline KVILT_ABI::ext {

/// A policy for the memtable slot: an in-memory index that maps each key to its newest record.
///
/// In addition to the members of Policy, a memtable policy defines `Threads` (`threads::One` or `threads::Many`) and a
/// class `Index`. The index does not own the records, which live in log segments. The versions of a key are chained
/// from newest to oldest through `LogRecord::older()`, and the index points to the *head* of that chain.
///
/// `Options` has the fields of memtable::Options, which the store checks and applies itself. `provides` holds
/// `Capability::ordered_keys`, `Capability::snapshots`, both or neither; or else `Capability::evicting`. Snapshots, and
/// with them transactions, need nothing more from the index, because the engine maintains the version chains.
///
/// A record that is no longer the head of its key may be freed, so the index must not keep a view of its key. Either
/// copy the key, or always read it from the current head.
///
/// **Required operations of `Index`**
///
/// - `Index(const Options&, Epochs<Threads>& epochs)` creates an empty index.
/// - `LogRecord* put(LogRecord* record)` links `record` to the current head of its key and then publishes it as the new
///   head. It returns the previous head, or null. If it throws `std::bad_alloc`, the index must be unchanged.
/// - `LogRecord* find(Bytes key) const` returns the head for `key`, or null.
/// - `void replace(LogRecord* head, LogRecord* with)` replaces the current head of a key with another record for that
///   key, which is a copy of `head` or the version before it. It does not modify the version chain.
/// - `void erase(LogRecord* head)` removes the key from the index. It must not throw.
/// - `std::size_t count() const` returns the number of distinct keys.
/// - `std::size_t bytes_used() const` returns the memory used by the index, excluding the records.
///
/// **Concurrency**
///
/// 1. Only one thread at a time calls `put()`, `replace()` or `erase()`.
/// 2. With `threads::Many`, any number of threads may read concurrently with the writer, each holding an epoch pin. An
///    index that guards all of its members with a mutex needs to do nothing else. Rules 3 and 4 are for lock-free
///    readers.
/// 3. The index never frees memory that a reader might still be using. It retires that memory through `epochs`, with a
///    birth epoch of 0.
/// 4. Readers and the writer access the root pointer with `std::memory_order_seq_cst`; see Epochs.
///
/// **Iteration**
///
/// A policy that provides `Capability::ordered_keys` defines a movable `Index::Cursor`, constructed from a
/// `const Index&`. `seek(key)` moves to the first key at or after `key`, and `seek_before(key)` moves to the last key
/// before it. A cursor also has `seek_first()`, `seek_last()`, `next()`, `previous()`, `valid()` and `record()`, which
/// returns the head. It can change direction at any time, and it must not outlive the reader's epoch pin. Even with a
/// concurrent writer, a cursor must visit every key that stays in the index exactly once and in order.
///
/// An unordered index instead has `for_each(visit) const`, which calls `visit(LogRecord* head)` for each key. Only the
/// writer calls it.
///
/// **Eviction**
///
/// The engine keeps the records of a policy that provides `Capability::evicting` in a small and a main FIFO queue. When
/// a record reaches the end of the small queue, it calls `bool promote(LogRecord* head)` on the index, and at the end
/// of the main queue `bool second_chance(LogRecord* head)`. It evicts the record if the result is false, and appends it
/// to the main queue otherwise. `std::size_t bytes_needed(std::size_t batch_bytes) const` returns the most that
/// `bytes_used()` can be after one put and `batch_bytes` of further keys. In such an index, `find()` counts as a use of
/// the key, while `peek(key)` does not.
///
/// An index may also support interleaved lookups; see SteppedLookupIndex. To test a policy, use the checks in
/// `<kvilt/testing/laws/memtable.hpp>`, which compare it with `std::map` over random operations.
/// docs/policies/memtable.md has a complete example.
template <class M>
concept MemTablePolicy = detail::is_memtable_policy<M, false>();

/// A memtable index that can perform a lookup in steps, so that the cache misses of several lookups overlap.
///
/// `Index::SteppedLookup` is constructed from the index and a key. Each call to `step()` reads the memory that the
/// previous step prefetched and issues the next prefetch. Once `step()` returns false, `record()` returns the same
/// result as `find(key)`. The key must outlive the lookup, and the lookup must not outlive the reader's epoch pin. A
/// default-constructed lookup has no steps.
template <class Index>
concept SteppedLookupIndex = std::default_initializable<typename Index::SteppedLookup> &&
                             std::constructible_from<typename Index::SteppedLookup, const Index&, Bytes> &&
                             requires(typename Index::SteppedLookup descent) {
                                 { descent.step() } -> std::same_as<bool>;
                                 { descent.record() } -> std::same_as<LogRecord*>;
                             };

} // namespace kvilt::inline KVILT_ABI::ext

namespace kvilt::inline KVILT_ABI::detail {

// Like MemTablePolicy, but fails to compile with a sentence that names the unmet requirement.
template <class M>
concept CheckedMemTable = MemTablePolicy<M> || is_memtable_policy<M, true>();

} // namespace kvilt::inline KVILT_ABI::detail

#include <kvilt/detail/core/restore_macros.def>
