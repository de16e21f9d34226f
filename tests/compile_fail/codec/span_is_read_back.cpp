// expect: kvilt: a span does not own its bytes
#include <kvilt/codec/byte_span.hpp>
#include <kvilt/database/handle.hpp>

auto refused(kvilt::Database& db) { return db.get<std::span<const std::byte>>("key"); }
