// expect: loop over scan() or a query
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Users& t) {
    for (const User& u : t) static_cast<void>(u.id);
}
