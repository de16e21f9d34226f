// Reads the trustworthy records of a node that may be damaged, and finds the key ranges that it has lost.
#pragma once

#include <kvilt/detail/ring/node/damage.hpp>
#include <kvilt/detail/ring/node/node_engine.hpp>
#include <kvilt/detail/salvage/shard_reader.hpp>

#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Reads through the node's engine until that reports damage, and from then on from its files, as salvage() does.
//
// A hole is a range of stored keys whose latest version may have been in a damaged block or WAL frame. A record in a
// hole is withheld unless it is newer than everything lost, because it may have been overwritten or erased.
class ReplicaSource {
public:
    struct Access {
        std::function<Result<std::unique_ptr<FileSystem>>()> open_files{};
        std::string directory{};
        compression::Codecs decompressor{};
        bool has_tables = false;
        bool accepts_stale = false;    // withholds nothing because of a loss whose keys are unknown
        NodeEngine* storage = nullptr; // null if the node cannot be opened
    };

    ReplicaSource(NodeId of, Access access) : node(of), access_(std::move(access)) {}

    // Calls use() for the records in `ranges`, possibly more than once, and updates the holes.
    Result<void> read(const std::vector<Range>& ranges, UseRecord use) {
        if (is_distrusted_) return {};
        Result<void> used;
        bool can_scan = access_.storage != nullptr && !has_read_files_;
        for (std::size_t at = 0; can_scan && at < ranges.size(); ++at) {
            Result<void> scanned =
                access_.storage->scan(ranges[at], [&](const Record& record) { return used = use(record); });
            if (scanned) continue;
            if (!used || !is_damage(scanned.error())) return scanned;
            can_scan = false;
        }
        return can_scan || ranges.empty() ? Result<void>() : read_files(ranges, use);
    }

    // Reads the node's metadata, unless it has already been read from the files.
    Result<void> load_metadata() {
        if (has_read_files_) return {};
        return read({prefix(StoredKey::own({}))}, [this](const Record& record) {
            metadata_[std::string(record.key.substr(1))] = record.cell.value;
            return Result<void>();
        });
    }

    // Reads only as much of the files as identity() and metadata() need. Errors leave them unknown.
    void salvage_metadata() {
        (void)read({Range{"\1", {}}}, [](const Record&) -> Result<void> { return std::unexpected(Error()); });
    }

    // Returns the record, an empty string if there is none, or nullopt if it is lost.
    std::optional<std::string> metadata(Bytes name) const {
        if (const auto found = metadata_.find(name); found != metadata_.end()) return found->second;
        return is_intact_at(StoredKey::own(name)) ? std::optional(std::string()) : std::nullopt;
    }

    std::optional<std::uint64_t> number(Bytes name) const {
        const auto text = metadata(name);
        if (!text) return std::nullopt;
        return text->size() == sizeof(std::uint64_t) ? coding::load<std::uint64_t>(text->data()) : 0;
    }

    const auto& all_metadata() const noexcept { return metadata_; }
    // The latest identity record in the files, or an empty string. Unlike metadata(), it may have been superseded, so
    // its generations are lower bounds.
    const std::string& identity() const noexcept { return identity_; }
    // From now on, treats all records as lost.
    void distrust() {
        is_distrusted_ = true;
        holes_.assign(1, {all(), sequence_max});
        metadata_.clear();
    }

    bool is_distrusted() const noexcept { return is_distrusted_; }

    std::vector<Range> holes_in(const Range& range) const {
        std::vector<Range> parts;
        for (const Hole& hole : holes_) {
            Range part{std::max(range.from, hole.keys.from),
                       hole.keys.to && range.before_end(*hole.keys.to) ? hole.keys.to : range.to};
            if (!part.empty()) parts.push_back(std::move(part));
        }
        return parts;
    }

    bool is_intact_at(Bytes stored_key) const {
        return std::none_of(holes_.begin(), holes_.end(),
                            [&](const Hole& hole) { return hole.keys.contains(stored_key); });
    }

    // If so, the holes rely on the keys in damaged WAL frames, which no checksum confirms.
    bool has_lost_commits() const noexcept { return has_lost_commits_; }

    NodeId node;

private:
    struct Hole {
        Range keys;
        Sequence newest; // an upper bound on the sequence numbers of the lost records
    };

    // A running node may delete a file in the meantime, which only adds a hole.
    Result<void> read_files(const std::vector<Range>& ranges, UseRecord use) {
        const bool is_flushed = access_.has_tables && access_.storage != nullptr && access_.storage->flush();
        KVILT_TRY_ASSIGN(disk, access_.open_files());
        KVILT_TRY_ASSIGN(inventory, salvage::Inventory::take({.files = disk.get()}, access_.directory));
        if (is_flushed && inventory.lists_all_files) { // ignore the files that are being written
            inventory.logs.clear();
            inventory.manifest.log = {};
            std::erase_if(inventory.tables, [&listed = inventory.manifest.tables](const auto& table) {
                return std::none_of(listed.begin(), listed.end(),
                                    [&](const TableFile& file) { return file.number == table.first; });
            });
        }
        holes_.clear();
        metadata_.clear();
        has_read_files_ = true;
        salvage::ShardReader reader(*disk, inventory, access_.decompressor, !access_.has_tables);
        const StoredKey identity_key = StoredKey::own("ring");
        std::size_t losses = 0;
        const auto add_holes = [&, &files = inventory] {
            for (; losses < reader.losses.size(); ++losses) add_hole(reader.losses[losses], files);
        };
        std::multimap<Bytes, const Range*> ahead;
        for (const Range& range : ranges) ahead.emplace(range.from, &range);
        KVILT_TRY(reader.run([&](const Record& record) -> Result<void> {
            add_holes(); // the reader reports a loss before it passes the first key of that loss
            if (record.key == Bytes(identity_key)) identity_ = record.cell.value;
            for (const Hole& hole : holes_)
                if (record.sequence <= hole.newest && hole.keys.contains(record.key)) return {};
            if (record.key.starts_with('\0')) metadata_[std::string(record.key.substr(1))] = record.cell.value;
            while (!ahead.empty() && !ahead.begin()->second->before_end(record.key)) ahead.erase(ahead.begin());
            return !ahead.empty() && ahead.begin()->first <= record.key ? use(record) : Result<void>();
        }));
        add_holes();
        return {};
    }

    void add_hole(const SalvageLoss& loss, const salvage::Inventory& inventory) {
        Sequence newest = loss.last_commit != 0 ? loss.last_commit : sequence_max;
        if (loss.kind == SalvageLoss::Kind::blocks) {
            for (const TableFile& file : inventory.manifest.tables)
                if (loss.file.ends_with(sstable::table_name(file.number))) newest = file.sequence_highest;
            return holes_.push_back({loss.keys, newest});
        }
        has_lost_commits_ = true;
        if (loss.is_one_frame)
            for (const std::string& key : loss.probable_keys) holes_.push_back({{key, salvage::after(key)}, newest});
        else
            holes_.push_back({all(), access_.accepts_stale ? 0 : newest});
    }

    Access access_;
    std::vector<Hole> holes_{};
    std::map<std::string, std::string, std::less<>> metadata_{};
    std::string identity_{};
    bool is_distrusted_ = false;
    bool has_lost_commits_ = false;
    bool has_read_files_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
