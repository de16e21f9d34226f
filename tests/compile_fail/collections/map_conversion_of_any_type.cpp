// expect: kvilt: a migration function must take one parameter of an explicit type
#include <kvilt/map.hpp>
#include <kvilt/store.hpp>

struct Link {
    std::string target;
};

auto refused(kvilt::Store<>& store) {
    return kvilt::Map<std::string, Link>::open(store, "links",
                                               kvilt::migration<1>([](const auto& old) { return Link{old.url}; }));
}
