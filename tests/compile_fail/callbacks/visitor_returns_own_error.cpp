// expect: kvilt: the error that this function returns would be lost
#include <kvilt/change_feed.hpp>
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

auto refused(kvilt::Map<int, int>& map, const kvilt::Commit& commit) {
    return map.visit_changes(commit, [](int, std::optional<int>) { return std::expected<void, int>(); });
}
