// expect: kvilt: this BasicDatabase may hide data that a copy must preserve
#include <kvilt/copy.hpp>
#include <kvilt/database/handle.hpp>

using namespace kvilt;

auto refused(BasicDatabase<Capability::ordered_keys>& from, Database& to) { return copy(from, to); }
