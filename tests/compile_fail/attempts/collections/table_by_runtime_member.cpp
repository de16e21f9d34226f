// expect: by() takes the indexed fields as template arguments
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Users& t) {
    for (const User& u : t.by(&User::city, "Oslo")) static_cast<void>(u.id);
}
