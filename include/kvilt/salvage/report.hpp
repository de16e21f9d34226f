// The result of kvilt::salvage(): what it has copied, and which keys and commits are lost or may be stale.
// docs/guides/salvage.md
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/record.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

namespace kvilt {

/// One piece of a store that salvage() could not read.
///
/// The piece may have held the newest value of any key in `keys`, or the record that erased it. In the salvaged store,
/// such a key is absent, has an older value, or is back although it was erased.
struct SalvageLoss {
    enum class Kind : std::uint8_t {
        blocks,         ///< Blocks of an SSTable, or a whole file.
        commits,        ///< Frames of the write-ahead log (WAL). They may have written any key of their shard.
        partial_commit, ///< The readable part of a commit over several shards. It was copied; another part is lost.
        manifest,       ///< The list of live files. All files were copied, so erased keys may be back.
        catalogue,      ///< The names and types of the maps and tables. See SalvageOptions::older_copy.
    };

    Kind kind = Kind::blocks;
    std::size_t shard = 0;    ///< Only keys of this shard are affected. 0 in a store without shards.
    std::string file{};       ///< The damaged file, or the directory if the file is missing.
    std::uint64_t offset = 0; ///< Where the loss begins in `file`, in bytes.
    Range keys{};             ///< The affected keys, as stored bytes.
    /// The lost commits are among the sequence numbers from `first_commit` to `last_commit` (see Stats::sequence).
    /// `last_commit` is `sequence_max` at the end of the WAL. Both are 0 if the loss is not one of commits.
    Sequence first_commit = 0;
    Sequence last_commit = 0;
    /// The keys that a damaged commit seems to have written. No checksum vouches for them, and there may be more.
    std::vector<std::string> probable_keys{};
    std::vector<std::string> collections{}; ///< The maps and tables that may have had rows in `keys`.

    /// Describes the loss in one line.
    std::string message() const;
};

/// The outcome of salvage().
struct SalvageReport {
    std::uint64_t entries = 0;         ///< Key-value pairs in the new store, including rows and index entries.
    std::vector<SalvageLoss> losses{}; ///< Empty if the new store has exactly the content of the original.
    /// Tables whose indexes may have disagreed with the salvaged rows. The next Table::open() builds them again.
    std::vector<std::string> reindexed_tables{};

    /// Whether the stored bytes `key` are in the range of any loss. If not, the key is exactly as it was.
    bool may_be_stale(Bytes key) const {
        return std::any_of(losses.begin(), losses.end(), [&](const auto& loss) { return loss.keys.contains(key); });
    }

    /// Returns a summary, and one line for each loss.
    std::string to_string() const {
        std::string text = std::to_string(entries) + " entries were copied";
        text += losses.empty() ? ", and nothing is lost\n" : "; these keys are lost or may be stale:\n";
        for (const SalvageLoss& loss : losses) text += loss.message() + "\n";
        for (const std::string& table : reindexed_tables)
            text += "the indexes of table " + table + " are built again when the program opens it\n";
        return text;
    }
};

namespace salvaging {

// The least key above `key`.
inline std::string after(Bytes key) { return std::string(key) + '\0'; }

inline std::string quote(Bytes key) {
    constexpr std::size_t shown_bytes = 80;
    std::string text = "\"";
    for (const char one : key.substr(0, shown_bytes)) {
        const auto byte = static_cast<unsigned char>(one);
        if (byte >= ' ' && byte <= '~' && byte != '"' && byte != '\\')
            text += one;
        else
            text += {'\\', 'x', "0123456789abcdef"[byte >> 4], "0123456789abcdef"[byte & 15]};
    }
    return text + (key.size() > shown_bytes ? "\"..." : "\"");
}

inline std::string describe(const Range& keys) {
    if (keys.from.empty() && !keys.to) return "any key";
    const bool above = keys.from.ends_with('\0');
    const bool through = keys.to && keys.to->ends_with('\0');
    std::string text = "keys";
    if (!keys.from.empty())
        text += (above ? " above " : " from ") + quote(Bytes(keys.from).substr(0, keys.from.size() - above));
    if (keys.to)
        text += (through ? " through " : " below ") + quote(Bytes(*keys.to).substr(0, keys.to->size() - through));
    return text;
}

} // namespace salvaging

inline std::string SalvageLoss::message() const {
    constexpr std::size_t shown_keys = 10;
    const std::string place = file + " at offset " + std::to_string(offset) + ": ";
    const std::string range = "commits " + std::to_string(first_commit) +
                              (last_commit == sequence_max ? " and later" : " to " + std::to_string(last_commit));
    std::string text;
    switch (kind) {
    case Kind::blocks:
        text = place + "unreadable blocks";
        break;
    case Kind::commits:
        text = place + "unreadable " + (first_commit == 0 ? "records that log cleaning had moved" : range);
        break;
    case Kind::partial_commit:
        text = place + range + " were copied, but their part in another shard is lost";
        break;
    case Kind::manifest:
        text = file + ": the manifest is lost or out of date, so erased keys may be back";
        break;
    case Kind::catalogue:
        return file + ": catalogue entries of maps or tables are lost, so their rows cannot be opened: salvage the "
                      "store again "
                      "with an older copy, such as a restored backup";
    }
    text += "; " + salvaging::describe(keys);
    for (std::size_t n = 0; n < std::min(probable_keys.size(), shown_keys); ++n)
        text += (n == 0 ? ", probably " : " ") + salvaging::quote(probable_keys[n]);
    if (probable_keys.size() > shown_keys) text += " ...";
    for (std::size_t n = 0; n < collections.size(); ++n) text += (n == 0 ? "; rows of " : ", ") + collections[n];
    return text;
}

} // namespace kvilt
