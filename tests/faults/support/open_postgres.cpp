#include <kvilt/postgres.hpp>

#include "openers.hpp"
kvilt::Result<kvilt::Database> open_postgres(const std::string& uri) {
    auto s = kvilt::remote::Postgres::open(uri);
    if (!s) return s.error();
    return kvilt::Database(std::move(*s));
}
