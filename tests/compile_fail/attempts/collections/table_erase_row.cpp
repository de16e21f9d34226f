// expect: this argument cannot be converted to the key type
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Users& t) {
    User u;
    t.erase(u).value();
}
