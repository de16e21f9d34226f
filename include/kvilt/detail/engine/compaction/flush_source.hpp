// Iterates over a frozen memtable in flush order: ascending by key, and newest first within a key.
#pragma once

#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/engine/compaction/unflushed_writes.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// The records live in WAL segments, which may be memory-mapped files, so they may have been corrupted since they were
// committed. A flush computes new checksums, so it must detect such corruption or it would make bad data look valid:
//
// 1. status() verifies every WAL frame of the memtable. The flush calls it after copying the last record, so corruption
//    cannot slip in between the check and the copy.
// 2. Until then, record lengths and links are untrusted. Iteration stops at any that points outside the segments.
// 3. No checksum covers the links to older versions, so they are followed only if there are snapshots.
template <class P>
class FlushSource {
public:
    // Omits the values that newer memtables have replaced with durable writes, which are those up to `synced`. On a
    // full disk, erases could otherwise never make this flush fit.
    FlushSource(State<P>& state, const MemTableInstance<P>& memtable, Sequence synced = 0)
        : state_(&state), memtable_(&memtable), synced_(synced > memtable.highest ? synced : 0),
          has_snapshots_(state.snapshots.any()), heads_(make_heads()) {
        if constexpr (P::durable)
            for (const SegmentNumber number : memtable.segments) segments_.push_back(state.log->contents(number));
        if constexpr (P::ordered)
            heads_.seek_first();
        else
            sort_heads();
        load_head();
    }

    bool valid() const noexcept { return record_ != nullptr; }
    Record record() const noexcept { return record_->record(); }
    void next() {
        if (const LogRecord* const older = has_snapshots_ ? record_->older() : nullptr) {
            const bool follows =
                in_segments(older) && older->sequence() < record_->sequence() && older->key() == record_->key();
            return accept(older, follows);
        }
        heads_.next();
        load_head();
    }

    // Makes one full pass over the memtable's WAL segments.
    Result<void> status() const {
        if constexpr (P::durable)
            for (const SegmentNumber number : memtable_->segments) KVILT_TRY(state_->log->verify_frames({number, 0}));
        if (!lost_) return {};
        return failure(Errc::corruption, "flush",
                       "a link between two records in the WAL of " + state_->disk.directory +
                           " was corrupted; the records themselves are intact, so reopen the store");
    }

private:
    struct Head {
        std::uint64_t first;
        std::uint64_t second;
        const LogRecord* record;
    };
    // Stands in for a cursor when the index is unordered.
    struct SortedHeads {
        std::vector<Head> all{};
        std::size_t at = 0;

        bool valid() const noexcept { return at < all.size(); }
        const LogRecord* record() const noexcept { return all[at].record; }
        void next() noexcept { ++at; }
    };
    template <class Policies>
    struct HeadsOf {
        using type = SortedHeads;
    };
    template <class Policies>
        requires Policies::ordered
    struct HeadsOf<Policies> {
        using type = typename Policies::Index::Cursor;
    };
    using Heads = typename HeadsOf<P>::type;

    Heads make_heads() const {
        if constexpr (P::ordered)
            return Heads(memtable_->index);
        else
            return {};
    }

    // The first 16 bytes of the keys decide most comparisons.
    void sort_heads() {
        std::vector<Head>& all = heads_.all;
        all.reserve(memtable_->index.count());
        memtable_->index.for_each([&](const LogRecord* record) {
            lost_ = lost_ || !in_segments(record);
            if (lost_) return;
            const Bytes key = record->key();
            all.push_back({coding::head(key), key.size() > 8 ? coding::head(key.substr(8)) : 0, record});
        });
        std::sort(all.begin(), all.end(), [](const Head& a, const Head& b) {
            if (a.first != b.first) return a.first < b.first;
            if (a.second != b.second) return a.second < b.second;
            return a.record->key() < b.record->key();
        });
    }

    void load_head() {
        record_ = nullptr;
        if (synced_ != 0) [[unlikely]]
            skip_replaced();
        if (heads_.valid()) accept(heads_.record(), in_segments(heads_.record()));
    }

    [[KVILT_COLD, KVILT_NOINLINE]] void skip_replaced() {
        for (const UnflushedWrites<P> durable(*state_, synced_); heads_.valid(); heads_.next()) {
            const LogRecord* const head = heads_.record();
            if (!in_segments(head) || head->kind() != RecordKind::put || !durable.hides(head->key(), head->sequence()))
                return;
        }
    }

    void accept(const LogRecord* record, bool plausible) noexcept {
        lost_ = lost_ || !plausible;
        record_ = lost_ ? nullptr : record;
    }

    bool in_segments(const LogRecord* record) const noexcept {
        const auto address = reinterpret_cast<std::uintptr_t>(record);
        for (const Bytes segment : segments_) {
            const std::size_t offset = address - reinterpret_cast<std::uintptr_t>(segment.data());
            if (offset >= segment.size()) continue;
            const std::size_t left = segment.size() - offset;
            return offset % 8 == 0 && left >= LogRecord::header_bytes && left >= record->bytes();
        }
        return !P::durable; // without a WAL on disk, the records are in private process memory
    }

    State<P>* state_;
    const MemTableInstance<P>* memtable_;
    Sequence synced_;
    bool has_snapshots_; // later snapshots see only the newest version of each key
    Heads heads_;
    detail::LeanVector<Bytes> segments_{};
    const LogRecord* record_ = nullptr;
    bool lost_ = false; // iteration stopped early at a corrupt record or link
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
