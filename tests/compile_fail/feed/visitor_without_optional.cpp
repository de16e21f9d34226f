// expect: kvilt: the visitor of visit_changes() must accept a key and a std::optional of the value
#include <kvilt/change_feed.hpp>
#include <kvilt/kvilt.hpp>

using namespace kvilt;

auto refused(const Map<int, int>& counts, const Commit& commit) {
    return counts.visit_changes(commit, [](int, std::optional<int>, std::chrono::system_clock::time_point) {});
}
