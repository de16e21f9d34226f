// The state that outlives a kill: a file that the supervisor and every child map. It starts as all zeros.
#pragma once

#include "../databases/removable_files.hpp"
#include "model.hpp"
#include <atomic>
#include <fcntl.h>
#include <sys/mman.h>
#include <unistd.h>

namespace stress {

using namespace std::chrono_literals;

enum class StoreKind { disk, mirrored, postgres };
enum class Bug { none, torn_batch, lost_update, lost_wal };
enum class Order { work, slow_down, close, die };

// Counters that many threads use are relaxed, because synchronization in the tool would hide races from TSan.
inline constexpr auto relaxed = std::memory_order_relaxed;

// A worker's acknowledged state and, while a write is in flight, the state after it. See Oracle.
struct Journal {
    State states[2];
    std::atomic<unsigned> position; // twice the number of acknowledged writes, plus one while a write is in flight
};

struct Counter {
    char name[32];
    std::atomic<std::uint64_t> count;
};

struct Progress {
    std::atomic<bool> running;
    std::atomic<unsigned> operation; // an index into Shared::counters
    std::atomic<std::uint64_t> steps;
};

enum class SchemaStage { fill, migrate, rename, drop };

struct Shared {
    // From the supervisor to the child.
    StoreKind store;
    Bug bug;
    unsigned life; // the number of this child, from 1
    std::uint64_t seed;
    std::atomic<Order> order;

    // From the child to the supervisor.
    char options[256];
    std::atomic<bool> opened, recovered;
    std::array<Progress, workers + 8> threads;
    Counter counters[64];
    std::atomic<unsigned> counters_used;

    // From each child to the next.
    Journal journals[workers];
    std::array<databases::RemovableDisk, 3> disks;
    std::atomic<unsigned> serial;
    std::atomic<SchemaStage> schema_stage;
    std::atomic<bool> replica_is_complete, feed_may_have_gap, is_rebuilding;
    std::atomic<unsigned> pops_in_flight, largest_job;
    std::array<std::atomic<std::uint8_t>, 1 << 26> jobs; // see JobQueue; the file is sparse
};

inline Shared& map_shared(const std::string& directory) {
    const int file = ::open((directory + "/oracle").c_str(), O_RDWR | O_CREAT | O_CLOEXEC, 0600);
    require(file >= 0 && ::ftruncate(file, sizeof(Shared)) == 0, "cannot create the oracle's file");
    void* const memory = ::mmap(nullptr, sizeof(Shared), PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
    require(memory != MAP_FAILED, "cannot map the oracle's file");
    ::close(file);
    return *static_cast<Shared*>(memory);
}

// The main function of a child process.
void run_child(const std::string& directory);

} // namespace stress
