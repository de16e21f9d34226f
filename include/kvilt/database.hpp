// Database, the type-erased store. With KVILT_SEPARATE_COMPILATION, this header does not include the engine.
// docs/guides/database.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/database/handle.hpp>
#include <kvilt/table/compression_linked.hpp>

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/default_store.hpp>
#include <kvilt/detail/database/open_in_memory.hpp>
#endif

#include <kvilt/detail/core/restore_macros.def>
