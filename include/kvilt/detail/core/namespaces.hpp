// Which names each of the library's namespaces sees without qualification.
// docs/reference/stability.md
#pragma once

#include <kvilt/version.hpp>

// Private code sees the extension interfaces. No directive makes a private name visible in a namespace
// that a program would name in a using-directive of its own.
namespace kvilt::inline KVILT_ABI {

namespace ext {}

// clang-format off
namespace detail { using namespace ext; }

namespace compose::detail { using namespace kvilt::detail; }
namespace conflict::detail { using namespace kvilt::detail; }
namespace log::detail { using namespace kvilt::detail; }
namespace memtable::detail { using namespace kvilt::detail; }
namespace partition::detail { using namespace kvilt::detail; }
namespace table::detail { using namespace kvilt::detail; }
// clang-format on

} // namespace kvilt::inline KVILT_ABI
