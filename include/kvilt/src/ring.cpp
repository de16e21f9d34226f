// Part of kvilt::compiled: membership, placement and gossip of rings.
#include <kvilt/detail/ring/gossip/gossip_packet.ipp>
#include <kvilt/detail/ring/gossip/membership.ipp>
#include <kvilt/detail/ring/gossip/swim_protocol.ipp>
#include <kvilt/detail/ring/leader/catch_up_chunk.ipp>
#include <kvilt/detail/ring/leader/key_set.ipp>
#include <kvilt/detail/ring/leader/undone_writes.ipp>
#include <kvilt/detail/ring/open/disk_watch.ipp>
#include <kvilt/detail/ring/open/members_file.ipp>
#include <kvilt/detail/ring/open/ring_directory.ipp>
#include <kvilt/detail/ring/placement/load_plan.ipp>
#include <kvilt/detail/ring/placement/member_plan.ipp>
#include <kvilt/detail/ring/placement/member_table.ipp>
