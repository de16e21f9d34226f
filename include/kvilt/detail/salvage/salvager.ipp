// Definitions for salvager.hpp.
#pragma once

#include <kvilt/detail/salvage/salvager.hpp>
#include <kvilt/detail/table/custom/paged_file.hpp>

namespace kvilt::inline KVILT_ABI::detail::salvage {

KVILT_DECL std::string format_of(const engine::Formats& formats, Bytes slot) {
    for (const auto& [name, format] : formats)
        if (name == slot) return format;
    return {};
}

KVILT_DECL engine::Formats of_composition(engine::Formats formats) {
    std::erase_if(formats, [](const auto& one) {
        return one.first == engine::expiry_format || one.first == engine::range_tombstone_format ||
               one.first == engine::node_format;
    });
    return formats;
}

KVILT_DECL Result<engine::Formats> stored_formats(const Environment& environment, const std::string& directory) {
    KVILT_TRY_ASSIGN(root, Inventory::take(environment, directory));
    engine::Formats formats = root.manifest.formats;
    for (std::size_t shard = 0; formats.empty() && shard < root.shard_directories; ++shard) {
        KVILT_TRY_ASSIGN(one, Inventory::take(environment, shards::shard_directory(directory, shard)));
        formats = one.manifest.formats;
    }
    return of_composition(std::move(formats));
}

KVILT_DECL Result<SalvageReport> Salvager::run(const std::string& given_from, const std::string& given_to) {
    const std::string from = files_->absolute(given_from);
    const std::string to = files_->absolute(given_to);
    KVILT_TRY_ASSIGN(originals, inspect(from, to));
    if (auto prepared = engine::prepare_checkpoint(options_.environment, to, {*files_, from}); !prepared) {
        prepared.error().operation = "salvage";
        return std::unexpected(std::move(prepared).error());
    }
    if (sharded()) KVILT_TRY(drop_incomplete_load(from, to, originals));
    for (const Inventory& original : originals)
        KVILT_TRY(copy_shard(original, sharded() ? shards::shard_directory(to, writers_.size()) : to));
    report_partial_commits();
    KVILT_TRY(write_catalogue(from, originals));
    for (std::size_t shard = 0; shard < writers_.size(); ++shard) {
        engine::Formats formats = layout_.formats;
        if (expires_ && shard == 0) {
            KVILT_TRY(copy_clock(originals.front().directory, writers_.front().directory()));
            formats.emplace_back(engine::expiry_format, "1");
        }
        KVILT_TRY(writers_[shard].finish(std::move(formats), highest_[shard], expires_));
    }
    if (sharded()) KVILT_TRY(engine::Manifest::create(options_.environment, to, {.formats = layout_.formats}));
    return std::move(report_);
}

KVILT_DECL Result<void> Salvager::drop_incomplete_load(const std::string& from, const std::string& to,
                                                       std::vector<Inventory>& originals) const {
    const shards::LoadMarker marker(*files_, from);
    if (!marker.exists().value_or(false)) return {};
    std::vector<engine::ManifestState> states;
    for (const Inventory& original : originals)
        if (original.lists_all_files) states.push_back(original.manifest);
    if (states.size() != originals.size() || !marker.roll_back(states))
        return shards::LoadMarker(*files_, to).create({});
    for (std::size_t n = 0; n < states.size(); ++n) originals[n].manifest = std::move(states[n]);
    return {};
}

KVILT_DECL Result<std::vector<Inventory>> Salvager::inspect(const std::string& from, const std::string& to) {
    if (detail::lies_within(*files_, to, from))
        return failure(Errc::invalid_argument, "salvage",
                       to + " is inside the damaged store: choose another directory");
    KVILT_TRY_ASSIGN(lock, files_->lock(from, LockMode::shared));
    lock_ = std::move(lock);
    KVILT_TRY_ASSIGN(root, Inventory::take(options_.environment, from));
    KVILT_TRY(check_composition(root, true));
    std::vector<Inventory> shards;
    for (const std::string& chosen : layout_.shard_directories) {
        const std::string directory = chosen.empty() ? shards::shard_directory(from, shards.size()) : chosen;
        KVILT_TRY_ASSIGN(shard, Inventory::take(options_.environment, directory));
        KVILT_TRY(check_composition(shard, false));
        shards.push_back(std::move(shard));
    }
    if (!sharded()) shards.push_back(std::move(root));
    if (std::all_of(shards.begin(), shards.end(), [](const Inventory& one) { return one.empty(); }))
        return failure(Errc::not_found, "salvage", from + " contains no store files");
    for (const Inventory& shard : shards)
        if (shard.has_clock || engine::has_format(shard.manifest.formats, engine::expiry_format))
            KVILT_TRY(found_ttl(shard.directory));
    return shards;
}

KVILT_DECL Result<void> Salvager::check_composition(const Inventory& found, bool root) const {
    const auto refuse = [&](const std::string& why) {
        return failure(Errc::incompatible, "salvage",
                       found.directory + why + ": salvage it with the composition and options that wrote it");
    };
    for (const auto& [slot, format] : of_composition(found.manifest.formats))
        if (format_of(layout_.formats, slot) != format) return refuse(" has the " + slot + " \"" + format + "\"");
    if (!found.manifest.formats.empty())
        for (const auto& [slot, format] : layout_.formats)
            if (!engine::has_format(found.manifest.formats, slot.c_str())) return refuse(" has no " + slot);
    const bool has_records = !found.tables.empty() || !found.logs.empty();
    if (root && sharded() && has_records) return refuse(" is not sharded, or is a single shard of a store");
    if (root && found.shard_directories > layout_.shard_directories.size())
        return refuse(" has more shards than expected");
    if (!tables_ && !found.tables.empty()) return refuse(" has SSTables");
    if (found.manifest.formats.empty()) // otherwise, intact files would be reported as lost
        for (const auto& [number, path] : found.tables)
            if (FileHeader::read(read_file(*files_, path, FileHeader::bytes).value_or(""),
                                 sstable::PagedFile::header_kind))
                return failure(
                    Errc::incompatible, "salvage",
                    path + " was written by a custom table policy, which salvage cannot read: restore a backup");
    if (format_of(layout_.formats, "log").empty() && !found.logs.empty()) return refuse(" has a WAL");
    return {};
}

KVILT_DECL Result<void> Salvager::found_ttl(const std::string& directory) {
    if (format_of(layout_.formats, "conflict") != "overwrite") return {}; // its stamps are not deadlines
    if (!layout_.allows_ttl)
        return failure(Errc::incompatible, "salvage",
                       directory + " has values with a TTL: salvage it as a store with conflict::Expiring");
    expires_ = true;
    return {};
}

KVILT_DECL Result<void> Salvager::copy_shard(const Inventory& original, const std::string& to) {
    const std::size_t shard = writers_.size();
    if (sharded())
        KVILT_TRY(
            engine::prepare_checkpoint(options_.environment, to, {*files_, std::string(detail::directory_of(to))}));
    ShardWriter& writer = writers_.emplace_back(options_.environment, to, tables_);
    ShardReader reader(*files_, original, layout_.decompressor, !tables_);
    KVILT_TRY(reader.run([&](const Record& record) {
        if (auto observed = catalogue_.observe(record); !observed) return observed;
        if (record.key.starts_with(collections::lost_key_prefix)) return Result<void>(); // see write_catalogue()
        if (record.key == collections::replica_state_key) { // a write count that never matches, as rows may be lost
            std::string state(record.cell.value);
            state.replace(0, sizeof(std::uint64_t), sizeof(std::uint64_t), '\xff');
            return writer.add({record.key, record.sequence, {.value = state}});
        }
        if (is_catalogue_record(record)) {
            layout_.catalogue_shard = shard;
            found_catalogue_shard_ = true;
        }
        report_.entries += !collections::is_catalogue_key(record.key);
        if (!expires_ && !record.cell.stamp.empty())
            if (auto allowed = found_ttl(original.directory); !allowed) return allowed;
        return writer.add(record);
    }));
    for (SalvageLoss& loss : reader.losses) report_.losses.emplace_back(std::move(loss)).shard = shard;
    for (CommitPart& part : reader.parts) parts_.emplace_back(std::move(part)).if_incomplete.shard = shard;
    highest_.push_back(reader.highest);
    return {};
}

KVILT_DECL void Salvager::report_partial_commits() {
    const std::vector<SalvageLoss> losses = report_.losses;
    const auto readable = [&](std::size_t shard, Sequence first) {
        return shard < highest_.size() && first <= highest_[shard] &&
               std::none_of(
                   losses.begin(), losses.end(),
                   [&](const SalvageLoss& loss) {
                       return loss.shard == shard && loss.first_commit != 0 && loss.first_commit <= first &&
                              first <= loss.last_commit;
                   });
    };
    for (CommitPart& part : parts_)
        if (!part.all.all_of(readable)) report_.losses.push_back(std::move(part.if_incomplete));
}

KVILT_DECL Result<void> Salvager::write_catalogue(const std::string& from, const std::vector<Inventory>& originals) {
    if (report_.losses.empty() && !catalogue_.was_lost()) return {};
    if (!found_catalogue_shard_) locate_lost_catalogue();
    for (std::size_t shard = 0; shard < originals.size(); ++shard) {
        KVILT_TRY_ASSIGN(
            copy, read_file(*files_, detail::join_path(originals[shard].directory, detail::CataloguePlace::file_name)));
        if (copy.empty()) continue;
        layout_.catalogue_shard = shard;
        KVILT_TRY(catalogue_.restore(copy, shard, sharded(), report_));
    }
    if (catalogue_.lost(report_) && !options_.older_copy.empty()) KVILT_TRY(read_older_catalogue());
    const bool lost = catalogue_.lost(report_);
    if (lost)
        report_.losses.push_back({.kind = SalvageLoss::Kind::catalogue,
                                  .shard = layout_.catalogue_shard,
                                  .file = from,
                                  .keys = {std::string(row_marker), std::string(rows_end)}});
    for (const auto& [key, value] : catalogue_.repair(report_, lost && !options_.abandon_lost_collections))
        KVILT_TRY(writers_[layout_.catalogue_shard].add_newest(key, value));
    return {};
}

KVILT_DECL bool Salvager::is_catalogue_record(const Record& record) noexcept {
    return record.key == map_catalogue_key || record.key.starts_with(collections::entry_key_prefix);
}

KVILT_DECL void Salvager::locate_lost_catalogue() {
    const std::size_t computed = layout_.catalogue_shard;
    for (const SalvageLoss& loss : report_.losses) {
        if (!CatalogueRepair::touches_catalogue(loss)) continue;
        layout_.catalogue_shard = loss.shard;
        if (loss.shard == computed) return;
    }
}

KVILT_DECL Result<void> Salvager::read_older_catalogue() {
    const std::string& older = options_.older_copy;
    KVILT_TRY_ASSIGN(lock, files_->lock(older, LockMode::shared));
    bool has_catalogue = false;
    for (std::size_t shard = 0; shard < writers_.size() && !has_catalogue; ++shard) {
        KVILT_TRY_ASSIGN(
            found, Inventory::take(options_.environment, sharded() ? shards::shard_directory(older, shard) : older));
        KVILT_TRY(check_composition(found, false));
        ShardReader reader(*files_, std::move(found), layout_.decompressor, !tables_);
        KVILT_TRY(reader.run([&](const Record& record) {
            has_catalogue |= is_catalogue_record(record);
            return catalogue_.add_missing(record);
        }));
        if (has_catalogue) layout_.catalogue_shard = shard;
    }
    if (has_catalogue) return {};
    return failure(Errc::not_found, "salvage", older + " has no maps or tables: choose another copy of the store");
}

KVILT_DECL Result<void> Salvager::copy_clock(const std::string& from, const std::string& to) const {
    engine::ExpiryClock<threads::One> clock(*options_.environment.clock);
    static_cast<void>(clock.open(*files_, from, true));
    return clock.copy_to(*files_, to);
}

} // namespace kvilt::inline KVILT_ABI::detail::salvage
