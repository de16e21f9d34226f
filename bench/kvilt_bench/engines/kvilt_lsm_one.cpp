// The durable LSM store for one thread.
#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/table/lsm.hpp>

#include "kvilt.hpp"

namespace bench {

std::unique_ptr<Engine> open_lsm_one(const EngineOptions& options) {
    return open_kvilt<kvilt::Store<kvilt::memtable::Art<kvilt::threads::One>, kvilt::log::Mapped,
                                   kvilt::table::Lsm<kvilt::reads::Mapped>>>(options);
}

} // namespace bench
