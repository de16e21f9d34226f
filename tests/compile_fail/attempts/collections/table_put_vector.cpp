// expect: takes one row, which contains its key
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Users& t) {
    std::vector<User> v;
    t.put(v).value();
}
