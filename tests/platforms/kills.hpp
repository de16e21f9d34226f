// Kills a writer again and again while another process reads. KVILT_KILLS sets the number of kills.
#pragma once

#include <kvilt/database.hpp>
#include <kvilt/secondary.hpp>

#include <doctest/doctest.h>

#include "../unit/env/temporary_directory.hpp"
#include "process.hpp"

namespace platforms::kills {

using namespace kvilt;
using namespace kvilt::ext;

inline constexpr int slots = 500;

inline std::string slot_of(int commit) { return "slot" + std::to_string(commit % slots); }
inline std::string value_of(int commit) { return std::to_string(commit) + std::string(2000, 'x'); }

// Returns the number of the last commit, or -1 unless the store holds exactly the commits up to that one.
inline int check(const Database& db) {
    const int last = db.get<int>("last").value().value_or(0);
    for (int commit = last; commit > last - slots; --commit)
        if (db.get(slot_of(commit + slots)).value().value_or("") != (commit > 0 ? value_of(commit) : "")) return -1;
    return last;
}

// Prints the number of each acknowledged commit, and how many flushes and compactions have finished. The memtable is so
// small that one of them is nearly always running.
inline int write(const std::string& directory, int at_least) {
    auto db = Database::open(directory, {.memtable_bytes_max = 64_KiB}).value();
    const int recovered = check(db);
    if (recovered < at_least) return 1;
    for (int commit = recovered + 1;; ++commit) {
        Batch batch;
        batch.put("last", commit);
        batch.put(slot_of(commit), value_of(commit));
        db.apply(batch, {.sync = commit % 64 == 0}).value();
        const Stats stats = db.stats();
        say(std::to_string(commit) + " " + std::to_string(stats.flushes) + " " + std::to_string(stats.compactions));
    }
}

// Follows the writers until one of them has written "stop", and then prints how many states it has checked.
inline int read(const std::string& directory) {
    auto db = open_secondary(directory).value();
    int states = 0;
    for (int seen = 0; !db.get("stop").value(); ++states) {
        while (!db.refresh().value()) Environment::system().clock->sleep_for(std::chrono::milliseconds(1));
        const int now = check(db);
        if (now < seen) return 1;
        seen = now;
    }
    say(std::to_string(states));
    return 0;
}

inline void run() {
    const TemporaryDirectory place;
    const std::string directory = place / "store";
    Database::open(directory).value().close().value();
    Process reader({"read", directory});
    int acknowledged = 0;
    int flushes = 0;
    int compactions = 0;
    const std::uint64_t kills = from_environment("KVILT_KILLS", 10);
    for (std::uint64_t kill = 0; kill < kills; ++kill) {
        Process writer({"write", directory, std::to_string(acknowledged)});
        int flushed = 0;
        int compacted = 0;
        const auto read_line = [&] {
            return std::sscanf(writer.read_line().c_str(), "%d %d %d", &acknowledged, &flushed, &compacted) == 3;
        };
        for (std::uint64_t line = 40 + mix(test_seed(), kill) % 400; line > 0; --line)
            REQUIRE_MESSAGE(read_line(), "the writer has lost a commit, or failed, after kill ", kill);
        writer.kill();
        while (read_line()) {
        }
        flushes += flushed;
        compactions += compacted;
    }
    auto db = Database::open(directory).value();
    CHECK(check(db) >= acknowledged);
    CHECK(db.verify().ok());
    db.put("stop", "").value();
    const std::string states = reader.read_line();
    CHECK(reader.wait());
    CHECK(flushes > 0);
    MESSAGE(kills, " kills during ", acknowledged, " commits, ", flushes, " flushes and ", compactions,
            " compactions; the reader checked ", states, " states");
}

} // namespace platforms::kills
