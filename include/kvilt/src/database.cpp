// Part of kvilt::compiled: the store that Database::open() opens.
#include <kvilt/default_store.hpp>

template kvilt::Result<kvilt::Database> kvilt::Database::open_with<>(const std::string&, const kvilt::DatabaseOptions&,
                                                                     const kvilt::compression::Codecs&);
