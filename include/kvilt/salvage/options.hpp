// The options of kvilt::salvage().
#pragma once

#include <kvilt/env/posix.hpp>

#include <string>

namespace kvilt {

/// Options for salvage().
struct SalvageOptions {
    /// The directory of an older copy of the store, such as a restored backup, or empty if there is none.
    ///
    /// salvage() uses this copy only if the catalogue, which records the names and types of all maps and tables, is
    /// lost. No other data is taken from it.
    std::string older_copy{};
    /// The file system and other system services to use.
    Environment environment = Environment::system();
};

} // namespace kvilt
