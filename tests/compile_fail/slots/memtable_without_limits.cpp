// expect: kvilt: the Options of a memtable policy need the fields `std::size_t bytes_max` and `entries_max`
#include <kvilt/store.hpp>

struct Unlimited : kvilt::memtable::Art<> {
    using Options = kvilt::NoOptions;
    static kvilt::Result<void> validate(const Options&) { return {}; }
};

kvilt::Store<Unlimited> store;
