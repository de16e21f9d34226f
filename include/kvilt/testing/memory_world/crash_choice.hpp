// Decides which unsynced changes survive a power loss in the in-memory environment.
#pragma once

#include <kvilt/core/storage/checksum.hpp>

#include <functional>
#include <string>
#include <utility>

namespace kvilt {

// One unsynced change. A power loss keeps or drops each change independently of all others.
struct Unsynced {
    enum class Kind : std::uint8_t {
        name,   // one change of directory entries: create, rename, remove or link
        length, // the file's current length, where it differs from the durable length
        sector, // 512 bytes of a file, where they differ from the durable bytes
    };
    Kind kind = Kind::sector;
    std::string path{}; // path of the file; for a name, a description of the change
    // name: number of the change, from 0; length: the current length; sector: its index in the file
    std::uint64_t number = 0;
    std::size_t ordinal = 0; // number of this question, from 0; the order is the same for the same history
};

// A function that decides for each unsynced change. Copyable.
class CrashChoice {
public:
    using Decide = std::function<bool(const Unsynced&)>;

    // `decide` returns true if the change reached the device before the power loss.
    explicit CrashChoice(Decide decide) : decide_(std::move(decide)) {}

    static CrashChoice nothing_unsynced() {
        return CrashChoice([](const Unsynced&) { return false; });
    }
    static CrashChoice everything() {
        return CrashChoice([](const Unsynced&) { return true; });
    }
    // Each change survives with a probability of `percent`.
    static CrashChoice seeded(std::uint64_t seed, unsigned percent) {
        return CrashChoice([=](const Unsynced& item) { return mix(seed, item.ordinal) % 100 < percent; });
    }
    // Models a file system that journals directory entries: changes with a number below `count` survive, later ones do
    // not. `rest` decides for lengths and sectors.
    static CrashChoice names_before(std::uint64_t count, CrashChoice rest) {
        return CrashChoice([count, rest = std::move(rest)](const Unsynced& item) {
            return item.kind == Unsynced::Kind::name ? item.number < count : rest.keeps(item);
        });
    }

    bool keeps(const Unsynced& item) const { return decide_(item); }

private:
    Decide decide_;
};

} // namespace kvilt
