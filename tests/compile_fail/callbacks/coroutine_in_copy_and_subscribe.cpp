// expect: kvilt: this function must finish before it returns
#include <kvilt/change_feed.hpp>
#include <kvilt/database.hpp>

struct Task {
    struct promise_type;
};

auto refused(kvilt::Database& db) {
    return kvilt::copy_and_subscribe(db, [](const kvilt::Commit&) { return Task(); });
}
