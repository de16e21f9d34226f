// expect: kvilt: prefix() takes one string
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

using Files = kvilt::Map<std::pair<std::string, std::string>, int, kvilt::Store<>>;

auto refused(const Files& files) { return files.query().prefix({"ann", "do"}); }
