// expect: kvilt: this function must finish before it returns
#include <kvilt/change_feed.hpp>
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

struct Task {
    struct promise_type;
};

auto refused(kvilt::Map<int, int>& map, const kvilt::Commit& commit) {
    return map.visit_changes(commit, [](int, std::optional<int>) { return Task(); });
}
