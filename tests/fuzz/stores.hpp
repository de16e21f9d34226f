// Fuzzes the files of whole stores: edits them, and then uses the store as an application would. Any call may fail;
// none may crash, hang or allocate without bound. The targets share one object file because stores compile slowly.
#pragma once

#include "input.hpp"

namespace fuzz {

// Edits the files whose names begin with one of `prefixes` in one of several stores, which it then either
// salvages, or opens, reads, writes, compacts and reopens.
void store_files(Input input, std::initializer_list<std::string_view> prefixes);

// Like store_files(), for the marker that a bulk load has left in a sharded store.
void load_marker(Input input);

// Edits the history files of a sharded store and a subscriber's position, then reads the change feed.
void history(Input input);

// Edits the lists of files in a backup directory, then lists, verifies, restores, adds and removes backups.
void backup_lists(Input input);

} // namespace fuzz
