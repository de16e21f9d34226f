// Decides which unsynced changes survive a power loss in the in-memory environment.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <functional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::testing {

/// A change that has not been synced yet. A power loss may keep or drop each change independently of the others.
struct Unsynced {
    /// The type of an unsynced change.
    enum class Kind : std::uint8_t {
        name,   ///< A change to directory entries: a create, rename, remove or link.
        length, ///< A file length that differs from the durable length.
        sector, ///< A 512-byte sector whose contents differ from the durable contents.
    };
    Kind kind = Kind::sector; ///< The type of the change.
    std::string path{};       ///< The path of the file or, for Kind::name, a description of the change.
    /// For Kind::name, the number of the directory change, counting from 0. For Kind::length, the current length of the
    /// file. For Kind::sector, the index of the sector in the file.
    std::uint64_t number = 0;
    /// The position of this change among all those offered to the CrashChoice, counting from 0. Identical histories
    /// produce the same order.
    std::size_t ordinal = 0;
};

/// Decides which unsynced changes survive a simulated power loss; see MemoryWorld::crash(). Copyable.
class CrashChoice {
public:
    /// A predicate that returns true if a change reached the disk before the power loss.
    using Decide = std::function<bool(const Unsynced&)>;

    /// Creates a choice that keeps the changes for which `decide` returns true.
    explicit CrashChoice(Decide decide) : decide_(std::move(decide)) {}

    /// Returns a choice that drops every unsynced change.
    static CrashChoice nothing_unsynced() {
        return CrashChoice([](const Unsynced&) { return false; });
    }
    /// Returns a choice that keeps every unsynced change.
    static CrashChoice everything() {
        return CrashChoice([](const Unsynced&) { return true; });
    }
    /// Returns a choice that keeps each change with a probability of `percent` (0 to 100), determined by `seed`.
    static CrashChoice seeded(std::uint64_t seed, unsigned percent) {
        return CrashChoice([=](const Unsynced& item) { return mix(seed, item.ordinal) % 100 < percent; });
    }
    /// Returns a choice that models a journaling file system, which persists directory changes in order. Directory
    /// changes numbered below `count` survive and later ones are lost; `rest` decides the fate of lengths and sectors.
    static CrashChoice names_before(std::uint64_t count, CrashChoice rest) {
        return CrashChoice([count, rest = std::move(rest)](const Unsynced& item) {
            return item.kind == Unsynced::Kind::name ? item.number < count : rest.keeps(item);
        });
    }

    /// Returns whether `item` survives.
    bool keeps(const Unsynced& item) const { return decide_(item); }

private:
    Decide decide_;
};

} // namespace kvilt::inline KVILT_ABI::testing

#include <kvilt/detail/core/restore_macros.def>
