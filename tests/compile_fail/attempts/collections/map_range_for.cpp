// expect: loop over scan() or a query
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) {
    for (const auto& [k, v] : m) static_cast<void>(k);
}
