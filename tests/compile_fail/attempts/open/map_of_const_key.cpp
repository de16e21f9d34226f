// expect: cannot be const, void, references or views
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) {
    auto m = kvilt::Map<const std::string, int>::open(db, "m").value();
    m.put("a", 1).value();
}
