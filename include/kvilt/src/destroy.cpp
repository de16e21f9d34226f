// Part of kvilt::compiled: destroy().
#include <kvilt/destroy.ipp>
