// Seeded random choices. Each thread has its own generator.
#pragma once

#include <chrono>
#include <cstdint>
#include <initializer_list>
#include <random>
#include <thread>

namespace stress {

class Random {
public:
    explicit Random(std::uint64_t seed) : engine_(seed) {}

    std::uint64_t next() { return engine_(); }
    unsigned below(unsigned end) { return static_cast<unsigned>(next() % end); }
    bool one_in(unsigned n) { return below(n) == 0; }
    template <class T>
    T pick(std::initializer_list<T> choices) {
        return choices.begin()[next() % choices.size()];
    }
    void sleep_up_to(std::chrono::nanoseconds longest) { std::this_thread::sleep_for(longest * below(1000) / 1000); }

private:
    std::mt19937_64 engine_;
};

} // namespace stress
