// Everything that a custom table policy needs. See ext::TablePolicy and
// docs/policies/table.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/table/custom/custom_tables.hpp>
#include <kvilt/env/system.hpp> // the default environment
#include <kvilt/table/concept.hpp>
#include <kvilt/table/file_access.hpp>

#include <kvilt/detail/core/restore_macros.def>
