// A job queue that never holds more than one entry shares a mirror with an archive. Running the queue must not read the
// archive, and must not get slower with each job while a disk is out.
#include "three_disks.hpp"
#include <ctime>

using namespace three_disks;

// Returns the processor time of this thread.
static double run_jobs(kvilt::Database& db, const char* name, int count) {
    static int next = 0;
    auto jobs = kvilt::Map<int, std::string>::open(db, name).value();
    timespec from, to;
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &from);
    for (int job = 0; job < count; ++job) jobs.put(next++, "job").value(), (void)jobs.pop_first().value();
    ::clock_gettime(CLOCK_THREAD_CPUTIME_ID, &to);
    return static_cast<double>(to.tv_sec - from.tv_sec) + static_cast<double>(to.tv_nsec - from.tv_nsec) / 1e9;
}

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    {
        auto db = open_mirrored(directory).value();
        fill_archive(db, 96);
        db.compact().value();
        wait_until_quiet();
        read_bytes = 0;
        run_jobs(db, "jobs", 3000);
        wait_until_quiet();
        expect(read_bytes < (32 << 20), "3,000 tiny jobs to leave an archive of 96 MiB alone",
               mib(read_bytes) + " read");
        db.close().value();
    }
    std::filesystem::remove_all(directory / "disk2");
    auto db = open_mirrored(directory).value();
    const double first = run_jobs(db, "more jobs", 500);
    run_jobs(db, "more jobs", 10'000);
    const double last = run_jobs(db, "more jobs", 500);
    expect(last < 4 * first, "a flat cost per job with two disks",
           std::to_string(last / first) + " times the first cost");
}
