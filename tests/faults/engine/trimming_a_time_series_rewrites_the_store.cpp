// 40 devices each keep their latest 20,000 log lines. A periodic job trims the oldest 1 % of each, as the guide to
// tables shows. What a round writes must depend on the lines that come and go, not on the size of the store.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include "case.hpp"
#include "costs.hpp"
#include <random>

int main(int argc, char** argv) {
    constexpr int devices = 40, kept = 20'000, step = 200, rounds = 8;
    auto db = kvilt::Database::open(scratch(argc, argv).string()).value();
    auto lines = kvilt::Map<std::tuple<int, int>, std::string>::open(db, "lines").value();
    std::string line(200, 0);
    std::generate(line.begin(), line.end(), std::mt19937());
    const auto append = [&](int first, int count) {
        for (int device = 0; device < devices; ++device)
            for (int n = first; n < first + count; ++n) lines.put({device, n}, line).value();
    };
    append(0, kept);
    db.compact().value();
    const long before = written_megabytes();
    for (int round = 0; round < rounds; ++round) {
        append(kept + round * step, step);
        for (int device = 0; device < devices; ++device)
            lines.erase(lines.query(device).less_than((round + 1) * step)).value();
        wait_until_idle();
    }
    const long written = written_megabytes() - before;
    expect(written < 150, "under 150 MB of writes to replace 13 MB of lines", std::to_string(written) + " MB");
}
