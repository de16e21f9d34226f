#include <kvilt/postgres.hpp>

#include "open.hpp"

kvilt::Result<kvilt::Database> databases::open_postgres(const kvilt::remote::postgres::Options& options) {
    KVILT_TRY_ASSIGN(store, kvilt::remote::Postgres::open(options));
    return kvilt::Database(std::move(store));
}
