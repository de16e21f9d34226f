// The HTTP interface of the issue tracker.
#pragma once

#include "tracker.hpp"

namespace httplib {
class Server;
} // namespace httplib

void add_handlers(httplib::Server& server, Tracker& tracker);

// Throws std::invalid_argument if `body` is not a JSON object with fields of the right types.
Edit parse_edit(const std::string& body);
std::string json_of(const Issue& issue);
std::string json_of(const Page& page);
std::string json_of(const std::vector<Update>& updates);
