// Part of kvilt::compiled: the control plane of rings.
#include <kvilt/detail/ring/maintenance/control_plane.ipp>
#include <kvilt/detail/ring/restore/restore_plan.ipp>
