// expect: kvilt: a partition policy needs `std::string Map::layout() const`.
#include <kvilt/partition/single.hpp>
#include <kvilt/testing/laws/partition.hpp>

struct Nameless : kvilt::partition::Single {
    struct Map : Single::Map {
        using Single::Map::Map;
        std::string layout(); // not const
    };
};

const std::string broken = kvilt::testing::laws::check_partition<Nameless>();
