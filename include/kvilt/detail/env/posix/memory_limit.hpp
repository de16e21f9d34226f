// Finds out how much memory Linux lets this process use.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/core/platform.hpp>

#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::detail {

// Returns the start of a file, or an empty string if it cannot be read.
using ReadSystemFile = FunctionRef<std::string(const std::string& path)>;

// Returns the smallest of the machine's memory and the limits of the process's control groups (version 1 or 2) and
// their ancestors, in bytes. Returns the largest value of the type if none of them can be read.
KVILT_DECL std::uint64_t find_memory_limit(ReadSystemFile read);

} // namespace kvilt::inline KVILT_ABI::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/env/posix/memory_limit.ipp>
#endif
