// Uses kvilt::Database, whose engine is compiled here when header-only, and otherwise comes from kvilt::compiled.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

#if defined(EXPECT_COMPILED) != defined(KVILT_SEPARATE_COMPILATION)
#error "kvilt::compiled, and no other target, must define KVILT_SEPARATE_COMPILATION"
#endif

int main() {
    auto db = kvilt::Database::open("packaged").value();
    auto counters = kvilt::Map<int, int>::open(db, "counters").value();
    counters.put(1, 10).value();
    kvilt::transact(db, [&](auto& t) { return t.in(counters).put(1, 11); }).value();
    return counters.get(1).value() == 11 && db.close() ? 0 : 1;
}
