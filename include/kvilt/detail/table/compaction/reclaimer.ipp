// Definitions for reclaimer.hpp.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/search.hpp>
#include <kvilt/detail/table/compaction/erased_files.hpp>
#include <kvilt/detail/table/compaction/gain.hpp>
#include <kvilt/detail/table/compaction/reclaimer.hpp>

#include <algorithm>
#include <utility>

namespace kvilt::inline KVILT_ABI::table::detail {

KVILT_DECL Sequence first_reader_of(Sequence sequence, std::span<const Sequence> snapshots) noexcept {
    const std::size_t at = first_index(snapshots.size(), [&](std::size_t n) { return snapshots[n] >= sequence; });
    return at == snapshots.size() ? sequence_max : snapshots[at];
}

KVILT_DECL void Reclaimer::note_flush() noexcept {
    for (File& file : files_) {
        unsurveyed_bytes_ += bytes_with(file, Fate::unflushed);
        for (Sample& sample : file.samples)
            if (sample.fate == Fate::unflushed) sample.fate = Fate::live;
    }
}

KVILT_DECL Reclaimer::Garbage Reclaimer::garbage(std::span<const TableFile> files) {
    align(files);
    Garbage sum;
    for (const File& file : files_) {
        sum.erased_bytes += bytes_with(file, Fate::erased);
        sum.overwritten_bytes += bytes_with(file, Fate::overwritten);
        sum.unflushed_bytes += bytes_with(file, Fate::unflushed);
    }
    return sum;
}

KVILT_DECL void Reclaimer::survey(const Tree& tree, const Unflushed& unflushed) {
    align(tree.files);
    find_overlaps(tree);
    const std::uint64_t stride = std::max<std::uint64_t>(tree_bytes_ / survey_samples, 4_KiB);
    unsurveyed_bytes_ = 0;
    is_unfinished_ = is_settled_ = false;
    unsigned files_read = 0;
    for (std::size_t at = 0; at < files_.size(); ++at) {
        File& file = files_[at];
        const bool fits = file.stride > stride / 2 && file.stride < 2 * stride;
        if (!fits && (file.stride != 0 || may_have_garbage(tree, at) || unflushed.may_overlap(tree.files[at]))) {
            is_unfinished_ = files_read == files_per_call;
            if (is_unfinished_) return;
            draw_samples(tree, at, stride);
            files_read += file.stride == stride && !file.samples.empty(); // failures must not keep it unfinished
        }
        for (Sample& sample : file.samples) check(tree, unflushed, at, sample);
    }
}

KVILT_DECL bool Reclaimer::is_mostly_garbage(const Tree& tree, const Unflushed& unflushed, std::uint64_t seed) {
    std::uint64_t stride = 4;
    for (const TableFile& file : tree.files) stride += file.bytes;
    stride /= 4;
    int garbage = 0;
    int live = 0;
    std::string key;
    std::uint64_t offset = mix(seed) % stride;
    for (std::size_t at = 0; at < tree.files.size() && live < 2; offset -= tree.files[at++].bytes)
        for (const TableFile& file = tree.files[at]; offset < file.bytes && live < 2; offset += stride) {
            std::optional<Entry> entry;
            if (at >= tree.runs.front().end || !tree.single_version(at) || unflushed.may_overlap(file))
                entry = tree.read_at(at, static_cast<double>(offset) / static_cast<double>(file.bytes), key);
            const bool is_garbage =
                entry && (unflushed.hides(key, entry->sequence) || fate_of(tree, at, key, *entry) != Fate::live);
            ++(is_garbage ? garbage : live);
        }
    return garbage >= 3;
}

KVILT_DECL double Reclaimer::garbage_share(const Tree& tree, std::size_t file, const Unflushed& durable) {
    align(tree.files);
    find_overlaps(tree);
    const TableFile& listed = tree.files[file];
    const bool may_have =
        may_have_garbage(tree, file) || listed.deadlines.any_expired(tree.expired_until) || durable.may_overlap(listed);
    return may_have ? inspect(tree, file, &durable) : 0;
}

KVILT_DECL std::uint64_t Reclaimer::charge(const Tree& tree, Bytes key, std::uint64_t steps) {
    const std::uint64_t bytes = steps * step_work_bytes;
    align(tree.files);
    Entry entry;
    for (std::size_t at = 0; (at = search(tree, at, files_.size(), key, sequence_max, entry)) != no_file; ++at)
        if (entry.bytes != 0 && fate_of(tree, at, key, entry) == Fate::erased) files_[at].wasted_bytes += bytes;
    is_settled_ = false;
    return bytes;
}

KVILT_DECL std::optional<CompactionPlan> Reclaimer::pick(const Tree& tree, const LevelLimits& limits,
                                                         const ReclaimTerms& terms) {
    align(tree.files);
    if (measured_until_ != (tree.erased == nullptr ? 0 : tree.erased->newest())) measure_range_tombstones(tree);
    for (std::size_t at = 0; at < files_.size() && tree.expired_until != 0; ++at)
        if (tree.files[at].deadlines.quarter_expired(tree.expired_until)) is_settled_ = false;
    if (is_settled_ || is_unfinished_) return std::nullopt;
    std::size_t best = no_file;
    double best_ratio = 0;
    unsigned files_read = 0;
    for (std::size_t at = 0; at < files_.size(); ++at) { // newest first, because tombstones point to older files
        const std::uint64_t evidence = evidence_against(tree, at, terms);
        if (evidence != 0 && evidence != files_[at].evidence && files_read++ < files_per_call) {
            inspect(tree, at);
            files_[at].evidence = evidence;
        }
        if (const double ratio = purge_ratio(tree, at, terms); ratio >= best_ratio) {
            best = at;
            best_ratio = ratio;
        }
    }
    // A merge also drops the tombstones and leaves one run, so a purge has to be clearly better.
    if (merge_ratio(tree, terms) >= std::max(gain_ratio_min, best_ratio / 2))
        return CompactionPicker(limits, tree.files, tree.runs).pick_into_oldest_run();
    if (best_ratio >= gain_ratio_min) {
        File& file = files_[best];
        file.is_planned = true;
        ++purges_;
        for (std::size_t at = 0; at < best; ++at)
            files_[at].purges_below += tree.files[at].key_first <= tree.files[best].key_last &&
                                       tree.files[at].key_last >= tree.files[best].key_first;
        is_depleted_ |= file.stride > tree.files[best].bytes / 4 && bytes_with(file, Fate::live) == 0 && file.evidence;
        return CompactionPlan::purge_of(best, tree.files[best]);
    }
    is_unfinished_ = files_read > files_per_call || is_depleted_;
    is_settled_ = !is_unfinished_;
    if (std::exchange(is_depleted_, false))
        for (File& file : files_) {
            file.samples.clear();
            file.stride = 0;
        }
    return std::nullopt;
}

KVILT_DECL void Reclaimer::retry_purges() noexcept {
    for (File& file : files_)
        if (std::exchange(file.is_planned, false)) is_settled_ = false;
}

KVILT_DECL void Reclaimer::align(std::span<const TableFile> files) {
    if (is_aligned_) return;
    LeanVector<File> aligned(files.size());
    tree_bytes_ = 0;
    std::size_t old = 0; // most files keep their order, so each search continues where the last one ended
    for (std::size_t at = 0; at < files.size(); ++at) {
        tree_bytes_ += files[at].bytes;
        for (std::size_t left = files_.size(); left > 0 && aligned[at].number == 0; --left) {
            if (files_[old].number == files[at].number) aligned[at] = std::move(files_[old]);
            old = (old + 1) % files_.size();
        }
        aligned[at].number = files[at].number;
    }
    files_.swap(aligned);
    ++versions_;
    measured_until_ = sequence_max;
    is_aligned_ = true;
    is_settled_ = false;
}

KVILT_DECL void Reclaimer::find_overlaps(const Tree& tree) {
    if (std::exchange(surveyed_version_, versions_) == versions_) return;
    for (std::size_t at = 0; at < files_.size(); ++at) {
        files_[at].overlaps = false;
        for (const RunBounds& run : tree.runs) {
            const std::size_t other = file_for(tree, run, tree.files[at].key_first);
            if (other != at && other != run.end && tree.files[other].key_first <= tree.files[at].key_last)
                files_[at].overlaps = true;
        }
    }
}

KVILT_DECL void Reclaimer::measure_range_tombstones(const Tree& tree) {
    for (std::size_t at = 0; at < files_.size(); ++at) {
        File& file = files_[at];
        file.covered_bytes = file.range_tombstones = 0;
        if (tree.erased == nullptr) continue;
        for (const ErasedFragment& fragment : fragments_covering(*tree.erased, tree.files[at])) {
            file.covered_bytes += tree.bytes_between(at, fragment.from, fragment.to);
            ++file.range_tombstones;
        }
    }
    measured_until_ = tree.erased == nullptr ? 0 : tree.erased->newest();
    is_settled_ = false;
}

KVILT_DECL bool Reclaimer::may_have_garbage(const Tree& tree, std::size_t file) const {
    return files_[file].overlaps || !tree.single_version(file) || tree.files[file].tombstones != 0;
}

// Takes one sample from a random place in each stride. Even intervals could all miss a regular pattern of erased keys.
KVILT_DECL void Reclaimer::draw_samples(const Tree& tree, std::size_t file, std::uint64_t stride) {
    const TableFile& listed = tree.files[file];
    LeanVector<Sample> samples;
    for (std::uint64_t begin = 0; begin < listed.bytes; begin += stride) {
        const std::uint64_t offset = begin + mix(mix(listed.number, purges_), begin) % stride;
        if (offset >= listed.bytes) break;
        Sample sample;
        const double position = static_cast<double>(offset) / static_cast<double>(listed.bytes);
        const std::optional<Entry> entry = tree.read_at(file, position, sample.key);
        if (!entry) return; // the next survey tries again
        sample.entry = *entry;
        samples.push_back(std::move(sample));
    }
    files_[file].samples.swap(samples);
    files_[file].stride = stride;
}

// Garbage stays garbage, and a live record needs another search only if the files or its readers have changed.
KVILT_DECL void Reclaimer::check(const Tree& tree, const Unflushed& unflushed, std::size_t file, Sample& sample) const {
    if (sample.fate >= Fate::overwritten) return;
    const Sequence sequence = sample.entry.sequence;
    const bool has_older_reader = !tree.snapshots.empty() && tree.snapshots.front() < sequence;
    const std::uint64_t checked = mix(2 * versions_ + has_older_reader, first_reader_of(sequence, tree.snapshots));
    if (std::exchange(sample.checked, checked) != checked || is_expired_or_covered(tree, sample.key, sample.entry))
        sample.fate = fate_of(tree, file, sample.key, sample.entry);
    if (sample.fate == Fate::live && unflushed.hides(sample.key, sequence)) sample.fate = Fate::unflushed;
}

KVILT_DECL std::uint64_t Reclaimer::bytes_with(const File& file, Fate fate) noexcept {
    std::uint64_t bytes = 0;
    for (const Sample& sample : file.samples) bytes += sample.fate == fate ? file.stride : 0;
    return bytes;
}

KVILT_DECL std::uint64_t Reclaimer::evidence_against(const Tree& tree, std::size_t file,
                                                     const ReclaimTerms& terms) const {
    const TableFile& listed = tree.files[file];
    const File& known = files_[file];
    if (known.is_planned || listed.deadlines.quarter_expired(tree.expired_until)) return 0; // needs no inspection
    const std::uint64_t weight = listed.bytes + listed.entries * entry_work_bytes;
    std::uint64_t evidence = 0;
    // Each hint is a rough share of garbage. It counts as new once it has grown by a thirty-second of the file.
    const auto hint = [&](std::uint64_t part, std::uint64_t whole, std::uint64_t context) {
        if (8 * part >= whole) evidence = mix(mix(evidence, 32 * part / whole), context) | 1;
    };
    const std::uint64_t overwritten = terms.counts_overwrites ? bytes_with(known, Fate::overwritten) / 4 : 0;
    hint(bytes_with(known, Fate::erased) + overwritten, listed.bytes, 0);
    hint(known.covered_bytes, listed.bytes, 0);
    hint(static_cast<std::uint64_t>(known.shadowed_weight), weight, 0);
    if (surveyed_version_ != 0) { // open() must stay cheap
        // The fate of tombstones changes when older files are purged, and when older readers have finished.
        const bool is_pinned = !tree.snapshots.empty() && tree.snapshots.front() < listed.sequence_highest;
        hint(listed.tombstones * entry_work_bytes, weight, 2 * known.purges_below + is_pinned);
    }
    return evidence;
}

KVILT_DECL double Reclaimer::inspect(const Tree& tree, std::size_t file, const Unflushed* unflushed) {
    const TableFile& listed = tree.files[file];
    const std::uint64_t count = std::min(inspection_samples, 2 * listed.entries);
    const double step = 1 / static_cast<double>(count);
    double erased = 0;
    double overwritten = 0;
    double hidden = 0;
    double erased_work = 0; // small records take more time to read than their size suggests
    double work = 0;
    std::string key;
    for (std::uint64_t n = 0; n < count; ++n) {
        const double position = (static_cast<double>(n) + fraction_of(mix(listed.number, n))) * step;
        const std::optional<Entry> entry = tree.read_at(file, position, key);
        if (!entry) return 0;
        const Fate fate = fate_of(tree, file, key, *entry);
        const double entry_work = 1 + static_cast<double>(entry_work_bytes) / static_cast<double>(entry->bytes);
        work += entry_work;
        if (fate == Fate::erased) erased_work += entry_work;
        if (fate != Fate::live) (fate == Fate::erased ? erased : overwritten) += step;
        if (fate == Fate::live && unflushed != nullptr && unflushed->hides(key, entry->sequence)) hidden += step;
        if (fate != Fate::live || !entry->is_tombstone || unflushed != nullptr || files_[file].evidence != 0) continue;
        Entry older;
        if (const std::size_t at = search(tree, file + 1, files_.size(), key, sequence_max, older); at != no_file)
            files_[at].shadowed_weight += step * static_cast<double>(listed.entries * (older.bytes + entry_work_bytes));
    }
    files_[file].erased_share = std::max(erased, erased_work / work);
    files_[file].overwritten_share = overwritten;
    return erased + overwritten + hidden;
}

KVILT_DECL double Reclaimer::purge_ratio(const Tree& tree, std::size_t file, const ReclaimTerms& terms) const {
    const File& known = files_[file];
    if (known.is_planned) return 0;
    if (tree.files[file].deadlines.quarter_expired(tree.expired_until)) {
        const auto sampled = static_cast<double>(known.samples.size() * known.stride + 1);
        const double share = std::max(0.25, static_cast<double>(bytes_with(known, Fate::erased)) / sampled);
        return share / (1 - share);
    }
    const auto bytes = static_cast<double>(tree.files[file].bytes);
    const double overwritten = terms.counts_overwrites ? known.overwritten_share : 0;
    const std::uint64_t saved_work =
        known.wasted_bytes +
        (tree.erased == nullptr ? 0 : range_tombstone_gain(known.range_tombstones, tree.erased->elements().size()));
    // A later merge has to fill the gaps that overwritten records leave, and needs room for that.
    const double gain = (known.erased_share + overwritten / 4) * bytes + static_cast<double>(saved_work);
    const double kept = std::max(1 - known.erased_share - overwritten, 1.0 / inspection_samples) * bytes;
    return gain / (kept + static_cast<double>(terms.job_bytes));
}

KVILT_DECL double Reclaimer::merge_ratio(const Tree& tree, const ReclaimTerms& terms) const {
    if (tree.runs.size() < 2 || surveyed_version_ != versions_) return 0;
    std::uint64_t input_bytes = 0;
    std::uint64_t upper_bytes = 0;
    std::uint64_t gain = 0;
    for (std::size_t at = 0; at < files_.size(); ++at) {
        if (!files_[at].overlaps) continue; // the merge only moves this file
        input_bytes += tree.files[at].bytes;
        if (at < tree.runs.back().begin) upper_bytes += tree.files[at].bytes;
        gain += bytes_with(files_[at], Fate::erased);
        if (terms.counts_overwrites) gain += bytes_with(files_[at], Fate::overwritten);
    }
    gain = std::min(gain, input_bytes - input_bytes / inspection_samples);
    const std::uint64_t kept = input_bytes - gain;
    const bool is_incremental = tree.runs.back().level != tree.runs[tree.runs.size() - 2].level;
    if ((is_incremental ? std::min(kept, upper_bytes) : kept) >= terms.merge_bytes_max) return 0;
    return static_cast<double>(gain) / static_cast<double>(kept + terms.job_bytes + 1);
}

KVILT_DECL bool Reclaimer::is_expired_or_covered(const Tree& tree, Bytes key, const Entry& entry) noexcept {
    return entry.deadline <= tree.expired_until ||
           (tree.erased != nullptr && tree.erased->hides(key, entry.sequence, sequence_max));
}

KVILT_DECL Reclaimer::Fate Reclaimer::fate_of(const Tree& tree, std::size_t file, Bytes key, const Entry& entry) {
    if (is_expired_or_covered(tree, key, entry)) return Fate::erased;
    const Sequence reader = first_reader_of(entry.sequence, tree.snapshots);
    const bool is_only_version = tree.single_version(file);
    Entry other;
    const std::size_t newer = search(tree, 0, is_only_version ? file : file + 1, key, reader, other);
    if (newer == file && other.sequence > entry.sequence) return Fate::erased; // kept for a snapshot that has ended
    if (newer < file && other.bytes != 0)
        return other.is_tombstone || other.bytes < entry.bytes / 4 ? Fate::erased : Fate::overwritten;
    if (!entry.is_tombstone) return Fate::live;
    if (!is_only_version && !tree.snapshots.empty() && tree.snapshots.front() < entry.sequence) return Fate::live;
    return search(tree, file + 1, tree.files.size(), key, sequence_max, other) == no_file ? Fate::erased : Fate::live;
}

KVILT_DECL std::size_t Reclaimer::search(const Tree& tree, std::size_t begin, std::size_t end, Bytes key, Sequence at,
                                         Entry& found) {
    found = {};
    for (const RunBounds& run : tree.runs) {
        if (run.end <= begin || run.begin >= end) continue;
        const std::size_t file = file_for(tree, run, key);
        if (file == run.end || file < begin || file >= end || tree.files[file].key_first > key) continue;
        if (tree.files[file].sequence_lowest <= at && tree.find(file, key, at, found).value_or(true)) return file;
    }
    return no_file;
}

KVILT_DECL std::size_t Reclaimer::file_for(const Tree& tree, const RunBounds& run, Bytes key) noexcept {
    const auto reaches = [&](std::size_t n) { return tree.files[run.begin + n].key_last >= key; };
    return run.begin + first_index(run.end - run.begin, reaches);
}

KVILT_DECL double Reclaimer::fraction_of(std::uint64_t hash) noexcept {
    return static_cast<double>(hash >> 11) * 0x1p-53;
}

} // namespace kvilt::inline KVILT_ABI::table::detail
