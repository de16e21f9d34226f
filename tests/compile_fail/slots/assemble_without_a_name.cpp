// expect: kvilt: a policy needs `static constexpr std::string_view name`.
#include <kvilt/store.hpp>

struct Nameless {
    static constexpr kvilt::Slot slot = kvilt::Slot::partition;
};

kvilt::assemble<Nameless> store;
