// The buffered writes of a transaction.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/engine/read/empty_ranges.hpp>
#include <kvilt/detail/engine/read/read_set.hpp>
#include <kvilt/detail/engine/read/snapshots.hpp>

#include <forward_list>
#include <iterator>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::detail {

// A small multi-version store, so that a scan is unaffected by writes that the transaction makes while iterating. Not
// thread-safe.
//
// 1. Every write gets a sequence number. A reader registers the sequence that it reads at, like an engine snapshot.
// 2. Writing a key frees all of its older versions that no registered reader can see.
// 3. A partly applied batch is never committed; see apply().
class WriteSet {
    using Readers = engine::Snapshots<threads::One>;

public:
    struct Write {
        std::optional<std::string> value{}; // empty if the key is erased
        Deadline deadline = no_deadline;
        Sequence sequence = 0;
    };
    using Versions = std::forward_list<Write>; // newest first, never empty
    using Writes = std::map<std::string, Versions, std::less<>>;
    using EmptyRanges = engine::EmptyRanges<threads::One>;

    // The deadline of a put whose TTL has already elapsed. Such a put erases the key.
    static constexpr Deadline expired = 0;

    // Keeps alive the versions that are visible at one sequence number. A Reader may outlive the write set.
    class Reader {
    public:
        // Reads as of the latest write.
        explicit Reader(const WriteSet& writes) : readers_(writes.readers_), at_(readers_->take(writes.last_)) {}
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

    bool empty() const noexcept { return writes_.empty(); }
    const Writes& writes() const noexcept { return writes_; }
    Sequence last() const noexcept { return last_.load(); }

    void write(Bytes key, std::optional<Bytes> value, Deadline deadline = no_deadline) {
        Versions next(1);
        Write& write = next.front();
        write.sequence = last() + 1;
        if (value && deadline != expired) {
            write.value.emplace(*value);
            write.deadline = deadline;
            for (auto& [place, ranges] : empty_ranges_)
                if (ranges.any()) ranges.note_put(key);
        }
        auto at = writes_.lower_bound(key);
        if (at == writes_.end() || at->first != key) at = writes_.emplace_hint(at, std::string(key), Versions());
        at->second.splice_after(at->second.before_begin(), next);
        last_.fetch_add(1);
        prune(at->second);
    }

    // Applies all puts and erases in the batch. An error leaves the set unchanged. An exception can leave the batch
    // partly applied, in which case batch() will fail.
    Result<void> apply(const Batch& batch) {
        KVILT_TRY(batch.check());
        if (batch.erases_ranges())
            return failure(
                Errc::invalid_argument, "transact",
                "a batch that erases a range cannot be applied in a transaction; erase the keys individually");
        ++unfinished_batches_;
        batch.for_each([this](const LogRecord& record) {
            write(record.key(), record.kind() == Kind::put ? std::optional(record.value()) : std::nullopt,
                  DeadlineStamp::read(record.cell()));
        });
        --unfinished_batches_;
        return {};
    }

    // Returns the version that a reader at `at` sees, or null.
    static const Write* visible(const Versions& versions, Sequence at) noexcept {
        for (const Write& write : versions)
            if (write.sequence <= at) return &write;
        return nullptr;
    }
    const Write* find(Bytes key, Sequence at) const {
        const auto found = writes_.find(key);
        return found == writes_.end() ? nullptr : visible(found->second, at);
    }

    // Returns the ranges that scans of `place` have found to be entirely erased by the transaction.
    EmptyRanges& empty_ranges(const engine::ReadSet::Place& place) {
        return empty_ranges_.try_emplace(place, *readers_).first->second;
    }

    // Returns a batch that contains the latest write to each key.
    Result<Batch> batch() const {
        if (unfinished_batches_ != 0)
            return failure(Errc::invalid_argument, "transact",
                           "the transaction function caught an exception that interrupted a row write: let the "
                           "exception propagate, then run the transaction again");
        Batch batch;
        for (const auto& [key, versions] : writes_) {
            const Write& write = versions.front();
            const DeadlineStamp stamp(write.deadline);
            if (write.value)
                batch.add({.key = key, .cell = {.stamp = stamp.bytes(), .value = *write.value}});
            else
                batch.add({.key = key, .cell = {.kind = Kind::tombstone}});
        }
        return batch;
    }

private:
    void prune(Versions& versions) const {
        for (auto newer = versions.begin(); std::next(newer) != versions.end();) {
            KVILT_ASSERT(std::next(newer)->sequence < newer->sequence);
            if (readers_->needed(std::next(newer)->sequence, newer->sequence))
                ++newer;
            else
                versions.erase_after(newer);
        }
    }

    Writes writes_{};
    threads::One::Atomic<Sequence> last_{0};
    std::shared_ptr<Readers> readers_ = std::make_shared<Readers>();
    std::map<engine::ReadSet::Place, EmptyRanges> empty_ranges_{};
    std::size_t unfinished_batches_ = 0;
};

} // namespace kvilt::detail
