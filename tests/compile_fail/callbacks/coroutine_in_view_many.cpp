// expect: kvilt: this function must finish before it returns
#include <kvilt/database.hpp>

struct Task {
    struct promise_type;
};

auto refused(kvilt::Database& db) {
    return db.view_many({"k"}, [](auto, auto) { return Task(); });
}
