// expect: kvilt: the fields of this bound sort in different directions
#include <kvilt/codec/descending.hpp>
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

auto refused(kvilt::Map<std::pair<int, kvilt::Descending<int>>, int>& map) {
    return map.query().at_least(std::pair(1, 2));
}
