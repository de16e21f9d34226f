// The contract for memtable policies.
// See docs/policies/memtable.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/policy.hpp>
#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/core/storage/record.hpp>

namespace kvilt::inline KVILT_ABI::ext {

/// A policy for the memtable slot: an in-memory index that maps each key to its newest record.
///
/// In addition to the members of Policy, a memtable policy defines `Threads` (`threads::One` or `threads::Many`) and a
/// class `Index`. The index does not own the records, which live in log segments. The versions of a key are chained
/// from newest to oldest through `LogRecord::older()`, and the index points to the *head* of that chain.
///
/// **Required operations of `Index`**
///
/// - `Index(const Options&, Epochs<Threads>& epochs)` creates an empty index.
/// - `LogRecord* put(LogRecord* record)` links `record` to the current head of its key and then publishes it as the new
///   head. It returns the previous head, or null. If it throws `std::bad_alloc`, the index must be unchanged.
/// - `LogRecord* find(Bytes key) const` returns the head for `key`, or null.
/// - `void replace(LogRecord* head, LogRecord* with)` replaces the current head of a key with another record for that
///   key. It does not modify the version chain.
/// - `void erase(LogRecord* head)` removes the key from the index. It must not throw.
/// - `std::size_t count() const` returns the number of distinct keys.
/// - `std::size_t bytes_used() const` returns the memory used by the index, excluding the records.
///
/// **Concurrency**
///
/// 1. Only one thread at a time calls `put()`, `replace()` or `erase()`.
/// 2. With `threads::Many`, any number of threads may read concurrently with the writer. Readers take no locks, but
///    each holds an epoch pin.
/// 3. The index never frees memory that a reader might still be using. It retires that memory through `epochs`, with a
///    birth epoch of 0.
/// 4. Readers and the writer access the root pointer with `std::memory_order_seq_cst`; see Epochs.
///
/// **Iteration**
///
/// A policy that provides `Capability::ordered_keys` defines `Index::Cursor`, which is constructed from a
/// `const Index&`. `seek(key)` moves to the first key at or after `key`, and `seek_before(key)` moves to the last key
/// before it. A cursor also has `seek_first()`, `seek_last()`, `next()`, `previous()`, `valid()` and `record()`, which
/// returns the head. It can change direction at any time, and it must not outlive the reader's epoch pin. Even with a
/// concurrent writer, a cursor must visit every key that stays in the index exactly once and in order.
///
/// An unordered index instead has `for_each(visit)`, which calls `visit(LogRecord* head)` for each key. Only the writer
/// calls it.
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
/// `<kvilt/testing/laws/memtable.hpp>`, which compare it with `std::map` over random operations. memtable::Reference is
/// the simplest implementation to start from.
template <class M>
concept MemTablePolicy =
    Policy<M> && M::slot == Slot::memtable && ThreadsTag<typename M::Threads> &&
    std::constructible_from<typename M::Index, const typename M::Options&, Epochs<typename M::Threads>&> &&
    requires(typename M::Index& index, const typename M::Index& seen, LogRecord* record, Bytes key) {
        { index.put(record) } -> std::same_as<LogRecord*>;
        { seen.find(key) } -> std::same_as<LogRecord*>;
        index.replace(record, record);
        index.erase(record);
        { seen.count() } -> std::convertible_to<std::size_t>;
        { seen.bytes_used() } -> std::convertible_to<std::size_t>;
    };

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

#include <kvilt/detail/core/restore_macros.def>
