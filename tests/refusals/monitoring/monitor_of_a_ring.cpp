// expect: kvilt: a store with replicas has no monitor
#include <kvilt/monitoring.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>

using namespace kvilt;

using refused = Monitored<presets::Dynamo>;
