// The buffered writes of a transaction.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/containers/key_index.hpp>
#include <kvilt/detail/core/containers/pages.hpp>
#include <kvilt/detail/engine/read/empty_ranges.hpp>
#include <kvilt/detail/engine/read/read_set.hpp>
#include <kvilt/detail/engine/read/snapshots.hpp>

#include <map>
#include <memory>
#include <optional>
#include <set>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// A small multi-version store, so that a scan is unaffected by writes that the transaction makes while iterating. Not
// thread-safe.
//
// 1. Every write gets a sequence number. A reader registers the sequence that it reads at, like an engine snapshot.
// 2. Writing a key unlinks all of its older versions that no registered reader can see. A record never moves.
// 3. A partly applied batch is never committed; see apply().
// 4. A key's first record lies in an arena if it is small, and has an odd sequence number. All other records are
//    allocated and freed one by one, and have even numbers. The arena is therefore in the order of the keys' numbers,
//    and take_batch() can free it while it fills the batch.
// 5. Keys are found by their hash. They are sorted only when a scan needs that.
class WriteSet {
    using Readers = engine::Snapshots<threads::One>;

public:
    using Number = KeyIndex::Number; // identifies a key

    struct ByKey {
        using is_transparent = void;
        bool operator()(Number a, Number b) const noexcept { return writes->key(a) < writes->key(b); }
        bool operator()(Number a, Bytes b) const noexcept { return writes->key(a) < b; }

        const WriteSet* writes;
    };
    using SortedKeys = std::set<Number, ByKey>;
    using EmptyRanges = engine::EmptyRanges<threads::One>;

    // The deadline of a put whose TTL has already elapsed. Such a put erases the key.
    static constexpr Deadline expired = 0;

    // Keeps alive the versions that are visible at one sequence number. A Reader may outlive the write set.
    class Reader {
    public:
        // Reads as of the latest write.
        explicit Reader(WriteSet& writes) : readers_(writes.readers()), at_(readers_->take(writes.last_)) {}
        // Reads at the same sequence as `other`.
        Reader(const Reader& other) : readers_(other.readers_), at_(other.at_) { readers_->add(at_); }
        Reader(Reader&&) noexcept = default;
        Reader& operator=(Reader other) noexcept {
            std::swap(readers_, other.readers_);
            std::swap(at_, other.at_);
            return *this;
        }
        ~Reader() {
            if (readers_ != nullptr) readers_->release(at_);
        }

        Sequence at() const noexcept { return at_; }

    private:
        std::shared_ptr<Readers> readers_;
        Sequence at_;
    };

    WriteSet() noexcept {} // NOLINT: leaves first_chunk_ uninitialized
    WriteSet(const WriteSet&) = delete;
    WriteSet& operator=(const WriteSet&) = delete;
    ~WriteSet() {
        for (Number number = taken_; allocated_ != 0; ++number) free_versions(newest_[number]);
    }

    bool empty() const noexcept { return newest_.empty(); }
    std::size_t size() const noexcept { return newest_.size(); }
    Sequence last() const noexcept { return last_.load(); }

    // The key and the value must have passed check_sizes(). Changes nothing if it throws std::bad_alloc.
    void write(Bytes key, std::optional<Bytes> value, Deadline deadline = no_deadline) {
        KVILT_ASSERT(taken_ == 0);
        const bool is_put = value && deadline != expired;
        const DeadlineStamp stamp(is_put ? deadline : no_deadline);
        Record record{.key = key, .sequence = last() + 2, .cell = {.kind = RecordKind::tombstone}};
        if (is_put) record.cell = {.kind = RecordKind::put, .stamp = stamp.bytes(), .value = *value};
        if (is_put)
            for (auto& [place, ranges] : empty_ranges_)
                if (ranges.any()) ranges.note_put(key);

        if (const Number number = index_.find(key, KeyOf{*this}); number != KeyIndex::none) {
            LogRecord* const written = allocate(record);
            written->set_older(std::exchange(newest_[number], written));
            prune(*written);
        } else {
            index_.reserve_one(KeyOf{*this});
            if (newest_.size() == newest_.capacity()) newest_.reserve(2 * newest_.size() + 8);
            newest_.push_back(LogRecord::bytes_for(record) <= small_bytes ? add_to_arena(record) : allocate(record));
            index_.add(key);
        }
        last_.fetch_add(2);
    }

    // Applies all puts and erases in the batch. An error leaves the set unchanged. An exception can leave the batch
    // partly applied, in which case take_batch() will fail.
    Result<void> apply(const Batch& batch) {
        KVILT_TRY(batch.check());
        if (batch.erases_ranges())
            return failure(
                Errc::invalid_argument, "transact",
                "a batch that erases a range cannot be applied in a transaction; erase the keys individually");
        ++unfinished_batches_;
        batch.for_each([this](const LogRecord& record) {
            write(record.key(), record.kind() == RecordKind::put ? std::optional(record.value()) : std::nullopt,
                  DeadlineStamp::read(record.cell()));
        });
        --unfinished_batches_;
        return {};
    }

    // The view is valid until the key is written again.
    Bytes key(Number number) const noexcept { return newest_[number]->key(); }

    // These two return the version that a reader at `at` sees, or null.
    const LogRecord* visible(Number number, Sequence at) const noexcept { return newest_[number]->visible(at); }
    const LogRecord* find(Bytes key, Sequence at) const {
        KVILT_ASSERT(taken_ == 0);
        const Number number = index_.find(key, KeyOf{*this});
        return number == KeyIndex::none ? nullptr : visible(number, at);
    }

    // Returns all keys that have been written so far. Later calls do not invalidate the set's iterators.
    const SortedKeys& sorted_keys() {
        while (sorted_.size() < newest_.size()) sorted_.insert(static_cast<Number>(sorted_.size()));
        return sorted_;
    }

    // Returns the ranges that scans of `place` have found to be entirely erased by the transaction.
    EmptyRanges& empty_ranges(const engine::ReadSet::Place& place) {
        return empty_ranges_.try_emplace(place, *readers()).first->second;
    }

    // Moves the latest write to each key into a batch, in the order of the keys' first writes. Afterwards, the set may
    // only be destroyed.
    Result<Batch> take_batch() {
        if (unfinished_batches_ != 0)
            return failure(Errc::invalid_argument, "transact",
                           "the transaction function caught an exception that interrupted a row write: let the "
                           "exception propagate, then run the transaction again");
        KVILT_ASSERT(taken_ == 0);
        std::size_t bytes = 0;
        for (const LogRecord* const record : newest_) bytes += record->bytes();
        index_ = {};
        Batch batch;
        batch.reserve_for_one_commit(bytes);
        for (std::size_t chunk = 0; taken_ < newest_.size(); ++taken_) {
            if (chunk + 1 < chunks_.size() && chunks_[chunk + 1].first == taken_) chunks_[chunk++].memory = {};
            batch.add({.key = key(taken_), .cell = newest_[taken_]->cell()});
            free_versions(newest_[taken_]);
        }
        chunks_.clear();
        newest_ = std::vector<LogRecord*>();
        return batch;
    }

private:
    static constexpr std::size_t small_bytes = 1_KiB;

    struct KeyOf {
        Bytes operator()(Number number) const noexcept { return writes.key(number); }
        const WriteSet& writes;
    };

    struct Chunk {
        ZeroedPages memory;
        Number first; // the key of its first record
    };

    const std::shared_ptr<Readers>& readers() {
        if (readers_ == nullptr) readers_ = std::make_shared<Readers>();
        return readers_;
    }

    LogRecord* add_to_arena(Record record) {
        const std::size_t bytes = LogRecord::bytes_for(record);
        if (bytes > room_) {
            const std::size_t capacity = 4_KiB << std::min<std::size_t>(chunks_.size(), 10);
            chunks_.push_back({ZeroedPages(capacity), index_.size()});
            next_ = chunks_.back().memory.data();
            room_ = capacity;
        }
        --record.sequence;
        room_ -= bytes;
        return LogRecord::write(std::exchange(next_, next_ + bytes), record);
    }

    LogRecord* allocate(const Record& record) {
        LogRecord* const written = LogRecord::write(new char[LogRecord::bytes_for(record)], record);
        ++allocated_;
        return written;
    }

    // Returns the next older version.
    LogRecord* free_version(LogRecord* version) noexcept {
        LogRecord* const older = version->older();
        if (version->sequence() % 2 == 0) {
            delete[] reinterpret_cast<char*>(version);
            --allocated_;
        }
        return older;
    }

    void free_versions(LogRecord* version) noexcept {
        while (version != nullptr) version = free_version(version);
    }

    void prune(LogRecord& newest) noexcept {
        for (LogRecord* newer = &newest; LogRecord* const version = newer->older();) {
            KVILT_ASSERT(version->sequence() < newer->sequence());
            if (readers_ != nullptr && readers_->needed(version->sequence(), newer->sequence()))
                newer = version;
            else
                newer->set_older(free_version(version));
        }
    }

    std::vector<LogRecord*> newest_{}; // by the key's number
    KeyIndex index_{};
    SortedKeys sorted_{ByKey{this}}; // the keys with the lowest numbers
    threads::One::Atomic<Sequence> last_{0};
    std::shared_ptr<Readers> readers_{}; // created for the first reader
    std::map<engine::ReadSet::Place, EmptyRanges> empty_ranges_{};
    std::size_t unfinished_batches_ = 0;
    std::size_t allocated_ = 0; // the number of records outside the arena
    Number taken_ = 0;          // the number of keys that take_batch() has moved

    std::vector<Chunk> chunks_{};
    alignas(LogRecord) char first_chunk_[small_bytes];
    char* next_ = first_chunk_;
    std::size_t room_ = small_bytes;
};

} // namespace kvilt::inline KVILT_ABI::detail
