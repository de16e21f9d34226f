#pragma once
#include <kvilt/database.hpp>

#include <string>
// presets::Mirrored with default options, in dir/ring, with nodes dir/disk0 .. dir/disk2.
kvilt::Result<kvilt::Database> open_mirrored(const std::string& dir);
kvilt::Result<kvilt::Database> open_postgres(const std::string& uri);
