// Part of kvilt::compiled: SSTable formats and compaction picking.
#include <kvilt/detail/table/builder.ipp>
#include <kvilt/detail/table/compaction/erased_files.ipp>
#include <kvilt/detail/table/compaction/picker.ipp>
#include <kvilt/detail/table/compaction/reclaimer.ipp>
#include <kvilt/detail/table/custom/paged_file.ipp>
#include <kvilt/detail/table/file_parts.ipp>
#include <kvilt/detail/table/format.ipp>
#include <kvilt/detail/table/index.ipp>
#include <kvilt/detail/table/reads/mapped_blocks.ipp>
#include <kvilt/detail/table/sort_records.ipp>
#include <kvilt/detail/table/verify_checksums.ipp>
#include <kvilt/detail/table/write_behind.ipp>
#include <kvilt/table/options.ipp>
