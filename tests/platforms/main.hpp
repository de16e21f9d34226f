// The main() of a test program that also serves as its own child process. Include it once.
#pragma once

#include <doctest/doctest.h>

#include "process.hpp"
#include <exception>

int main(int count, char** words) {
    if (count < 2 || words[1] != std::string("--child")) return doctest::Context(count, words).run();
    try {
        return platforms::run_child({words + 2, words + count});
    } catch (const std::exception& error) {
        std::fprintf(stderr, "%s\n", error.what());
        return 2;
    }
}
