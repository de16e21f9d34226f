// Version: an immutable list of the sorted runs that make up the LSM tree.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/table/compaction/picker.hpp>
#include <kvilt/detail/table/encoding/entry.hpp>
#include <kvilt/table/concept.hpp>

#include <algorithm>
#include <array>
#include <memory>
#include <span>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// An SSTable and its position in a Version. Caches the key range and the first eight bytes of each bound for searching.
template <class Reader>
struct OpenFile {
    OpenFile(std::shared_ptr<Reader> file_reader, std::uint32_t file_level, std::uint64_t file_run)
        : reader(std::move(file_reader)), level(file_level), run(file_run), first(reader->file().key_first),
          last(reader->file().key_last), first_head(coding::head(first)), last_head(coding::head(last)),
          sequence_lowest(reader->file().sequence_lowest) {}

    // Comparators. by_run() matches run_order(), and by_key() ignores levels and runs.
    static bool by_run(const OpenFile& a, const OpenFile& b) noexcept {
        return a.same_run(b) ? a.first < b.first : a.level < b.level || (a.level == b.level && a.run > b.run);
    }
    static bool by_key(const OpenFile& a, const OpenFile& b) noexcept { return a.first < b.first; }

    bool same_run(const OpenFile& other) const noexcept { return level == other.level && run == other.run; }

    [[KVILT_ALWAYS_INLINE]] bool ends_below(Bytes key, std::uint64_t head) const noexcept {
        return last_head != head ? last_head < head : sstable::compare_keys(last, key) < 0;
    }
    [[KVILT_ALWAYS_INLINE]] bool begins_above(Bytes key, std::uint64_t head) const noexcept {
        return first_head != head ? first_head > head : sstable::compare_keys(first, key) > 0;
    }

    std::shared_ptr<Reader> reader;
    std::uint32_t level; // overrides the level and run in reader->file(), which are stale after a trivial move
    std::uint64_t run;
    Bytes first;
    Bytes last;
    std::uint64_t first_head;
    std::uint64_t last_head;
    Sequence sequence_lowest;
};

// Sorts by OpenFile::by_run or OpenFile::by_key.
template <class Reader>
void sort_files(std::span<OpenFile<Reader>> files, bool (*before)(const OpenFile<Reader>&, const OpenFile<Reader>&)) {
    std::sort(files.data(), files.data() + files.size(), before);
}

// Moves the file with this number from `from` to the end of `to`, and returns whether it was found. May reorder `from`.
template <class Reader>
bool move_file(std::uint64_t number, detail::LeanVector<OpenFile<Reader>>& from,
               detail::LeanVector<OpenFile<Reader>>& to) {
    for (OpenFile<Reader>& file : from) {
        if (file.reader->file().number != number) continue;
        to.push_back(file);
        file = from.back();
        from.pop_back();
        return true;
    }
    return false;
}

// The first file in the run whose last key is >= `key`.
template <class Reader>
[[KVILT_ALWAYS_INLINE]] inline const OpenFile<Reader>* find_file(std::span<const OpenFile<Reader>> run, Bytes key,
                                                                 std::uint64_t head) noexcept {
    const OpenFile<Reader>* at = run.data();
    if (run.size() <= 1) return at + (run.size() == 1 && at->ends_below(key, head) ? 1 : 0);
    return std::partition_point(at, at + run.size(), [&](const auto& file) { return file.ends_below(key, head); });
}

// A key to look up, with its precomputed hash and head, and the sequence number to read at.
struct LookupKey {
    LookupKey() = default;
    LookupKey(Bytes wanted_key, Sequence newest) noexcept
        : key(wanted_key), at(newest), hash(hash_key(wanted_key)), head(coding::head(wanted_key)) {}

    Bytes key{};
    Sequence at = 0;
    std::uint64_t hash = 0;
    std::uint64_t head = 0;
};

// Immutable and thread-safe. Successive Versions share their files, and a file closes with its last reference.
template <class Reader>
class Version {
public:
    Version(detail::LeanVector<OpenFile<Reader>> files, const LevelLimits& limits) : open_files_(std::move(files)) {
        sort_files<Reader>(open_files_, OpenFile<Reader>::by_run);
        for (const OpenFile<Reader>& file : open_files_) {
            if (runs_.empty() || runs_.back().level != file.level || runs_.back().run != file.run)
                runs_.push_back({file.level, file.run, files_.size(), files_.size()});
            ++runs_.back().end;
            runs_.back().sequence_lowest = std::min(runs_.back().sequence_lowest, file.sequence_lowest);
            files_.push_back(file.reader->file());
            files_.back().level = file.level;
            files_.back().run = file.run;
        }
        debt_bytes_ = picker(limits).debt_bytes();
    }

    std::size_t runs() const noexcept { return runs_.size(); }
    const RunBounds& bounds(std::size_t run) const noexcept { return runs_[run]; }
    std::span<const RunBounds> all_bounds() const noexcept { return runs_; }
    std::size_t run_of(std::size_t file) const noexcept {
        std::size_t run = 0;
        while (runs_[run].end <= file) ++run;
        return run;
    }
    std::span<const OpenFile<Reader>> files_of(std::size_t run) const noexcept {
        return {open_files_.data() + runs_[run].begin, runs_[run].end - runs_[run].begin};
    }
    const std::vector<TableFile>& files() const noexcept { return files_; } // newest run first, by key within a run
    const detail::LeanVector<OpenFile<Reader>>& open_files() const noexcept { return open_files_; } // in the same order
    std::uint64_t debt_bytes() const noexcept { return debt_bytes_; }
    CompactionPicker picker(const LevelLimits& limits) const { return CompactionPicker(limits, files_, runs_); }

    // Searches the runs from newest to oldest, and stops at the first that has a version of the key at or below `at`.
    // Prefetches the filters of up to eight runs, so that their cache misses overlap.
    template <class Found>
    Result<bool> find(Bytes key, Sequence at, Found& found) const {
        const LookupKey wanted(key, at);
        if (runs_.size() != 1) return find_from(0, wanted, found);
        const Reader* const reader = candidate(0, wanted);
        if (reader == nullptr) return false;
        return find_in(*reader, wanted, found);
    }

    // Like find() for the newest version, but searches only the runs that are older than `run`.
    template <class Found>
    Result<bool> find_below(std::size_t run, Bytes key, Found& found) const {
        return find_from(run + 1, {key, sequence_max}, found);
    }

    // Whether a run that is newer than `run` has a version of the key at or below `at`.
    Result<bool> contains_above(std::size_t run, Bytes key, Sequence at) const {
        const LookupKey wanted(key, at);
        while (run-- > 0) {
            const Reader* const reader = candidate(run, wanted);
            if (reader == nullptr) continue;
            typename Reader::Found found;
            if (auto hit = reader->find(key, wanted.hash, at, found); !hit.ok() || *hit) return hit;
        }
        return false;
    }

    // find() split into steps for batched lookups. Each step reads the data that the previous step prefetched. The key
    // and the Version must outlive the search.
    class Search {
    public:
        Search() = default; // an empty search
        Search(const Version& version, Bytes key, Sequence at) noexcept : version_(&version), lookup_key_(key, at) {
            next_candidate();
        }

        // Returns false when nothing is left to prefetch for find().
        bool step() noexcept {
            if (reader_ == nullptr || filter_passed_) return false;
            filter_passed_ = reader_->request_entry(lookup_key_.key, lookup_key_.hash);
            if (!filter_passed_) {
                ++run_;
                next_candidate();
            }
            return true;
        }

        template <class Found>
        Result<bool> find(Found& found) {
            if (reader_ == nullptr) return false;
            auto hit = reader_->find(lookup_key_.key, lookup_key_.hash, lookup_key_.at, found);
            if (!hit.ok() || *hit || run_ + 1 == version_->runs()) return hit;
            return version_->find_from(run_ + 1, lookup_key_, found);
        }

    private:
        // Advances to the next run that may contain the key.
        void next_candidate() noexcept {
            for (reader_ = nullptr; run_ < version_->runs_.size(); ++run_) {
                reader_ = version_->candidate(run_, lookup_key_);
                if (reader_ == nullptr) continue;
                reader_->request_filter(lookup_key_.hash);
                return;
            }
        }

        const Version* version_ = nullptr;
        LookupKey lookup_key_{};
        std::size_t run_ = 0;
        const Reader* reader_ = nullptr;
        bool filter_passed_ = false; // the filter matched, and the entry has been prefetched
    };

private:
    [[KVILT_ALWAYS_INLINE]] const Reader* candidate(std::size_t run, const LookupKey& wanted) const noexcept {
        const auto files = files_of(run);
        const OpenFile<Reader>* file = find_file(files, wanted.key, wanted.head);
        if (file == files.data() + files.size()) return nullptr;
        return file->begins_above(wanted.key, wanted.head) || file->sequence_lowest > wanted.at ? nullptr
                                                                                                : file->reader.get();
    }

    template <class Found>
    [[KVILT_ALWAYS_INLINE]] static Result<bool> find_in(const Reader& reader, const LookupKey& wanted, Found& found) {
        auto hit = reader.find(wanted.key, wanted.hash, wanted.at, found);
        if constexpr (requires { found.count_search(reader, wanted.hash, true); })
            found.count_search(reader, wanted.hash, hit.ok() && *hit); // see detail/engine/monitor/monitor.hpp
        return hit;
    }

    template <class Found>
    Result<bool> find_from(std::size_t run, const LookupKey& wanted, Found& found) const {
        constexpr std::size_t ahead = 8;
        std::array<const Reader*, ahead> readers;
        while (run < runs_.size()) {
            std::size_t count = 0;
            for (; run < runs_.size() && count < ahead; ++run) {
                const Reader* reader = candidate(run, wanted);
                if (reader == nullptr) continue;
                if (count != 0) reader->prefetch(wanted.hash);
                readers[count++] = reader;
            }
            for (std::size_t next = 0; next < count; ++next) {
                if (auto hit = find_in(*readers[next], wanted, found); !hit.ok() || *hit) return hit;
            }
        }
        return false;
    }

    detail::LeanVector<RunBounds> runs_;
    detail::LeanVector<OpenFile<Reader>> open_files_;
    std::vector<TableFile> files_;
    std::uint64_t debt_bytes_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::table::detail
