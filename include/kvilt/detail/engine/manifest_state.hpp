// The in-memory state of a manifest, and the edits that change it.
// docs/formats/manifest.md
#pragma once

#include <kvilt/core/storage/frame.hpp>
#include <kvilt/core/storage/range_tombstones.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/required_flags.hpp>
#include <kvilt/log/concept.hpp>
#include <kvilt/table/concept.hpp>

#include <algorithm>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

// A thousand years of a million writes per second. Recovery refuses a larger number, which could soon wrap around.
inline constexpr Sequence sequence_plausible_max = sequence_max / 2;

using Formats = std::vector<std::pair<std::string, std::string>>; // pairs of policy slot and format name

// The format marker that a store acquires before its first record with a deadline is written.
inline constexpr const char* expiry_format = "expiry";

// The format marker that a store acquires before its first range tombstone is written.
inline constexpr const char* range_tombstone_format = "range tombstones";
// Marks the engine of a ring node, from its first writable open by 0.29 or later. Earlier releases would change its
// cells without the records from which replicas recover. It also allows range tombstones.
inline constexpr const char* replica_format = "replica";

KVILT_DECL bool has_format(const Formats& formats, const char* slot) noexcept;

// The conflict format of a last-write-wins ring, before and after its first deadline. It cannot use expiry_format,
// which releases that would misread its deadlines accept on every ring.
inline constexpr const char* lww_format = "last_write_wins/1";
inline constexpr const char* expiring_lww_format = "expiring_last_write_wins/1";

KVILT_DECL bool is_expiring_lww(const Formats& formats) noexcept;

// Replaces lww_format with expiring_lww_format. Returns false if `formats` does not contain it.
KVILT_DECL bool mark_expiring_lww(Formats& formats);

KVILT_DECL std::string manifest_name(std::uint32_t number);

// Returns the contents of CURRENT: the manifest's name, a space, the name's XXH3 as 16 hex digits, and a newline.
KVILT_DECL std::string current_text(std::uint32_t number);

KVILT_DECL std::optional<std::uint32_t> parse_current(Bytes text);

// Encodes the fields of an edit as LogRecords, leaving room in front for a frame header. Edits must be idempotent,
// because each is stored twice and kvilt 0.1.0 applies both copies. For that reason, adding an SSTable is encoded as a
// removal followed by an addition, and an edit either replaces the whole log state or only frees segments.
class EditEncoder {
public:
    std::vector<std::uint64_t> words{};

    EditEncoder() { words.resize(Frame::header_bytes / 8); }

    std::size_t bytes() const noexcept { return words.size() * 8; }

    KVILT_DECL void add(Bytes key, Bytes value);
    KVILT_DECL void add(Bytes key, std::uint64_t number);

    KVILT_DECL void add(const Formats& formats);
    KVILT_DECL void add(const TableEdit& tables);
    KVILT_DECL void add(const std::vector<TableFile>& tables);
    KVILT_DECL void add(const std::vector<RangeTombstone>& tombstones);
    KVILT_DECL void add(const LogState& log);
    KVILT_DECL void add(const std::vector<SegmentNumber>& freed);

private:
    KVILT_DECL static std::string text_of(const TableFile& file);
};

// A change to the manifest. Empty fields leave the state unchanged.
struct ManifestEdit {
    Formats formats{};
    std::optional<Sequence> sequence{}; // upper bound on the sequences in the SSTables
    TableEdit tables{};
    std::vector<SealedSegment> sealed{};
    std::optional<SegmentNumber> unlisted_from{};
    std::vector<SegmentNumber> freed{};
    std::vector<RangeTombstone> range_tombstones{}; // range tombstones to add
    std::vector<Sequence> obsolete_tombstones{};    // range tombstones to remove
    RequiredFlags required{};                       // flags to add; only later releases write them

    KVILT_DECL static std::optional<ManifestEdit> decode(const Frame& frame);

private:
    KVILT_DECL static TableFile read_table(coding::Reader& reader);

    KVILT_DECL bool decode_field(Bytes key, Bytes value);
};

struct ManifestState {
    std::uint64_t identity = 0;
    Formats formats{};
    Sequence sequence = 0;
    std::vector<TableFile> tables{};
    std::vector<RangeTombstone> range_tombstones{}; // sorted by sequence; newer ones are still in the log
    LogState log{};
    RequiredFlags required{};

    KVILT_DECL void apply(ManifestEdit edit);

    KVILT_DECL void encode(EditEncoder& to) const;

    KVILT_DECL std::size_t most_runs_in_a_level() const;

private:
    KVILT_DECL void remove_range_tombstone(Sequence tombstone_sequence);

    // Advances `unlisted_from` as far as possible, because freed segments below it need not be remembered. Segments are
    // freed almost in order, so this keeps the list short.
    KVILT_DECL void forget_oldest_freed();
};

} // namespace kvilt::inline KVILT_ABI::detail::engine

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/engine/manifest_state.ipp>
#endif
