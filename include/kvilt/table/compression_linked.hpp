// Includes the compression policies that compression::Linked names.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/compression.hpp>

#ifdef KVILT_WITH_LZ4
#include <kvilt/table/compression_lz4.hpp>
#endif
#ifdef KVILT_WITH_ZSTD
#include <kvilt/table/compression_zstd.hpp>
#endif

#include <kvilt/detail/core/restore_macros.def>
