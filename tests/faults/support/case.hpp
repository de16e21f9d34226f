// Shared by all cases: a scratch directory and a one-line verdict.
#pragma once

#include <cstdio>
#include <cstdlib>
#include <filesystem>
#include <string>
#include <utility>

// Ends the program with what was expected and what came instead, unless `holds`.
inline void expect(bool holds, const std::string& expected, const std::string& got) {
    if (holds) return;
    std::printf("expected %s; got %s\n", expected.c_str(), got.c_str());
    std::fflush(stdout);
    std::_Exit(1); // no destructors: the store may be in any state
}

// Returns the value of a call that must succeed.
template <class Result>
auto expect(Result result, const std::string& expected) {
    expect(result.ok(), expected, result.ok() ? std::string() : result.error().message());
    return *std::move(result);
}

// The directory that the program was given, made anew and empty.
inline std::filesystem::path scratch(int argc, char** argv) {
    expect(argc == 2, "a directory, which will be emptied, as the only argument",
           std::to_string(argc - 1) + " arguments");
    const std::filesystem::path directory = std::filesystem::absolute(argv[1]);
    std::filesystem::remove_all(directory);
    std::filesystem::create_directories(directory);
    return directory;
}
