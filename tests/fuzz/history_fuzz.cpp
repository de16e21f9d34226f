// Fuzzes the change feed: history files and subscriber positions.
#include "stores.hpp"

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    fuzz::history({data, size});
    return 0;
}
