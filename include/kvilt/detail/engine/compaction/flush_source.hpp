// The records of a frozen memtable as a flush writes them: keys ascending, versions of a key from the newest on.
#pragma once

#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/engine/state.hpp>

#include <algorithm>
#include <string>
#include <vector>

namespace kvilt::engine {

// The records live in WAL segments, which may be mappings of files, so they may have changed since their commit. A
// flush gives them new checksums, and must therefore notice that:
//   1. status() verifies every frame of the memtable. The flush calls it after it has copied the last record, so no
//      change can slip in between the check and the copy.
//   2. Until then no length or link of a record is trusted: the walk ends at one that leads out of the segments.
//   3. No checksum covers the links to older versions. They are followed only if there are snapshots.
template <class P>
class FlushSource {
public:
    FlushSource(const State<P>& state, const MemTableInstance<P>& memtable)
        : state_(&state), memtable_(&memtable), has_snapshots_(state.snapshots.any()), heads_(make_heads()) {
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

    // Costs one pass over the segments of the memtable.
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
    // Takes the place of a cursor for an unordered index.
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

    // Mostly the first sixteen bytes of the keys decide.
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
        if (heads_.valid()) accept(heads_.record(), in_segments(heads_.record()));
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
        return !P::durable; // without files, the records are in the private memory of the process
    }

    const State<P>* state_;
    const MemTableInstance<P>* memtable_;
    bool has_snapshots_; // later snapshots see only the newest version of each key
    Heads heads_;
    std::vector<Bytes> segments_{};
    const LogRecord* record_ = nullptr;
    bool lost_ = false; // the walk has ended early
};

} // namespace kvilt::engine
