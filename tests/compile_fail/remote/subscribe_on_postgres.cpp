// expect: kvilt: this kind of server has no change feed
#include <kvilt/postgres.hpp>

auto refused(kvilt::remote::Postgres& store) { return kvilt::subscribe(store); }
