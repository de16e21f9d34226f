// expect: kvilt: this store measures nothing
#include <kvilt/monitoring.hpp>

using namespace kvilt;

auto refused(const Store<>& store) { return metrics_of(store); }
