// The non-template parts of SchemaWithDefaults.
#pragma once

#include <kvilt/detail/codec/value_type.hpp>

namespace kvilt::inline KVILT_ABI::detail::codec {

KVILT_DECL void SchemaWithDefaults::add_struct() { defaults.emplace_back(); }

KVILT_DECL std::string& SchemaWithDefaults::add_member() { return defaults.back().emplace_back(); }

} // namespace kvilt::inline KVILT_ABI::detail::codec
