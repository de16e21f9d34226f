// Part of kvilt::compiled: the layouts of partitioning policies.
#include <kvilt/detail/partition/node_list.ipp>
#include <kvilt/detail/partition/read_node_list.ipp>
#include <kvilt/detail/partition/slot_assignment.ipp>
#include <kvilt/detail/partition/slot_table.ipp>
#include <kvilt/partition/range.ipp>
#include <kvilt/partition/ring.ipp>
#include <kvilt/partition/topology.ipp>
