// expect: kvilt: this function must finish before it returns
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

struct Task {
    struct promise_type;
};

auto refused(kvilt::Database& db) {
    return kvilt::Map<int, int>::open(db, "m", kvilt::migration<1>([](int) { return Task(); }));
}
