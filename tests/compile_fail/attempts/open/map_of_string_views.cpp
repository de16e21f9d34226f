// expect: cannot be const, void, references or views
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    auto m = kvilt::Map<std::string_view, int>::open(db, "m").value();
    for (const auto& [k, v] : m.scan()) static_cast<void>(k);
}
