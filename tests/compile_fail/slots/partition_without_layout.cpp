// expect: kvilt: a partition policy needs `std::string Map::layout() const`.
#include <kvilt/store.hpp>

struct Nameless : kvilt::partition::Single {
    struct Map : Single::Map {
        using Single::Map::Map;
        std::string layout(); // not const
    };
};

kvilt::assemble<Nameless> store;
