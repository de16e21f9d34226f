// Fuzzes the manifest and the other metadata files of a store.
#include "stores.hpp"

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    fuzz::store_files({data, size}, {"manifest-", "CURRENT", "CLOCK"});
    return 0;
}
