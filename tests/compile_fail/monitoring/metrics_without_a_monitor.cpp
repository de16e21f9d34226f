// expect: kvilt: this store does not collect metrics
#include <kvilt/monitoring.hpp>

using namespace kvilt;

auto refused(const Store<>& store) { return metrics_of(store); }
