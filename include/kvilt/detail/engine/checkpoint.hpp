// Checkpoints: copies of a running store that can themselves be opened as stores.
#pragma once

#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/engine/read/scan.hpp>
#include <kvilt/detail/engine/state.hpp>
#include <kvilt/detail/engine/store_copies.hpp>

#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Hard-links the SSTables and writes a new manifest. The caller has already flushed.
template <class P>
Result<void> checkpoint_tables(State<P>& state, const std::string& directory) KVILT_REQUIRES(maintainer_lock) {
    const typename Epochs<typename P::Threads>::Pin pin(state.epochs);
    const SuperVersion<P>& view = state.current_view();
    if (state.options.read_only && (view.active->index.count() != 0 || view.active->has_range_tombstones))
        return failure(
            Errc::read_only, "checkpoint",
            "the log of " + state.disk.directory +
                " contains records that a read-only store cannot flush to SSTables; open it without .read_only");
    KVILT_TRY(state.manifest().state().required.check_write(state.disk.directory));
    KVILT_TRY(prepare_checkpoint(state.disk.environment, directory, state.disk.permissions()));
    KVILT_TRY(state.tables->link(*view.tables, directory));
    const ManifestState& own = state.manifest().state();
    auto made = Manifest::create(state.disk.environment, directory,
                                 {.identity = own.identity, // the SSTable checksums depend on it
                                  .formats = own.formats,
                                  .sequence = own.sequence,
                                  .tables = state.tables->files(*view.tables),
                                  .range_tombstones = own.range_tombstones});
    if (!made) return std::unexpected(std::move(made).error());
    return {};
}

// Checkpoints a log-only store by writing its live records to a new log.
template <class P>
class LogCheckpoint {
public:
    LogCheckpoint(State<P>& state, std::string directory) : state_(state), directory_(std::move(directory)) {}

    Result<void> run() {
        const Environment& environment = state_.disk.environment;
        KVILT_TRY(empty_copy().required.check_write(state_.disk.directory));
        // Verify before copying, because a corrupt record length would derail the copy.
        KVILT_TRY(verify_source());
        KVILT_TRY(prepare_checkpoint(environment, directory_, state_.disk.permissions()));
        ManifestState manifest = empty_copy();
        KVILT_TRY_ASSIGN(
            log, P::Log::open({.environment = environment, .directory = directory_, .identity = manifest.identity},
                              state_.options.log));
        log_ = std::move(log);
        KVILT_TRY_ASSIGN(scanned, log_->scan(manifest.log));
        KVILT_TRY_ASSIGN(settled, log_->finish_recovery(scanned));
        KVILT_TRY(copy(manifest.sequence)); // a change feed replica relies on keeping its WriteCount
        // Verify again to detect corruption that occurred during the copy. The cleaner never frees a corrupt segment,
        // so any such corruption is still there.
        KVILT_TRY(verify_source());
        manifest.formats = empty_copy().formats; // the first TTL may have added a format marker during the copy
        KVILT_TRY(log_->seal());
        manifest.log.unlisted_from = log_->next_number();
        for (const SegmentNumber number : log_->segments())
            manifest.log.sealed.push_back({number, static_cast<std::uint32_t>(log_->used_bytes(number))});
        KVILT_TRY(Manifest::create(environment, directory_, std::move(manifest)));
        return {};
    }

private:
    Result<void> verify_source() {
        const typename State<P>::SegmentPin pin(state_);
        for (const SegmentNumber number : state_.log->segments()) KVILT_TRY(state_.log->verify_frames({number, 0}));
        return {};
    }

    // Takes the maintainer lock, because the maintainer edits the manifest when it frees segments.
    ManifestState empty_copy() const {
        const detail::MutexLock lock(state_.maintainer);
        const ManifestState& own = state_.manifest().state();
        return {.identity = own.identity, .formats = own.formats, .required = own.required};
    }

    // An unordered index can be traversed only under the writer lock, so in that case writers wait for the whole copy.
    // Sets `last` to the sequence of the last commit that the copy includes.
    Result<void> copy(Sequence& last) {
        if constexpr (P::ordered) {
            Scan<P> scan(state_, all(), std::nullopt);
            last = scan.last_visible();
            while (scan.next()) KVILT_TRY(add({.key = scan.key(), .sequence = ++sequence_, .cell = scan.cell()}));
            return scan.status();
        } else {
            Result<void> result;
            const detail::MutexLock lock(state_.writer);
            last = state_.published.load();
            state_.active->index.for_each([&](const LogRecord* head) {
                if (!result || head->kind() != RecordKind::put) return;
                Record record = head->record();
                record.sequence = ++sequence_;
                result = add(record);
            });
            return result;
        }
    }

    Result<void> add(const Record& record) {
        const std::size_t body_bytes = LogRecord::bytes_for(record);
        if (log_->room() < body_bytes) KVILT_TRY(log_->rotate(body_bytes));
        LogRecord::write(log_->begin(body_bytes), record);
        auto end = log_->commit(FrameKind::records, body_bytes);
        if (!end) return std::unexpected(std::move(end).error());
        return {};
    }

    State<P>& state_;
    std::string directory_;
    std::unique_ptr<typename P::Log> log_{};
    Sequence sequence_ = 0;
};

template <class P>
Result<void> checkpoint_log(State<P>& state, const std::string& directory) {
    return LogCheckpoint<P>(state, directory).run();
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
