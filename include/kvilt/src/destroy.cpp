// Part of kvilt::compiled: destroy().
#include <kvilt/detail/admin/destroy.ipp>
