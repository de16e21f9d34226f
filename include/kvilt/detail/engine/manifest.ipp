// Definitions for manifest.hpp.
#pragma once

#include <kvilt/detail/engine/manifest.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>

namespace kvilt::inline KVILT_ABI::detail::engine {

KVILT_DECL Result<bool> Manifest::exists(FileSystem& files, const std::string& directory) {
    return files.exists(current_path(directory));
}

KVILT_DECL Result<Manifest> Manifest::read(const Environment& environment, const std::string& directory) {
    Manifest manifest(environment, directory);
    KVILT_TRY_ASSIGN(number, manifest.read_current());
    manifest.number_ = manifest.oldest_ = number;
    KVILT_TRY(manifest.read_frames());
    return manifest;
}

KVILT_DECL bool Manifest::is_too_new(FileSystem& files, const std::string& directory) {
    const auto manifest = read({.files = &files}, directory);
    if (manifest) return !manifest->state().required.check_write(directory);
    // Backups and other databases are incompatible too, but their CURRENT names no manifest.
    return manifest.error() == Errc::incompatible && Manifest({.files = &files}, directory).read_current().ok();
}

KVILT_DECL Result<void> Manifest::check_not_foreign(FileSystem& files, const std::string& directory) {
    const auto current = detail::read_head(files, current_path(directory), 64);
    if (current && *current == backup)
        return failure(Errc::incompatible, "open store",
                       directory + " is a backup: restore it to a new directory, and open that");
    bool foreign = current && current->starts_with("MANIFEST-");
    if (current ? !foreign : current.error() != Errc::not_found) return {};
    const char* owner = "LevelDB";
    if (const auto names = files.list(directory))
        for (const std::string& name : *names) {
            if (detail::is_numbered(name, "", 6) &&
                detail::read_head(files, current_path(detail::join_path(directory, name)), 64).value_or("") == backup)
                return failure(Errc::incompatible, "open store",
                               directory +
                                   " holds backups, not a store: restore one to a new directory, and open that");
            foreign = foreign || name.starts_with("MANIFEST-0"); // its CURRENT may have been lost
            if (name == "IDENTITY" || name.starts_with("OPTIONS-")) owner = "RocksDB";
        }
    if (!foreign) return {};
    return failure(Errc::incompatible, "open store",
                   directory + " is a " + owner +
                       " database, not a kvilt store: copy its entries to a new directory, as "
                       "docs/guides/from_rocksdb.md describes");
}

KVILT_DECL Result<Manifest> Manifest::create(const Environment& environment, const std::string& directory,
                                             ManifestState state) {
    Manifest manifest(environment, directory);
    if (state.identity == 0) state.identity = environment.random->next() | 1;
    KVILT_TRY(manifest.rewrite(std::move(state)));
    return manifest;
}

KVILT_DECL Result<void> Manifest::mark_unfinished(const Environment& environment, const std::string& directory) {
    KVILT_TRY(Manifest(environment, directory).write_current(std::string(unfinished)));
    KVILT_TRY_ASSIGN(file, environment.files->open(detail::join_path(directory, lineage_name), OpenMode::create));
    KVILT_TRY(file->write_at(0, std::to_string(environment.random->next()) + "\n"));
    KVILT_TRY(file->sync());
    return environment.files->sync_directory(directory);
}

KVILT_DECL Result<void> Manifest::mark_backup(const Environment& environment, const std::string& directory) {
    return Manifest(environment, directory).write_current(std::string(backup));
}

KVILT_DECL Result<void> Manifest::point_to_first_manifest(const Environment& environment,
                                                          const std::string& directory) {
    return Manifest(environment, directory).write_current(current_text(1));
}

KVILT_DECL Result<void> Manifest::append(ManifestEdit edit, MarkedSegment durable) {
    if (deferred_) return failure(Errc::full, "write", directory_ + ": free some disk space", detail::os::no_space);
    edited_ = true;
    EditEncoder encoded;
    encoded.add(edit.formats);
    if (edit.sequence) encoded.add("sequence", *edit.sequence);
    encoded.add(edit.tables);
    for (const Sequence sequence : edit.obsolete_tombstones) encoded.add("range tombstone/remove", sequence);
    encoded.add(edit.range_tombstones);
    const bool only_frees = edit.sealed.empty() && !edit.unlisted_from;
    if (only_frees) encoded.add(edit.freed);
    ManifestState next = state_;
    next.apply(std::move(edit));
    if (broken_ || offset_ >= std::max(rewrite_bytes, 2 * first_edit_end_) || crowds_disk(next)) {
        auto written = rewrite(next, durable);
        if (written || broken_) return written; // otherwise the old file may still take the edit
    }
    if (!only_frees) encoded.add(next.log);
    if (auto synced = sync_kept(); !synced) {
        // A failed sync cannot be retried, so the next edit starts a new manifest.
        broken_ = !os::is_out_of_descriptors(synced.error().os_code);
        return synced;
    }
    KVILT_TRY(write_edit(encoded, next, durable));
    mark_synced(durable);
    state_ = std::move(next);
    broken_ = false;
    return {};
}

KVILT_DECL Result<void> Manifest::rewrite(ManifestState state, MarkedSegment durable) {
    KVILT_TRY(state.required.check_write(directory_)); // the new manifest would lack the extensions
    KVILT_TRY(switch_to(number_ + 1, state, durable));
    mark_synced(durable);
    first_edit_end_ = offset_;
    state_ = std::move(state);
    broken_ = deferred_ = false;
    if (unsynced_ != nullptr) unsynced_->number.store(0);
    remove_old_manifests();
    return {};
}

KVILT_DECL bool Manifest::keep(const ManifestState& state) {
    if (number_ == 1) return false; // it has no predecessor, so invariant 7 proves nothing
    EditEncoder encoded;
    state.encode(encoded);
    std::string wanted = encode_header(state).append(encode_frames(encoded, state.identity, FileHeader::bytes));
    if (wanted.size() != offset_ || !is_only_manifest()) return false;
    auto file = files_->open(path(), OpenMode::write);
    if (!file || (*file)->has_other_links()) return false; // appending would also change a hard-linked copy
    const auto size = (*file)->size();
    if (!size.ok() || *size < offset_ || *size > offset_ + 2 * spare_bytes) return false;
    wanted.resize(static_cast<std::size_t>(*size)); // the reserved space must not hold a torn edit
    std::string stored(wanted.size(), '\0');
    if (!detail::yields((*file)->read_at(0, stored.data(), stored.size()), stored.size()) || stored != wanted)
        return false;
    auto second = files_->open(path(), OpenMode::write); // a sync of file_ could take the error of a concurrent edit
    auto current = files_->open(current_path(directory_), OpenMode::write);
    if (!second || !current) return false;
    file_ = std::move(*file);
    if (!reserve(offset_)) return false; // the file may be sparse if the store was copied
    first_edit_end_ = offset_;
    unsynced_ = std::make_unique<Unsynced>();
    unsynced_->number.store(number_);
    unsynced_->files[0] = std::move(*second);
    unsynced_->files[1] = std::move(*current);
    mark_->prepare(place_at(offset_, state, {}));
    mark_->advance();
    return true;
}

KVILT_DECL bool Manifest::crowds_disk(const ManifestState& next) const {
    if (offset_ < first_edit_end_ + 64_KiB) return false;
    const std::uint64_t free = files_->free_bytes(directory_);
    if (offset_ < std::min(4 * first_edit_end_ + 64_KiB, first_edit_end_ + free / 4) || offset_ <= free / 32)
        return false;
    EditEncoder encoded;
    next.encode(encoded);
    return encode_frames(encoded, next.identity, FileHeader::bytes).size() / 4 * 5 + 32_KiB < free;
}

KVILT_DECL bool Manifest::is_only_manifest() const {
    const auto names = files_->list(directory_);
    if (!names) return false;
    for (const std::string& name : *names)
        if (detail::is_numbered(name, "manifest-", 6) && name != manifest_name(number_)) return false;
    return true;
}

KVILT_DECL Result<void> Manifest::sync_kept() const noexcept {
    const std::uint32_t number = unsynced_ == nullptr ? 0 : unsynced_->number.load();
    if (number == 0) return {};
    KVILT_TRY_BLOCK {
        for (const int n : {0, 1}) {
            std::unique_lock lock(unsynced_->mutex);
            std::shared_ptr<File> file = unsynced_->files[n];
            lock.unlock();
            if (file == nullptr) { // a rewrite() is replacing CURRENT, or has failed to
                auto opened = files_->open(n == 0 ? path_of(number) : current_path(directory_), OpenMode::write);
                if (!opened && unsynced_->number.load() == 0) return {}; // it may have deleted the file (invariant 8)
                if (!opened) return std::unexpected(std::move(opened).error());
                file = std::move(*opened);
            }
            // A concurrent rewrite() may replace the file after it is opened, and has then synced the replacement.
            if (auto synced = file->sync(); !synced && synced.error() != Errc::not_found) return synced;
        }
        KVILT_TRY(files_->sync_directory(directory_));
    }
    KVILT_CATCH(...) { return failure(Errc::full, "sync manifest", {}, detail::os::no_memory); }
    unsynced_->number.store(0);
    close_kept();
    return {};
}

KVILT_DECL void Manifest::close_kept() const noexcept {
    if (unsynced_ == nullptr) return;
    std::shared_ptr<File> closed[2];
    const std::lock_guard lock(unsynced_->mutex);
    std::swap(closed, unsynced_->files);
}

KVILT_DECL void Manifest::mark_synced(MarkedSegment segment) const noexcept {
    const bool is_live = segment.capacity != 0;
    KVILT_ASSERT(segment.end <= segment.capacity || !is_live);
    if (!is_live && !mark_->has_failed) return; // another shard's commit must not wait for this shard's edit
    const std::lock_guard lock(mark_->mutex);
    const bool is_new = is_live && segment.position() > mark_->segment.position();
    if (is_new) mark_->segment = segment;
    if (is_new || mark_->has_failed) {
        const bool next_is_marked = mark_->write(mark_->next);
        mark_->has_failed = !mark_->write(mark_->current) || !next_is_marked;
    }
}

KVILT_DECL void Manifest::Mark::prepare(const Place& place) noexcept {
    const std::lock_guard lock(mutex);
    next = place;
    if (!write(next)) has_failed = true;
}

KVILT_DECL void Manifest::Mark::advance() noexcept {
    const std::lock_guard lock(mutex);
    current = std::exchange(next, {});
}

KVILT_DECL bool Manifest::Mark::encode(const Place& place, char* to) const noexcept {
    const MarkedSegment newest = place.durable.position() > segment.position() ? place.durable : segment;
    if (newest.number < place.first_unlisted) return false;
    const std::uint64_t word = LogPosition{newest.number, newest.capacity}.packed();
    coding::store(to, word);
    coding::store(to + 8, mark_check(place.identity, word, newest.end));
    return true;
}

KVILT_DECL bool Manifest::Mark::write(const Place& place) const noexcept {
    char encoded[mark_bytes];
    if (place.file == nullptr || !encode(place, encoded)) return true;
    KVILT_TRY_BLOCK { return place.file->write_at(place.offset, {encoded, mark_bytes}).ok(); }
    KVILT_CATCH(...) { return false; }
}

KVILT_DECL std::uint32_t Manifest::version_of(const Formats& formats) noexcept {
    if (has_format(formats, range_tombstone_format) || has_format(formats, replica_format)) return 3;
    return has_format(formats, expiry_format) ? 2 : 1;
}

KVILT_DECL void Manifest::remove_old_manifests() noexcept {
    KVILT_TRY_BLOCK {
        // A process that was killed during a rewrite may have left earlier manifests behind.
        while (oldest_ > 1 && files_->exists(path_of(oldest_ - 1)).value_or(false)) --oldest_;
        for (; oldest_ < number_; ++oldest_) (void)detail::remove_own(*files_, path_of(oldest_), state_.identity);
    }
    KVILT_CATCH(...) {}
}

KVILT_DECL Result<std::uint32_t> Manifest::read_current() {
    const std::string current = current_path(directory_);
    auto file = files_->open(current, OpenMode::read);
    if (!file && file.error().code == Errc::not_found) return missing_current();
    if (!file) return std::unexpected(file.error());
    char text[64];
    KVILT_TRY_ASSIGN(count, (*file)->read_at(0, text, sizeof text));
    if (Bytes(text, count) == unfinished)
        return failure(Errc::corruption, "open store",
                       current + " marks an unfinished copy; remove " + directory_ +
                           " and repeat the checkpoint, restore or import");
    const auto number = parse_current({text, count});
    if (number) return *number;
    KVILT_TRY(check_not_foreign(*files_, directory_));
    for (const char* marker : {destroying_name, destroying_shards_name})
        if (count == 0 && files_->exists(detail::join_path(directory_, marker)).value_or(false))
            return failure(Errc::incompatible, "open store",
                           directory_ + " is partly destroyed: call kvilt::destroy() again to remove the rest");
    return failure(Errc::corruption, "open store", current + " does not name a manifest" + damage_cure);
}

KVILT_DECL Result<std::uint32_t> Manifest::missing_current() {
    auto names = files_->list(directory_);
    if (!names && names.error().code != Errc::not_found) return std::unexpected(names.error());
    if (files_->status(current_path(directory_)).value_or(FileStatus()).is_special) // a dangling symbolic link
        KVILT_TRY(detail::check_replaceable(*files_, current_path(directory_)));
    if (names)
        for (const std::string& name : *names)
            if (detail::may_hold_records(*files_, directory_, name))
                return failure(Errc::corruption, "open store",
                               current_path(directory_) + " is missing, but " + name + " exists" + damage_cure);
    return failure(Errc::not_found, "open store",
                   directory_ + " holds no store; one is created only with {.create = true, .read_only = false}");
}

KVILT_DECL Result<void> Manifest::read_frames() {
    auto file = files_->open(path(), OpenMode::read);
    if (!file && file.error() != Errc::not_found) return std::unexpected(std::move(file).error());
    if (!file) return damaged(0, "CURRENT names this manifest, but it cannot be opened: " + file.error().message());
    KVILT_TRY_ASSIGN(size, (*file)->size());
    std::vector<std::uint64_t> words((static_cast<std::size_t>(size) + 7) / 8);
    char* data = reinterpret_cast<char*>(words.data());
    KVILT_TRY_ASSIGN(count, (*file)->read_at(0, data, static_cast<std::size_t>(size)));
    const Bytes bytes{data, count};
    const auto header = FileHeader::read(bytes, "man");
    if (!header) return damaged(0, "its header is damaged");
    if (header->version == 0 || header->version > version)
        return failure(Errc::incompatible, "open store",
                       path() + " has format version " + std::to_string(header->version) +
                           ", but this program reads only up to version " + std::to_string(version));
    if (header->number != number_) return damaged(0, "its header belongs to a different manifest");
    state_.identity = header->identity;
    state_.log.reopened = header->synced;
    has_duplicate_frames_ = header->previous_end == duplicate_frames;
    return replay(bytes);
}

KVILT_DECL Result<void> Manifest::replay(Bytes bytes) {
    LogPosition at{number_, FileHeader::bytes};
    LogPosition applied{}; // start of the last applied edit
    std::uint64_t due = 0; // the length of the last edit's duplicate, if it is still to come
    while (const auto frame = next_frame(bytes, at)) {
        const bool copy = frame->kind == FrameKind::copy;
        const LogPosition edit_begin = copy ? frame->synced : frame->position;
        // Each edit is synced before the next is written, so an edit after a gap means corruption, not a torn tail.
        const bool follows = frame->position == at || frame->position.offset == at.offset + due;
        if (!follows && edit_begin != at) return damaged(at.offset, "a frame is damaged, and so is its copy");
        if (edit_begin != applied) {
            auto edit = ManifestEdit::decode(*frame);
            if (!edit) return damaged(frame->position.offset, "an edit is malformed");
            KVILT_TRY(edit->required.check_read(directory_));
            state_.apply(std::move(*edit));
        }
        due = copy || !has_duplicate_frames_ ? 0 : frame->end() - frame->position.offset;
        applied = edit_begin;
        at.offset = static_cast<std::uint32_t>(frame->end());
    }
    if (applied == LogPosition{}) return damaged(at.offset, "its first frame is damaged, and so is its copy");
    offset_ = at.offset;
    coding::Reader mark(bytes.substr(at.offset));
    const auto word = mark.fixed<std::uint64_t>();
    const auto check = mark.fixed<std::uint64_t>();
    const auto [number, capacity] = LogPosition::unpack(word);
    for (const std::uint32_t end : {std::uint32_t{0}, static_cast<std::uint32_t>(check)})
        if (check == mark_check(state_.identity, word, end)) state_.log.marked = {number, end, capacity};
    return {};
}

KVILT_DECL std::optional<Frame> Manifest::next_frame(Bytes bytes, LogPosition from) const {
    for (; from.offset + Frame::header_bytes <= bytes.size(); from.offset += 8)
        if (auto frame = frame_at(bytes, state_.identity, from)) return frame;
    return std::nullopt;
}

KVILT_DECL Result<void> Manifest::damaged(std::uint64_t offset, const std::string& why) const {
    return failure(Errc::corruption, "open store",
                   path() + " at offset " + std::to_string(offset) + ": " + why + damage_cure);
}

KVILT_DECL Result<void> Manifest::reserve(std::uint64_t end) {
    if (end + spare_bytes <= reserved_) return {};
    const std::uint64_t wanted = (end + 2 * spare_bytes) & ~(spare_bytes - 1);
    auto done = file_->reserve(wanted);
    if (done) reserved_ = wanted;
    return end <= reserved_ ? Result<void>() : done;
}

KVILT_DECL Result<void> Manifest::switch_to(std::uint32_t number, const ManifestState& state, MarkedSegment durable) {
    Manifest next({.files = files_}, directory_);
    next.number_ = number;
    {
        const std::lock_guard lock(mark_->mutex);
        next.mark_->segment = mark_->segment;
    }
    const bool was_broken = std::exchange(broken_, true); // stays set if anything below fails or throws
    Result<void> written = next.write_new_file(state, durable);
    struct CancelOnExit { // the mark must not outlive the file of `next`
        Mark& mark;
        ~CancelOnExit() { mark.prepare({}); }
    } const cancel{*mark_};
    if (written) mark_->prepare(next.place_at(next.offset_, state, durable));
    const std::uint32_t previous = std::exchange(number_, next.number_); // never reuse one that CURRENT may name
    if (written) written = replace_current(current_text(number_));
    if (!written) mark_->prepare({});
    const int os_code = written ? 0 : written.error().os_code;
    if (os::is_transient(os_code) || os::is_disk_full(os_code)) { // invariant 9
        if (next.file_ != nullptr) remove_if_possible(*files_, next.path());
        number_ = previous;
        broken_ = was_broken;
        return written;
    }
    mark_->advance();
    file_ = std::move(next.file_);
    offset_ = next.offset_;
    reserved_ = next.reserved_;
    has_duplicate_frames_ = true;
    return written ? files_->sync_directory(directory_) : written;
}

KVILT_DECL Result<void> Manifest::write_new_file(const ManifestState& state, MarkedSegment durable) {
    auto file = detail::recreate(*files_, path());
    for (; !file && file.error() == Errc::exists; file = detail::recreate(*files_, path())) ++number_;
    if (!file) return std::unexpected(std::move(file).error());
    file_ = std::move(*file);
    KVILT_TRY(file_->write_at(0, encode_header(state)));
    offset_ = FileHeader::bytes;
    EditEncoder encoded;
    state.encode(encoded);
    KVILT_TRY(write_edit(encoded, state, durable));
    return files_->sync_directory(directory_);
}

KVILT_DECL std::string Manifest::encode_header(const ManifestState& state) const {
    std::string header(FileHeader::bytes, '\0');
    FileHeader{.version = version_of(state.formats),
               .number = number_,
               .identity = state.identity,
               .synced = state.log.reopened,
               .previous_end = duplicate_frames}
        .write(header.data(), "man");
    return header;
}

KVILT_DECL Result<void> Manifest::write_current(const std::string& text) {
    KVILT_TRY(replace_current(text));
    return files_->sync_directory(directory_);
}

KVILT_DECL Result<void> Manifest::replace_current(const std::string& text) {
    std::string temporary = detail::join_path(directory_, "CURRENT.new");
    KVILT_TRY_ASSIGN(file, detail::create_temporary(*files_, temporary));
    KVILT_TRY(file->write_at(0, text));
    KVILT_TRY(file->sync());
    KVILT_TRY(file->close());
    close_kept(); // Windows may refuse to replace an open file
    return files_->rename(temporary, current_path(directory_));
}

KVILT_DECL Bytes Manifest::encode_frames(EditEncoder& edit, std::uint64_t identity, std::uint64_t offset) const {
    const std::size_t frame_bytes = edit.bytes();
    const std::size_t length = frame_bytes - Frame::header_bytes;
    edit.words.resize(2 * edit.words.size());
    char* const frame = reinterpret_cast<char*>(edit.words.data());
    char* const copy = frame + frame_bytes;
    std::memcpy(copy, frame, frame_bytes);
    const LogPosition begin{number_, static_cast<std::uint32_t>(offset)};
    const LogPosition copy_begin{number_, static_cast<std::uint32_t>(offset + frame_bytes)};
    seal_frame(frame, identity, begin, begin, FrameKind::records, length);
    seal_frame(copy, identity, copy_begin, begin, FrameKind::copy, length);
    return {frame, 2 * frame_bytes};
}

KVILT_DECL Result<void> Manifest::write_edit(EditEncoder& edit, const ManifestState& next, MarkedSegment durable) {
    const Bytes frames = encode_frames(edit, next.identity, offset_);
    KVILT_TRY(reserve(offset_ + frames.size()));
    const Mark::Place place = place_at(offset_ + frames.size(), next, durable);
    std::string bytes;
    bytes.reserve(frames.size() + mark_bytes);
    bytes += frames;
    broken_ = true; // stays set if anything below fails or throws
    {
        const std::lock_guard lock(mark_->mutex);
        const bool has_room = place.offset + mark_bytes <= reserved_; // a mark must not make the edit fail
        if (char mark[mark_bytes]; has_room && mark_->encode(place, mark)) bytes.append(mark, mark_bytes);
        mark_->current = {};
        KVILT_TRY(file_->write_at(offset_, bytes));
        mark_->current = place;
        mark_->has_failed = !has_room && !mark_->write(place);
    }
    KVILT_TRY(file_->sync());
    offset_ += frames.size();
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::engine
