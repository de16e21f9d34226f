// expect: scan() takes a range of keys
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    for (const auto& [k, v] : db.scan("user:")) static_cast<void>(k);
}
