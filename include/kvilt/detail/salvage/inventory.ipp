// Definitions for inventory.hpp.
#pragma once

#include <kvilt/detail/salvage/inventory.hpp>

namespace kvilt::inline KVILT_ABI::detail::salvage {

KVILT_DECL std::vector<Frame> find_frames(Bytes file, std::uint64_t identity, std::uint32_t number) {
    std::vector<Frame> frames;
    for (std::size_t at = FileHeader::bytes; at + Frame::header_bytes <= file.size();) {
        const auto frame = frame_at(file, identity, {number, static_cast<std::uint32_t>(at)});
        if (frame) frames.push_back(*frame);
        at = frame ? frame->end() : at + 8;
    }
    return frames;
}

KVILT_DECL Result<Inventory> Inventory::take(const Environment& environment, const std::string& directory) {
    FileSystem& files = *environment.files;
    Inventory found(files, directory);
    KVILT_TRY(found.list());
    KVILT_TRY_ASSIGN(current, read_file(files, engine::Manifest::current_path(directory), 64));
    if (engine::Manifest::is_marked(current))
        return failure(Errc::incompatible, "salvage",
                       directory +
                           " is a backup or an unfinished copy, not a store: restore the backup, or repeat the copy");
    const auto manifest = engine::Manifest::read(environment, directory);
    if (!manifest && manifest.error() == Errc::incompatible) return std::unexpected(manifest.error());
    if (manifest) {
        found.manifest = manifest->state();
        found.lists_all_files = true;
    } else {
        KVILT_TRY(found.elect_identity());
        for (auto one = found.manifests_.rbegin(); one != found.manifests_.rend(); ++one)
            if (found.manifest.formats.empty()) KVILT_TRY(found.replay(*one));
    }
    KVILT_TRY(found.manifest.required.check_write(directory));
    return found;
}

KVILT_DECL bool Inventory::empty() const noexcept {
    return manifests_.empty() && logs.empty() && tables.empty() && shard_directories == 0;
}

KVILT_DECL std::optional<std::uint32_t> Inventory::number_after(Bytes prefix, Bytes name) {
    if (!name.starts_with(prefix)) return std::nullopt;
    std::uint32_t number = 0;
    const auto parsed = std::from_chars(name.data() + prefix.size(), name.data() + name.size(), number);
    if (parsed.ec != std::errc{} || parsed.ptr != name.data() + name.size()) return std::nullopt;
    return number;
}

KVILT_DECL Result<void> Inventory::list() {
    const auto names = files_->list(directory);
    if (!names) return names.error() == Errc::not_found ? Result<void>() : std::unexpected(names.error());
    for (const std::string& name : *names) {
        const std::string path = detail::join_path(directory, name);
        const Bytes stem =
            Bytes(name).substr(0, name.ends_with(sstable::new_table_suffix) ? name.rfind('.') : name.npos);
        if (const auto table = table::detail::number_of(stem)) tables.emplace(*table, path);
        if (log::detail::segment_file_number(name)) logs.push_back(path);
        if (const auto number = number_after("manifest-", name)) manifests_.push_back(*number);
        if (const auto shard = number_after("shard-", name))
            shard_directories = std::max(shard_directories, std::size_t{*shard} + 1);
        has_clock =
            has_clock || (name == "CLOCK" && !detail::yields(detail::origin_of(*files_, path), detail::Origin::other));
    }
    std::sort(manifests_.begin(), manifests_.end());
    return {};
}

KVILT_DECL Result<void> Inventory::elect_identity() {
    constexpr std::uint64_t intact_votes = std::uint64_t{1} << 32;
    std::map<std::uint64_t, std::uint64_t> votes;
    std::vector<std::string> paths = logs;
    for (const std::uint32_t number : manifests_) paths.push_back(manifest_path(number));
    for (const std::string& path : paths) {
        KVILT_TRY_ASSIGN(header, read_file(*files_, path, FileHeader::bytes));
        const bool intact = FileHeader::read(header, "log") || FileHeader::read(header, "man");
        if (header.size() == FileHeader::bytes)
            votes[coding::load<std::uint64_t>(header.data() + 16)] += intact ? intact_votes : 1;
    }
    for (const auto& [number, path] : tables) {
        constexpr std::size_t bytes = sstable::Footer::bytes;
        KVILT_TRY_ASSIGN(file, DamagedFile::open(*files_, path));
        if (file.size() < bytes) continue;
        KVILT_TRY_ASSIGN(footer, file.read(file.size() - bytes, bytes));
        const bool intact = sstable::Footer::read(footer, file.size()).has_value();
        votes[coding::load<std::uint64_t>(footer.data() + 24)] += intact ? intact_votes : 1;
    }
    votes[0] = 0; // wiped bytes
    const auto fewer = [](const auto& a, const auto& b) { return a.second < b.second; };
    manifest.identity = std::max_element(votes.begin(), votes.end(), fewer)->first;
    return {};
}

KVILT_DECL Result<void> Inventory::replay(std::uint32_t number) {
    KVILT_TRY_ASSIGN(bytes, read_file(*files_, manifest_path(number)));
    manifest = {.identity = manifest.identity};
    lists_all_files = true;
    std::size_t applied = 0; // the offset of the last edit applied
    // The end of the last applied edit, not counting its duplicate frame. kvilt 0.1.0 wrote no duplicates.
    std::size_t frame_end = FileHeader::bytes;
    std::size_t copy_end = FileHeader::bytes;
    for (const Frame& frame : find_frames(bytes, manifest.identity, number)) {
        const std::size_t begin = frame.kind == FrameKind::copy ? frame.synced.offset : frame.position.offset;
        if (begin == applied) continue;
        auto edit = engine::ManifestEdit::decode(frame);
        lists_all_files = lists_all_files && edit && (begin == frame_end || begin == copy_end);
        if (edit) manifest.apply(std::move(*edit));
        applied = begin;
        frame_end = begin + Frame::header_bytes + frame.records.size();
        copy_end = frame_end + (frame_end - begin);
    }
    lists_all_files = lists_all_files && !manifest.formats.empty();
    return {};
}

} // namespace kvilt::inline KVILT_ABI::detail::salvage
