// The tool's operating system calls, other than those that access a store's files.
#pragma once

#include <cstdint>
#include <cstdio>
#include <string>
#include <vector>

namespace tool {

// Returns the command line in UTF-8.
std::vector<std::string> arguments_of(int count, char** words);

// Makes the standard streams pass every byte unchanged, and a console show them as UTF-8.
void use_binary_streams();

bool is_terminal(std::FILE* stream);

// If standard output is an empty file, takes away the permissions that `mode` lacks. On Windows, a file inherits its
// permissions from its directory.
void restrict_new_output(std::uint32_t mode);

void raise_open_file_limit();

// Returns an absolute path without symbolic links and `..`, as far as it exists.
std::string real_path(const std::string& path);

} // namespace tool
