// Upgrades two numbers of tenants, and starts the new release again, in phases that scaling.py compares.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#include <string>
#include <valgrind/callgrind.h>

using Numbers = kvilt::Map<int, int>;

int main() {
    const auto sums = Numbers::declare("sums");
    const auto add = [&](int value, kvilt::Transaction<>& t) { return t.in(sums).put(0, value), value; };
    const auto tenant = [&](const std::string& name) {
        return Numbers::declare(name, kvilt::migration<1>(add).uses(sums));
    };
    for (const int tenants : {20, 60}) {
        auto db = kvilt::Database::open_in_memory().value();
        // These names sort before the pattern, which spares std::sort() its worst case.
        for (int n = 0; n < tenants; ++n) Numbers::open(db, "t/#" + std::to_string(100 + n)).value().put(0, n).value();
        for (const std::string phase : {"upgrade ", "start "}) {
            const std::string name = phase + std::to_string(tenants);
            CALLGRIND_ZERO_STATS;
            kvilt::upgrade(db, kvilt::declare_each("t/*", tenant), sums).value();
            CALLGRIND_DUMP_STATS_AT(name.c_str());
        }
    }
}
