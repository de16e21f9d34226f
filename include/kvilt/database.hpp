// kvilt::Database: a store whose type names no policy. With KVILT_SEPARATE_COMPILATION, this header includes no engine.
// docs/guides/database.md
#pragma once

#include <kvilt/database/handle.hpp>

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/default_store.hpp>
#endif
