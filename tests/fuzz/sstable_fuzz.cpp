// Fuzzes SSTables: footer, properties, index, filters and blocks.
#include "stores.hpp"

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    fuzz::store_files({data, size}, {"table-"});
    return 0;
}
