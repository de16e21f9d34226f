// Part of kvilt::compiled: text formatting of metrics and statistics.
#include <kvilt/monitoring/metrics.ipp>
