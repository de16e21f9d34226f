// expect: loop over scan()
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    for (const auto& [k, v] : db) static_cast<void>(k);
}
