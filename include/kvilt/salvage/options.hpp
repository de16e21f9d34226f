// The options of kvilt::salvage().
#pragma once

#include <kvilt/env/posix.hpp>

#include <string>

namespace kvilt {

/// Options of salvage().
struct SalvageOptions {
    /// The directory of an older copy of the store, such as a restored backup. It is read only if the catalogue, which
    /// has the names and types of all maps and tables, is lost. Nothing but the catalogue is taken from it.
    std::string older_copy{};
    Environment environment = Environment::system();
};

} // namespace kvilt
