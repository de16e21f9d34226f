// The contract of the memtable slot: an index that maps each key to its newest record.
// docs/policies/memtable.md
#pragma once

#include <kvilt/core/policy.hpp>
#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/core/storage/record.hpp>

namespace kvilt {

// A memtable policy names its thread tag and its Index. The index does not own the records: they are in log segments.
// The versions of a key are chained through LogRecord::older(), newest first, and the index points to the newest one,
// the head of the chain.
//
// One thread at a time writes (put, replace, erase). Under threads::Many any number of threads read meanwhile, without
// locks, each with an epoch pin. The index never frees at once what it replaces, but retires it through `epochs` (born
// 0). Readers and writer access its root pointer with memory_order_seq_cst (see core/storage/epoch.hpp). If put()
// throws std::bad_alloc the index is unchanged.
//
//   Index(const Options&, Epochs<Threads>&)
//   LogRecord* put(LogRecord* record)          makes `record` the head of its key: sets record->older to the former
//                                              head, publishes it, and returns the former head or null
//   LogRecord* find(Bytes key) const           the head, or null
//   void replace(LogRecord* head, LogRecord* with)   replaces the pointer to `head`, the current head of its key, by
//                                              one to `with`, which has the same key. Does not change the chain
//   void erase(LogRecord* head)                removes the key from the index; never throws
//   std::size_t count() const                  number of distinct keys
//   std::size_t bytes_used() const             memory of the index itself
//
// Ordered policies (Capability::ordered_keys) have an Index::Cursor, constructed from a const Index&. seek(key) goes to
// the first key at or above `key`, seek_before(key) to the last key below it; also seek_first(), seek_last(), next(),
// previous(), valid(), and record(), which returns the head. A cursor may change direction. It lives within one epoch
// pin. While a writer works, it sees every key that is in the index all the time exactly once, and in order.
// Unordered policies have for_each(visit), which calls visit(LogRecord* head) for each key. Only the writer calls it.
//
// An index whose find() has cache misses may have an Index::SteppedLookup: the same look-up in steps, constructed from
// (const Index&, Bytes key). Each step() reads what the step before has prefetched and prefetches what the next one
// reads; it returns false when nothing is left to prefetch. Then record() returns what find(key) would. The key must
// outlive it, and it lives within one epoch pin. A default constructed one has no steps. See
// detail/core/interleave.hpp.
//
// Evicting policies (Capability::evicting) have bool second_chance(LogRecord* head): before the cleaner reclaims the
// segment of `head` it asks whether to keep the record; false evicts it. find() marks a record as used; peek(key) finds
// it without marking.
//
// Laws (testing/laws/memtable.hpp): after any sequence of put, replace and erase, find and the cursor agree with
// std::map. Models: Art, Hash, SkipList, Cache, Reference.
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

// Whether the index has look-ups in steps, so that the cache misses of several of them overlap.
template <class Index>
concept SteppedLookupIndex = std::default_initializable<typename Index::SteppedLookup> &&
                             std::constructible_from<typename Index::SteppedLookup, const Index&, Bytes> &&
                             requires(typename Index::SteppedLookup descent) {
                                 { descent.step() } -> std::same_as<bool>;
                                 { descent.record() } -> std::same_as<LogRecord*>;
                             };

} // namespace kvilt
