// expect: kvilt: testing this result is ambiguous
#include <kvilt/database.hpp>

bool refused(kvilt::Database& db) { return db.get("missing").has_value(); }
