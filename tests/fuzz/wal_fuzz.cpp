// Fuzzes WAL recovery.
#include "stores.hpp"

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    fuzz::store_files({data, size}, {"log-"});
    return 0;
}
