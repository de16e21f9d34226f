// States a policy concept as a list of requirements, each with the sentence that reports its absence.
//
// A compiler explains a failed concept in dozens of lines. So each slot lists its requirements in a function,
//
//     template <class P, bool diagnose>
//     consteval bool is_log_policy() {
//         KVILT_REQUIRE("a log policy needs `...`.", requires { ... })
//         KVILT_REQUIRE(...)
//         return true;
//     }
//
// which the slot's concept evaluates silently. Only if that fails does Store evaluate it again with `diagnose` set.
#pragma once

// If the condition is false, returns false, and with `diagnose` fails to compile with `message`. The statement that
// follows is then discarded, so it may rely on the condition, and only the first unmet requirement is reported.
#define KVILT_REQUIRE(message, ...)                                                                                    \
    if constexpr (!(__VA_ARGS__)) {                                                                                    \
        static_assert(!diagnose, "kvilt: " message);                                                                   \
        return false;                                                                                                  \
    } else
