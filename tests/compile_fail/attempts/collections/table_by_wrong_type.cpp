// expect: this argument cannot be converted to the key type
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Users& t) {
    for (const User& u : t.by<&User::city>(7)) static_cast<void>(u.id);
}
