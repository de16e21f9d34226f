// Builds and splits the paths that a FileSystem takes. They are UTF-8, and separated by `/` on every system.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/core/platform.hpp>

#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// With an empty `name`, the result ends in a separator. It then names only a real directory, and not a link to one.
KVILT_DECL std::string join_path(Bytes directory, Bytes name);

// These return parts of `path`. For "a/b/c", they are "c", "a/b" and "a". Without a separator, the last two are empty.
KVILT_DECL Bytes file_name_of(Bytes path) noexcept;
KVILT_DECL Bytes directory_of(Bytes path) noexcept;
KVILT_DECL Bytes first_directory_of(Bytes path) noexcept;

// Keeps a root.
KVILT_DECL Bytes without_final_separators(Bytes path) noexcept;

// Returns "/", or on Windows also "C:/" or "//server/share/". Returns "" for a relative path.
KVILT_DECL Bytes root_of(Bytes path) noexcept;

// Returns the root of `path`, or of the current drive if it is relative.
KVILT_DECL std::string any_root(Bytes path);

// Returns a path to the same file that does not begin like `path`, so that FileSystem::open_directory() leaves it
// alone.
KVILT_DECL std::string respelled(std::string path);

// A stored path that starts with "./" is relative to the store's directory. store_path() requires is_within(), and
// load_path() returns any other path unchanged.
KVILT_DECL std::string store_path(Bytes store, Bytes path);
KVILT_DECL std::string load_path(Bytes store, Bytes stored);

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/paths.ipp>
#endif
