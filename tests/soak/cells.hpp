// The combinations of store, workload and event that are run.
#pragma once

#include "trace.hpp"
#include <algorithm>
#include <string_view>

namespace soak {

// A name has the form store[+variant]/workload[/event]; docs/design/soak.md explains the words.
inline constexpr std::string_view cell_names[] = {
    "disk/queue",
    "disk/time_series",
    "disk/small_trims",
    "disk/sessions",
    "disk/logger",
    "disk/report",
    "disk/update_loop",
    "disk+restarts/trickle",
    "disk+restarts/trickle/drain",
    "disk/trickle/purge",
    "disk/trickle/shrink",
    "disk/sessions/crash",
    "disk/queue/full",
    "disk/trickle/backup",
    "disk+lz4+256_descriptors/logger",
    "disk+lz4/sessions",
    "disk+feed/queue",
    "disk+feed+small/overwrites",
    "disk+small/overwrites",
    "mirrored/queue",
    "mirrored/small_trims",
    "mirrored/sessions",
    "mirrored+restarts/trickle",
    "mirrored+small/overwrites",
    "mirrored/trickle/crash",
    "mirrored/trickle/full",
    "mirrored/overwrites/outage",
    "mirrored/trickle/rebuild",
    "mirrored/trickle/backup",
    "ring/sessions",
    "ring+small/overwrites",
    "ring/trickle/crash",
    "ring/trickle/outage",
    "ring/trickle/rebuild",
    "dynamodb/sessions",
    "dynamodb/trickle/crash",
    "dynamodb/trickle/full",
    "dynamodb/trickle/outage",
    "postgres/queue",
    "postgres/small_trims",
    "postgres/update_loop",
    "postgres/trickle/crash",
    "postgres+restarts/sessions",
};

inline constexpr int size_factor = 16; // between the unrelated data of a cell's two lives

struct Cell {
    std::string name;
    int size = 1; // multiplies the data, the request rate, and the machine's memory, disks and bandwidth
    int age = 1;  // multiplies the duration

    bool has(const std::string& word) const {
        std::string words = "/" + name + "/";
        for (char& letter : words) letter = letter == '+' ? '/' : letter;
        return words.contains("/" + word + "/");
    }
    bool has_event() const { return name.find('/') != name.rfind('/'); }
    bool makes_copy() const { return has("rebuild") || has("backup"); }
    bool is_ring() const { return !has("disk") && !has("postgres"); }

    // In the small life. A time series spans many memtables, or rewriting it would pass for ordinary compaction.
    double unrelated_bytes() const {
        return (has("postgres") ? 0.5 : has("disk") && (has("time_series") || has("small_trims")) ? 8 : 2) * mib * size;
    }

    // A store fits its default memtable and cache to its memory, and so reaches a steady state sooner in less of it.
    // With a small disk, memory is ample, because the store has to fit them to the disk.
    double memory_bytes() const { return (has("small") ? 1536 : 48) * mib * size; }
};

// A cell need not be listed, but each of its words must occur in one that is, and apply to its store.
inline bool is_valid_cell(const std::string& name) {
    for (std::size_t from = 0, to = 0; to != name.npos; from = to + 1) {
        to = name.find_first_of("/+", from);
        const auto has_word = [&](auto listed) { return Cell{std::string(listed)}.has(name.substr(from, to - from)); };
        if (std::ranges::none_of(cell_names, has_word)) return false;
    }
    const Cell cell{name};
    if (!cell.is_ring() && (cell.has("outage") || cell.has("rebuild"))) return false;
    return name.contains('/') && !(cell.has("postgres") && (cell.has("full") || cell.has("small")));
}

} // namespace soak
