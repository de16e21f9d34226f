// expect: A TTL is set with .expires_in
#include <kvilt/kvilt.hpp>

#include "../types.hpp"

void attempt(Database& db) { db.put("k", "v", {.ttl = 10min}).value(); }
