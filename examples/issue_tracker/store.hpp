// The only function that depends on the kind of store. Each build links one of the files on_*.cpp.
#pragma once

#include <kvilt/database.hpp>

kvilt::Database open_database(const std::string& where);
