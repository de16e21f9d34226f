// Part of kvilt::compiled: text formatting of metrics and statistics.
#include <kvilt/monitoring/metrics.ipp>
#include <kvilt/ring/metrics.ipp>
