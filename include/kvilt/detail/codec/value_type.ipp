// The members of ShapeWithDefaults that depend on no type.
#pragma once

#include <kvilt/detail/codec/value_type.hpp>

namespace kvilt::typed {

KVILT_DECL void ShapeWithDefaults::add_struct() { defaults.emplace_back(); }

KVILT_DECL std::string& ShapeWithDefaults::add_member() { return defaults.back().emplace_back(); }

} // namespace kvilt::typed
