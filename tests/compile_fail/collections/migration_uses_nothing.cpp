// expect: kvilt: a migration that uses no collection must say so with uses(kvilt::plain_keys)
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>
#include <kvilt/transaction.hpp>

using namespace kvilt;

int to_key(int n, Transaction<>& t);

auto refused() { return migration<1>(to_key).uses(); }
