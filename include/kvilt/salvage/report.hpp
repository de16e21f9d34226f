// The result of kvilt::salvage(): how much was copied, and which keys and commits are lost or may be stale.
// docs/guides/salvage.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/record.hpp>

#include <algorithm>
#include <cstdint>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// A part of a store that salvage() could not read.
///
/// That part may have held the latest value or tombstone of any key in `keys`. In the salvaged store, such a key may be
/// missing, may have an older value, or may have reappeared after being erased.
struct SalvageLoss {
    /// The kind of data that was lost.
    enum class Kind : std::uint8_t {
        /// Some blocks of an SSTable, or an entire SSTable.
        blocks,
        /// Frames of the write-ahead log (WAL), which could have written any key in their shard.
        commits,
        /// Part of a commit that spanned several shards. The readable parts were copied.
        partial_commit,
        /// The list of live files. Without it, salvage() copied every file that it found, including obsolete ones, so
        /// erased keys may have reappeared.
        manifest,
        /// The names and types of the maps and tables. See SalvageOptions::older_copy.
        catalogue,
    };

    /// The kind of data that was lost.
    Kind kind = Kind::blocks;
    /// The affected shard, or 0 if the store is not sharded.
    std::size_t shard = 0;
    /// The path of the damaged file, or of its directory if the file is missing.
    std::string file{};
    /// The byte offset in `file` at which the damage starts.
    std::uint64_t offset = 0;
    /// The range of keys that may be affected, as stored bytes.
    Range keys{};
    /// The lowest sequence number that a lost commit may have had (see Stats::sequence), or 0 if no commit was lost.
    Sequence first_commit = 0;
    /// The highest sequence number that a lost commit may have had, or `sequence_max` if the end of the WAL was lost.
    Sequence last_commit = 0;
    /// Keys that a damaged commit appears to have written. They are unverified, and the list may be incomplete.
    std::vector<std::string> probable_keys{};
    std::vector<std::string> collections{}; ///< The maps and tables that may have had rows in `keys`.
    /// True if the loss appears to be a single WAL frame, and `probable_keys` has each key that it has changed.
    bool is_one_frame = false;

    /// Describes the loss in one line.
    std::string message() const;
};

/// The outcome of salvage().
struct SalvageReport {
    /// The number of key-value pairs in the new store, including rows and index entries.
    std::uint64_t entries = 0;
    /// The parts that could not be read. If this is empty, the new store has exactly the contents of the original.
    std::vector<SalvageLoss> losses{};
    /// The tables whose indexes may not have matched the salvaged rows. The next Table::open() rebuilds those indexes.
    std::vector<std::string> reindexed_tables{};

    /// Returns true if the stored key `key` is in the key range of any of the `losses`. All other keys were recovered
    /// exactly.
    bool may_be_stale(Bytes key) const {
        return std::any_of(losses.begin(), losses.end(), [&](const auto& loss) { return loss.keys.contains(key); });
    }

    /// Formats a summary, followed by one line for each loss.
    std::string to_string() const {
        std::string text = std::to_string(entries) + " entries were copied";
        text += losses.empty() ? ", and nothing is lost\n" : "; these keys are lost or may be stale:\n";
        for (const SalvageLoss& loss : losses) text += loss.message() + "\n";
        for (const std::string& table : reindexed_tables)
            text += "the indexes of table " + table + " will be rebuilt when the program opens it\n";
        return text;
    }
};

/// @cond

namespace detail::salvage {

// Returns the smallest key greater than `key`.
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

} // namespace detail::salvage

/// @endcond

inline std::string SalvageLoss::message() const {
    constexpr std::size_t shown_keys = 10;
    const std::string place = file + " at offset " + std::to_string(offset) + ": ";
    const std::string range = "commits " + std::to_string(first_commit) +
                              (last_commit == ext::sequence_max ? " and later" : " to " + std::to_string(last_commit));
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
    text += "; " + detail::salvage::describe(keys);
    for (std::size_t n = 0; n < std::min(probable_keys.size(), shown_keys); ++n)
        text += (n == 0 ? ", probably " : " ") + detail::salvage::quote(probable_keys[n]);
    if (probable_keys.size() > shown_keys) text += " ...";
    for (std::size_t n = 0; n < collections.size(); ++n) text += (n == 0 ? "; rows of " : ", ") + collections[n];
    return text;
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
