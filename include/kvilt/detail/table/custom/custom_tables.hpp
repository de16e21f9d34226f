// Builds the engine's interface to SSTables (see detail/table/tables.hpp) from a custom table policy.
#pragma once

#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/table/custom/rewrite.hpp>
#include <kvilt/detail/table/expiring_retention.hpp>

#include <algorithm>
#include <memory>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::table::detail {

// An immutable list of files, newest first. Each file is a sorted run.
template <class Policy>
class CustomVersion {
public:
    CustomVersion(CustomFiles<Policy> files, const typename Policy::Options& options) : open_files_(std::move(files)) {
        std::sort(open_files_.begin(), open_files_.end(),
                  [](const auto& a, const auto& b) { return a->listed().run > b->listed().run; });
        for (const auto& file : open_files_) files_.push_back(file->listed());
        files_to_merge_ = files_to_merge_from(0, options);
        for (std::size_t at = 0; files_to_merge_ != 0 && files_to_merge_from(at + 1, options) != 0; ++at)
            debt_bytes_ += files_[at].bytes;
    }

    std::size_t runs() const noexcept { return files_.size(); }
    const TableFile& bounds(std::size_t run) const noexcept { return files_[run]; }
    const std::vector<TableFile>& files() const noexcept { return files_; }
    const CustomFiles<Policy>& open_files() const noexcept { return open_files_; }
    std::size_t files_to_merge() const noexcept { return files_to_merge_; } // 0, or at least 2
    // The size of the files that were added although a merge was already due.
    std::uint64_t debt_bytes() const noexcept { return debt_bytes_; }

    Result<bool> find(Bytes key, Sequence at, CustomFound& found) const {
        for (const auto& file : open_files_)
            if (auto hit = file->find(key, at, found); !hit.ok() || *hit) return hit;
        return false;
    }

    // A lookup with nothing to prefetch.
    class Search {
    public:
        Search() = default;
        Search(const CustomVersion& version, Bytes key, Sequence at) noexcept
            : version_(&version), key_(key), at_(at) {}
        bool step() noexcept { return false; }
        Result<bool> find(CustomFound& found) const { return version_->find(key_, at_, found); }

    private:
        const CustomVersion* version_ = nullptr;
        Bytes key_{};
        Sequence at_ = 0;
    };

private:
    std::size_t files_to_merge_from(std::size_t first, [[maybe_unused]] const typename Policy::Options& options) const {
        const auto files = std::span<const TableFile>(files_).subspan(first);
        std::size_t count = files.size();
        if constexpr (table_extensions_of<Policy>.files_to_merge)
            if (count >= 2) count = std::min(count, Policy::files_to_merge(files, options));
        return count >= 2 ? count : 0;
    }

    CustomFiles<Policy> open_files_;
    std::vector<TableFile> files_{};
    std::size_t files_to_merge_ = 0;
    std::uint64_t debt_bytes_ = 0;
};

// This class supplies everything that the policy leaves out. `ReadPoints` lists the snapshots, and in a store with
// TTLs it also has the time up to which records have expired.
//
// 1. Without the extension files_to_merge, a flush replaces every file. Compactions then finish in their first step,
//    so that a flush never takes the inputs of one. The engine, in turn, plans no compaction during a flush.
// 2. A new file is deleted with its last reference, except from prepare() on, when the manifest may list it.
// 3. A file is rewritten once its expired records or its range tombstones are worth it, so neither accumulates.
// 4. There are no merges for space or for reads. A full disk is handled by purging one file at a time.
template <class Policy, class ReadPoints>
class CustomTables {
    using Retention = std::conditional_t<std::same_as<ReadPoints, std::vector<Sequence>>, detail::Retention,
                                         ExpiringRetention<ReadPoints>>;
    using Options = typename Policy::Options;
    using Erased = RangeTombstonesPtr;

public:
    using Version = CustomVersion<Policy>;
    using Found = CustomFound;
    using Cursor = CustomCursor<Policy>;
    template <class Source>
    using Flush = Rewrite<Policy, Retention, Source>;
    using Job = Flush<NoRecords>;
    static constexpr bool stable_values = false;
    static constexpr bool rewrites_on_flush = !table_extensions_of<Policy>.files_to_merge;

    // ---- opening

    static Result<std::unique_ptr<CustomTables>> open(const TableContext& context, const Options& options,
                                                      const std::vector<TableFile>& live) {
        std::unique_ptr<CustomTables> tables(new CustomTables(context, options));
        RewriteContext<Policy>& shared = tables->shared_;
        KVILT_TRY(shared.directory.find_leftovers(live));
        CustomFiles<Policy> files;
        for (const TableFile& listed : live) {
            KVILT_TRY_ASSIGN(file, CustomFile<Policy>::open(shared.directory, listed, shared.options));
            files.push_back(std::move(file));
        }
        tables->current_ = new Version(std::move(files), shared.options);
        return tables;
    }
    CustomTables(const CustomTables&) = delete;
    CustomTables& operator=(const CustomTables&) = delete;
    ~CustomTables() { delete current_; }

    Result<void> check_leftovers(Sequence newest) const {
        return directory().check_leftovers(newest, [this](std::uint64_t number) -> Result<Sequence> {
            const std::string path = directory().path(number);
            auto file = directory().files().open(path, OpenMode::read);
            if (!file) return file.error() == Errc::not_found ? Result<Sequence>(0) : std::unexpected(file.error());
            const auto pages = sstable::PagedFile::open(**file, path);
            if (!pages.ok())
                return pages.error() == Errc::corruption ? Result<Sequence>(0) : std::unexpected(pages.error());
            if (!*pages || (*pages)->header.identity != directory().context().identity) return 0;
            auto highest = (*pages)->highest_sequence();
            return !highest.ok() && highest.error() == Errc::corruption ? Result<Sequence>(0) : highest;
        });
    }
    void remove_leftovers() { shared_.directory.remove_leftovers(); }

    // ---- versions

    const Version* current() const noexcept { return current_; }

    struct Prepared {
        std::unique_ptr<const Version> version{};
        CustomFiles<Policy> removed{};
        std::shared_ptr<CustomFile<Policy>> added{};
    };
    Prepared prepare(const TableEdit& edit) {
        Prepared prepared;
        CustomFiles<Policy> kept;
        for (const auto& file : current_->open_files())
            (std::count(edit.removed.begin(), edit.removed.end(), file->listed().number) != 0 ? prepared.removed : kept)
                .push_back(file);
        KVILT_ASSERT(prepared.removed.size() == edit.removed.size()); // invariant 1
        if (!edit.added.empty()) {
            prepared.added = std::move(shared_.pending);
            KVILT_ASSERT(edit.added.size() == 1 && prepared.added->listed() == edit.added.front());
            kept.push_back(prepared.added);
        }
        prepared.version = std::make_unique<const Version>(std::move(kept), shared_.options);
        if (prepared.added != nullptr) prepared.added->set_obsolete(false);
        return prepared;
    }
    const Version* install(Prepared prepared) noexcept {
        for (const auto& file : prepared.removed) file->set_obsolete(true);
        if (prepared.added != nullptr) shared_.directory.name(prepared.added->listed().number);
        return current_ = prepared.version.release();
    }
    const Version* apply(const TableEdit& edit) { return install(prepare(edit)); }
    void discard(const Prepared& prepared) noexcept {
        if (prepared.added != nullptr) prepared.added->set_obsolete(true);
    }

    // ---- reading

    Result<bool> find(const Version& version, Bytes key, Sequence at, Found& found) const {
        return version.find(key, at, found);
    }
    Result<std::uint64_t> approximate_size(const Version& version, const Range& range) const {
        std::uint64_t bytes = 0;
        for (const auto& file : version.open_files()) {
            KVILT_TRY_ASSIGN(in_file, file->approximate_size(range));
            bytes += in_file;
        }
        return bytes;
    }
    std::vector<TableFile> files(const Version& version) const { return version.files(); }
    TableStats stats(const Version& version) const { return TableStats::of(version.files(), version.runs()); }
    std::uint64_t debt_bytes(const Version& version) const noexcept { return version.debt_bytes(); }
    std::uint64_t largest_file_bytes(const Version& version) const noexcept {
        std::uint64_t bytes = 0;
        for (const TableFile& file : version.files()) bytes = std::max(bytes, file.bytes);
        return bytes;
    }

    // ---- flushes and merges

    template <class Source>
    std::unique_ptr<Flush<Source>> plan_flush(Source&& source, const ReadPoints& snapshots, Erased erased = nullptr) {
        return std::make_unique<Flush<Source>>(shared_, current_->open_files(), 0,
                                               rewrites_on_flush ? current_->runs() : 0, std::forward<Source>(source),
                                               snapshots, std::move(erased));
    }
    template <class Source>
    Result<TableEdit> flush(Source& source, const ReadPoints& snapshots) {
        return run(*plan_flush(source, snapshots));
    }

    std::unique_ptr<Job> plan(const Version& version, const ReadPoints& snapshots, bool everything,
                              const Erased& erased = nullptr) {
        KVILT_ASSERT(&version == current_);
        const std::size_t count = version.runs();
        if (everything) {
            const bool is_settled =
                count == 0 || (count == 1 && !(erased && detail::any_may_cover(*erased, version.files()[0])) &&
                               garbage_share(version.files()[0].number, snapshots, erased, {}) == 0);
            return is_settled ? nullptr : job(0, count, snapshots, erased);
        }
        if (version.files_to_merge() != 0) return job(0, version.files_to_merge(), snapshots, erased);
        for (std::size_t at = count; at-- > 0;) {
            bool is_due = erased != nullptr && version.open_files()[at]->is_erased_enough(*erased);
            if constexpr (Retention::expires)
                is_due = is_due || version.files()[at].deadlines.quarter_expired(snapshots.expired_until);
            if (is_due) return job(at, at + 1, snapshots, erased);
        }
        return nullptr;
    }

    ErasedFiles find_erased(const Version& version, const RangeTombstones& erased) const {
        return detail::find_erased(version.files(), erased);
    }
    std::uint64_t covered_bytes(const Version& version, const RangeTombstone& tombstone) const {
        std::uint64_t bytes = 0;
        for (const auto& file : version.open_files())
            if (const std::uint64_t part = file->covered_bytes(tombstone); part >= file->listed().bytes / 4)
                bytes += part;
        return bytes;
    }

    Result<TableEdit> purge(std::uint64_t number, const ReadPoints& snapshots, const Erased& erased,
                            const Unflushed* durable = nullptr) {
        if (garbage_share(number, snapshots, erased, durable) == 0) return TableEdit();
        return run(*purge_job(number, snapshots, erased, durable));
    }
    // The result is exact, and takes a pass over the file. It is 1 after an error, which purge() then reports.
    double garbage_share(std::uint64_t number, const ReadPoints& snapshots, const Erased& erased,
                         const Unflushed* durable) {
        const auto dry_run = purge_job(number, snapshots, erased, durable);
        return dry_run == nullptr ? 0 : dry_run->garbage_share().value_or(1);
    }
    Result<bool> has_garbage(std::uint64_t, const Range&, const ReadPoints&, const Erased&) const { return true; }

    // Invariant 4.
    double space_score(bool) const noexcept { return 0; }
    Reclaimer::Garbage garbage() const noexcept { return {}; }
    std::uint64_t merge_after_reads() const noexcept { return 0; }
    std::unique_ptr<Job> plan_for_space(const auto&...) const { return nullptr; }
    std::unique_ptr<Job> plan_for_reads(const auto&...) const { return nullptr; }
    std::unique_ptr<Job> plan_partial_merge(const auto&...) const { return nullptr; }
    std::unique_ptr<Job> plan_reclamation(const auto&...) const { return nullptr; }
    void limit_file_bytes(std::uint64_t) const noexcept {}

    // ---- verification and backup

    // Every read verifies its pages, so there is nothing to verify ahead or again.
    Result<bool> check_ahead(std::size_t) const { return false; }
    Result<Bytes> verify_at(const Version&, const char*) const { return Bytes(); }

    Result<std::uint64_t> verify(const Version& version) const {
        for (const auto& file : version.open_files()) KVILT_TRY(file->pages().verify());
        return stats(version).bytes;
    }
    Result<bool> verify_next(const Version& version, std::uint64_t& number) const {
        const CustomFile<Policy>* next = nullptr;
        for (const auto& file : version.open_files())
            if (file->listed().number > number && (next == nullptr || file->listed().number < next->listed().number))
                next = file.get();
        if (next == nullptr) return false;
        number = next->listed().number;
        KVILT_TRY(next->pages().verify());
        return true;
    }
    Result<void> verify_copy(std::uint64_t number, FileSystem& copy_files, const std::string& path) const {
        return directory().verify_copy(number, copy_files, path);
    }
    Result<void> link(const Version& version, const std::string& to) const {
        return directory().link_all(version.files(), to);
    }
    Result<std::unique_ptr<File>> open_to_copy(std::uint64_t number, std::string& name) const {
        name = sstable::table_name(number);
        return directory().open_to_copy(number);
    }

private:
    CustomTables(const TableContext& context, const Options& options) : shared_{options, CustomDirectory(context)} {}

    const CustomDirectory& directory() const noexcept { return shared_.directory; }

    std::unique_ptr<Job> job(std::size_t begin, std::size_t end, const ReadPoints& snapshots, const Erased& erased) {
        auto made = std::make_unique<Job>(shared_, current_->open_files(), begin, end, NoRecords(), snapshots, erased);
        if (rewrites_on_flush) made->run_at_once(); // invariant 1
        return made;
    }
    // Returns null if the file is gone.
    std::unique_ptr<Job> purge_job(std::uint64_t number, const ReadPoints& snapshots, const Erased& erased,
                                   const Unflushed* durable) {
        std::size_t at = 0;
        while (at < current_->runs() && current_->files()[at].number != number) ++at;
        if (at == current_->runs()) return nullptr;
        auto made = job(at, at + 1, snapshots, erased);
        made->purge(durable);
        return made;
    }
    static Result<TableEdit> run(auto& whole) {
        KVILT_TRY(whole.step(~std::size_t{0}));
        return whole.edit();
    }

    RewriteContext<Policy> shared_;
    const Version* current_ = nullptr;
};

} // namespace kvilt::inline KVILT_ABI::table::detail
