// expect: kvilt: a codec that a map or table uses needs a name
#include <kvilt/database/handle.hpp>
#include <kvilt/map.hpp>

struct Code {};
template <>
struct kvilt::KeyCodec<Code> {
    static void append(std::string&, const Code&);
    static Result<Code> decode(Bytes);
};

auto refused(kvilt::Database& db) { return kvilt::Map<std::pair<int, Code>, int>::open(db, "codes"); }
