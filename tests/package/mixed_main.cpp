// Checks that a file linked with kvilt::compiled and a header-only file share the library's process-wide state.
#include <kvilt/database.hpp>
#include <kvilt/env/system.hpp>

#ifndef KVILT_SEPARATE_COMPILATION
#error "kvilt::compiled must define KVILT_SEPARATE_COMPILATION"
#endif

kvilt::FileSystem* files_of_header_only_file();
bool header_only_file_can_lock(const std::string& directory);

int main() {
    if (files_of_header_only_file() != kvilt::Environment::system().files) return 1;
    auto db = kvilt::Database::open("mixed").value();
    db.put("key", "value").value();
    if (db.get("key").value() != "value" || header_only_file_can_lock("mixed")) return 1;
    return db.close() && header_only_file_can_lock("mixed") ? 0 : 1;
}
