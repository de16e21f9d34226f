// The table policy for a log-structured merge (LSM) tree.
// See docs/policies/table.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/table/lsm_of.hpp>
#include <kvilt/env/system.hpp> // the default environment

namespace kvilt::inline KVILT_ABI::table {

/// A log-structured merge (LSM) tree, for data sets that are larger than memory.
///
/// Full memtables are flushed to sorted files (SSTables), which background compactions then merge. The template takes
/// at most one argument from each row of this table, in any order; the order does not affect the resulting type.
///
/// | Component | Default | Alternatives |
/// | --- | --- | --- |
/// | Compaction | compaction::Lazy | compaction::Leveled, compaction::Tiered, compaction::Fluid |
/// | Filter | filter::Locator | filter::Bloom, filter::None |
/// | Compression | compression::None | compression::Lz4, compression::Zstd, compression::Selectable |
/// | Reads | reads::Cached | reads::Mapped, which excludes compression; reads::Mixed |
///
/// The options are table::Options. The components are a closed set, because the file format records them. For another
/// format, write a table policy: see ext::TablePolicy.
///
/// You can reopen a store with different components, as long as it can still decompress the existing files.
template <class... Parts>
using Lsm = typename detail::LsmParts<Parts...>::type;

} // namespace kvilt::inline KVILT_ABI::table

#include <kvilt/detail/core/restore_macros.def>
