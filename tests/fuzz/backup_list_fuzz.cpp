// Fuzzes the file lists of backups.
#include "stores.hpp"

int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    fuzz::backup_lists({data, size});
    return 0;
}
