// expect: kvilt: copy() and compare() take whole stores
#include <kvilt/copy.hpp>
#include <kvilt/database/handle.hpp>

using namespace kvilt;

auto refused(Database& from, Database& to) {
    auto snapshot = from.snapshot();
    return copy(snapshot, to);
}
