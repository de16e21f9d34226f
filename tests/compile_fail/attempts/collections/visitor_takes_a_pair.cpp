// expect: this visitor has the wrong parameters
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Stock& m) {
    m.scan().for_each([](const auto& e) { static_cast<void>(e.first); }).value();
}
