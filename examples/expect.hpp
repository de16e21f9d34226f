// The examples double as tests: expect() prints a claim, and exits with a failure status if the claim is false.
#pragma once

#include <cstdio>
#include <cstdlib>

inline void expect(bool holds, const char* claim) {
    std::printf("%s %s\n", holds ? "ok    " : "FAILED", claim);
    if (!holds) std::exit(EXIT_FAILURE);
}
