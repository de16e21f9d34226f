// Validates node lists for all partition policies, and formats them for the stored layout.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/result.hpp>

#include <charconv>
#include <string>
#include <string_view>

namespace kvilt::inline KVILT_ABI::partition::detail {

// Capacities are relative. Within these bounds, their sums stay finite and sufficiently precise.
inline constexpr double capacity_min = 1e-9;
inline constexpr double capacity_max = 1e9;
inline constexpr std::size_t location_bytes_max = 255; // the length of a rack or site name

KVILT_DECL std::string text_of(double number);

// `policy` must be a string literal. An empty list is always valid.
KVILT_DECL Result<void> check_node_list(const char* policy, const NodeList& nodes);

// Escapes all bytes as %XX, except letters, digits and -._~.
KVILT_DECL void append_escaped(std::string& to, std::string_view bytes);

KVILT_DECL bool all_plain(const NodeList& nodes);

// Formats a node list for the stored layout. Three default nodes give "nodes/3". If any node has options, every node is
// listed as capacity@rack@site, as in "nodes/3:1,2@r1@east,0.5@@west". Directories are omitted because they may change.
KVILT_DECL std::string text_of(const NodeList& nodes);

// Returns an empty string for the default node list, so that layouts written before node lists existed still match.
KVILT_DECL std::string text_unless_default(const NodeList& nodes, std::size_t count_if_none);

} // namespace kvilt::inline KVILT_ABI::partition::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/partition/node_list.ipp>
#endif
