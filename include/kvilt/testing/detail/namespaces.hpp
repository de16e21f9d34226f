// The names that the test kit sees without qualification. Only the test kit declares kvilt::testing, because that name
// is ambiguous in a program that has `using namespace kvilt` and uses GoogleTest.
#pragma once

#include <kvilt/detail/core/namespaces.hpp>

namespace kvilt::inline KVILT_ABI {

// clang-format off
namespace testing { using namespace ext; }
namespace testing::laws::detail { using namespace kvilt::detail; }
namespace testing::sim::detail { using namespace kvilt::detail; }
// clang-format on

} // namespace kvilt::inline KVILT_ABI
