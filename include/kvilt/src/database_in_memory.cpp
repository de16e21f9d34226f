// Part of kvilt::compiled: Database::open_in_memory().
#include <kvilt/detail/database/open_in_memory.hpp>

template kvilt::Result<kvilt::Database> kvilt::Database::open_in_memory_with<>(const kvilt::DatabaseOptions&,
                                                                               const kvilt::compression::Codecs&);
