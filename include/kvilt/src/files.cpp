// Part of kvilt::compiled: manifests, store directories and WAL files.
#include <kvilt/detail/engine/manifest.ipp>
#include <kvilt/detail/engine/manifest_state.ipp>
#include <kvilt/detail/engine/node_owner.ipp>
#include <kvilt/detail/engine/read/skipped_keys.ipp>
#include <kvilt/detail/engine/space/reserved_space.ipp>
#include <kvilt/detail/engine/space/space_manager.ipp>
#include <kvilt/detail/engine/store_copies.ipp>
#include <kvilt/detail/engine/store_directory.ipp>
#include <kvilt/detail/log/frame_index.ipp>
#include <kvilt/detail/log/recovery_analysis.ipp>
#include <kvilt/detail/log/segment_file.ipp>
#include <kvilt/detail/log/segment_table.ipp>
#include <kvilt/detail/log/verify_frames.ipp>
