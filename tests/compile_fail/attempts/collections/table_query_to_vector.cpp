// expect: call page().value().rows
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Users& t) { std::vector<User> v = t.by<&User::city>("Oslo"); }
