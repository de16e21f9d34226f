// Part of kvilt::compiled: salvage of damaged stores.
#include <kvilt/detail/salvage/catalogue_repair.ipp>
#include <kvilt/detail/salvage/inventory.ipp>
#include <kvilt/detail/salvage/log_scanner.ipp>
#include <kvilt/detail/salvage/salvager.ipp>
#include <kvilt/detail/salvage/shard_reader.ipp>
#include <kvilt/detail/salvage/shard_writer.ipp>
#include <kvilt/detail/salvage/table_scanner.ipp>
