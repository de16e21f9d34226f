// Keeps the issues in PostgreSQL, where any number of servers can share them.
#include <kvilt/postgres.hpp>

#include "store.hpp"

kvilt::Database open_database(const std::string& where) { return kvilt::remote::Postgres::open(where).value(); }
