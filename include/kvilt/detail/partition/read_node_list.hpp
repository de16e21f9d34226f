// Parses the node list in an existing store's layout.
#pragma once

#include <kvilt/detail/partition/node_list.hpp>

#include <algorithm>
#include <charconv>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

namespace kvilt::inline KVILT_ABI::partition::detail {

// The inverse of text_of(). Returns std::nullopt if the text is malformed.
KVILT_DECL std::optional<NodeList> read_node_list(std::string_view text);

} // namespace kvilt::inline KVILT_ABI::partition::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/partition/read_node_list.ipp>
#endif
