// Access to LevelDB's own DB::Open(), which the library built from db.cpp otherwise hides.
#pragma once

#include <leveldb/db.h>
#include <string>

namespace kvilt_leveldb {

// Opens a database in LevelDB's format.
LEVELDB_EXPORT leveldb::Status open_original(const leveldb::Options& options, const std::string& name,
                                             leveldb::DB** db);

} // namespace kvilt_leveldb
