// Changes the rows of a collection without the application that wrote them.
//
// Invariants:
//   1. A row, its index entries and the table's id sequence change in one commit, after all checks have passed.
//   2. The entries of a row have the row's deadline.
//   3. Old entries that the tool cannot compute are found by scanning the index.
//   4. New entries that it cannot compute are never guessed. Either their inputs are unchanged, or the same commit
//      disables the index. The application then rebuilds it in open(), as it does after a salvage.
#pragma once

#include "collection.hpp"
#include "commands.hpp"

namespace tool {

struct RowWriter {
    // Locks the store. Fails with Errc::incompatible if the collection must be left to the application.
    static kvilt::Result<RowWriter> open(const std::string& directory, const std::string& name,
                                         const WriteChoices& choices);

    // Creates, replaces or erases a row. `before` is the stored row, and `after` has the same key. Fails with
    // Errc::exists if a unique index would have a duplicate.
    kvilt::Result<void> write(const std::optional<Pair>& before, const std::optional<Pair>& after);

    std::unique_ptr<Store> store;
    Collection rows;
    WriteChoices choices;
    std::optional<std::string> position_key{}; // set if the store is a replica that follows a change feed
};

} // namespace tool
