// The durable LSM store with blocks compressed by Zstandard.
#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/table/compression_zstd.hpp>
#include <kvilt/table/lsm.hpp>

#include "kvilt.hpp"

namespace bench {

std::unique_ptr<Engine> open_lsm_zstd(const EngineOptions& options) {
    return open_kvilt<kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Mapped,
                                   kvilt::table::Lsm<kvilt::compression::Zstd, kvilt::reads::Cached>>>(options);
}

} // namespace bench
