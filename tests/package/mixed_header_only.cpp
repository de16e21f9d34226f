// The header-only half of mixed_main.cpp. It is optimized, so it inlines its own copies of the library's functions.
#include <kvilt/env/system.hpp>

#ifdef KVILT_SEPARATE_COMPILATION
#error "kvilt::kvilt must not define KVILT_SEPARATE_COMPILATION"
#endif

kvilt::FileSystem* files_of_header_only_file() { return kvilt::Environment::system().files; }

bool header_only_file_can_lock(const std::string& directory) {
    return kvilt::detail::PosixFileSystem().lock(directory, kvilt::LockMode::exclusive).has_value();
}
