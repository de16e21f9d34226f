// expect: kvilt: a replicated store reports no events
#include <kvilt/monitoring.hpp>
#include <kvilt/ring.hpp>
#include <kvilt/ring/presets.hpp>

using namespace kvilt;

using refused = Monitored<presets::Dynamo, void (*)(const Event&)>;
