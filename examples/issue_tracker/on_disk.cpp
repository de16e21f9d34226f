// Keeps the issues in a directory.
#include <kvilt/database.hpp>

#include "store.hpp"

kvilt::Database open_database(const std::string& where) {
    return kvilt::Database::open(where, {.sync_every_write = true, .change_feed = true, .metrics = true}).value();
}
