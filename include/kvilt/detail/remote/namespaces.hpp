// The names that the clients of remote stores see without qualification.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>

namespace kvilt::inline KVILT_ABI {

// clang-format off
namespace remote::ext {}
namespace remote::detail { using namespace kvilt::detail; using namespace kvilt::remote::ext; }
namespace remote::etcd::detail { using namespace kvilt::remote::detail; }
namespace remote::postgres::detail { using namespace kvilt::remote::detail; }
namespace remote::redis::detail { using namespace kvilt::remote::detail; }
// clang-format on

} // namespace kvilt::inline KVILT_ABI
