// Finds the rows that a command line names, by their primary key or through an index.
#pragma once

#include "collection.hpp"
#include "commands.hpp"
#include <functional>

namespace tool {

// Reads a command-line argument as a value of `type`. Strings and times need no quotes, unless `is_json` is set.
// `place` names the argument in an error message.
kvilt::Result<Json> parse_argument(const std::string& place, const std::string& text, const SchemaPart& type,
                                   bool is_json);

std::vector<std::string> split_at(char separator, const std::string& text);

using RowVisitor = std::function<kvilt::Result<void>(const Cursor& row)>;

// Visits each selected row once. Fails with Errc::not_found if there is none.
kvilt::Result<void> look_up(const StoreReader& store, const Collection& rows, const Selection& selection,
                            const RowVisitor& visit);

} // namespace tool
