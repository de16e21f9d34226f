// Part of kvilt::compiled: the instantiations that headers list with KVILT_PRECOMPILED.
#define KVILT_INSTANTIATE_TEMPLATES

#include <kvilt/core/storage/epoch.hpp>
#include <kvilt/detail/engine/health.hpp>
#include <kvilt/detail/engine/read/empty_ranges.hpp>
#include <kvilt/detail/engine/read/hazard_pointers.hpp>
#include <kvilt/detail/engine/read/snapshots.hpp>
#include <kvilt/detail/engine/space/reserved_space.hpp>
#include <kvilt/detail/engine/write/version_copies.hpp>
#include <kvilt/detail/engine/write/write_gate.hpp>
#include <kvilt/detail/memtable/art_index.hpp>
#include <kvilt/detail/memtable/hash_index.hpp>
#include <kvilt/log/mapped.hpp>
#include <kvilt/log/none.hpp>
#include <kvilt/log/written.hpp>
#include <kvilt/table/lsm.hpp>
