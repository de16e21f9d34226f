// Gives the Reclaimer access to the records of a Version.
#pragma once

#include <kvilt/detail/table/compaction/reclaimer.hpp>
#include <kvilt/detail/table/version.hpp>

#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::table::detail {

// The arguments of the constructor must outlive the object.
template <class Reader, class Retention>
class SampledTree final : public Reclaimer::Tree {
    using Entry = Reclaimer::Entry;

public:
    SampledTree(const Version<Reader>& version, const typename Retention::Snapshots& readers,
                const RangeTombstonesPtr& range_tombstones) noexcept
        : open_files_(version.open_files().data()) {
        files = version.files();
        runs = version.all_bounds();
        snapshots = {readers.data(), readers.size()};
        if constexpr (Retention::expires) {
            expired_until = readers.expired_until;
            format_ = readers.format;
        }
        erased = range_tombstones.get();
    }

    [[KVILT_COLD]] std::optional<Entry> read_at(std::size_t file, double position, std::string& key) const override {
        const auto block = open_files_[file].reader->block_at(position, last_block_);
        if (!block) return std::nullopt;
        // The first pass measures the block, and the second finds the record at `position` within it.
        std::optional<Entry> found;
        double wanted = -1;
        for (int pass = 0; pass < 2; ++pass) {
            double offset = 0;
            block->for_each([&](const Record& record) {
                offset += static_cast<double>(size_of(record));
                if (pass == 0 || found || offset < wanted) return;
                found = entry_of(record);
                key = record.key;
            });
            wanted = position * offset;
        }
        return found;
    }

    [[KVILT_COLD]] Result<bool> find(std::size_t file, Bytes key, Sequence at, Entry& entry) const override {
        if (last_hit_ && last_hit_->file == file && last_hit_->at == at && last_hit_->key == key)
            return entry = last_hit_->entry, true;
        typename Reader::Found found;
        auto hit = open_files_[file].reader->find(key, hash_key(key), at, found);
        if (hit.ok() && *hit) {
            entry = entry_of(found.record);
            last_hit_ = Hit{file, std::string(key), at, entry};
        }
        return hit;
    }

    std::uint64_t bytes_between(std::size_t file, Bytes from, Bytes to) const override {
        return open_files_[file].reader->bytes_between(from, to);
    }
    bool single_version(std::size_t file) const override { return open_files_[file].reader->single_version(); }

private:
    struct Hit {
        std::size_t file;
        std::string key;
        Sequence at;
        Entry entry;
    };

    static std::size_t size_of(const Record& record) noexcept {
        return sizeof(Sequence) + record.key.size() + record.cell.stamp.size() + record.cell.value.size();
    }
    Entry entry_of(const Record& record) const noexcept {
        return {.sequence = record.sequence,
                .bytes = size_of(record),
                .deadline = kvilt::detail::read_deadline(format_, record),
                .is_tombstone = record.cell.kind == RecordKind::tombstone};
    }

    const OpenFile<Reader>* open_files_;
    kvilt::detail::DeadlineFormat format_ = kvilt::detail::DeadlineFormat::none;
    // Many samples in a row may fall on one large value.
    mutable typename Reader::HeldBlock last_block_{};
    mutable std::optional<Hit> last_hit_{};
};

} // namespace kvilt::inline KVILT_ABI::table::detail
