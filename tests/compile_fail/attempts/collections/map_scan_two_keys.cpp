// expect: call query().between(low, high)
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(People& m) {
    for (const auto& [k, v] : m.scan(1, 10)) static_cast<void>(k);
}
