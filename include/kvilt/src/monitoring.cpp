// Part of kvilt::compiled: the text forms of metrics and statistics.
#include <kvilt/monitoring/metrics.ipp>
