// Fuzzes the file with which recovery rolls back a sharded bulk load.
#include "stores.hpp"

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    fuzz::load_marker({data, size});
    return 0;
}
