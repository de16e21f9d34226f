// expect: kvilt: this conflict policy reconciles replicas, and the store has none.
#include <kvilt/kvilt.hpp>

struct Latest : kvilt::conflict::LastWriteWins<> {
    static constexpr kvilt::Capabilities needs{};
};

kvilt::assemble<Latest> store;
