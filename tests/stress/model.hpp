// The model of one worker's data. Only that worker writes it, so its history is a sequence of States.
#pragma once

#include "random.hpp"
#include <array>
#include <charconv>
#include <source_location>
#include <stdexcept>
#include <string>

namespace stress {

inline void require(bool holds, std::string_view complaint, std::source_location at = std::source_location::current()) {
    if (holds) return;
    throw std::runtime_error(std::string(complaint) + " (" + at.file_name() + ":" + std::to_string(at.line()) + ")");
}

inline constexpr unsigned workers = 6;
inline constexpr unsigned slots = 128; // enough for a range erase to write a range tombstone

// A worker has `slots` keys in each space: among the plain keys, in a map of its own, and in a shared table.
enum Space : unsigned { plain, map, table, spaces };

// Identifies one write, and determines its value and its TTL.
using Stamp = unsigned;
inline constexpr Stamp absent = 0;

enum class Ttl : unsigned { none = 1, distant, imminent };
inline Stamp make_stamp(unsigned serial, Ttl ttl) { return serial * 4 + static_cast<unsigned>(ttl); }
inline Ttl ttl_of(Stamp stamp) { return static_cast<Ttl>(stamp % 4); }

// Most values are short, and a few are larger than an SSTable block.
inline std::string value_of(Stamp stamp) {
    static const std::string letters = [] {
        Random random(1);
        std::string text;
        while (text.size() < 50'000) text.append(1 + random.below(12), static_cast<char>(random.next()));
        return text;
    }();
    const unsigned hash = stamp * 2'654'435'761U >> 8;
    return std::to_string(stamp) + ":" + letters.substr(hash % 9'973, hash % (hash % 61 == 0 ? 40'000 : 400));
}

inline unsigned leading_number(std::string_view text) {
    unsigned number = 0;
    std::from_chars(text.data(), text.data() + text.size(), number);
    return number;
}

inline Stamp stamp_in(std::string_view value) {
    const Stamp stamp = leading_number(value);
    require(value == value_of(stamp), "read a value that nobody wrote");
    return stamp;
}

using Slots = std::array<Stamp, slots>;

struct State {
    std::array<Slots, spaces> stamps{};
    unsigned transfers = 0; // the worker's transactions on the shared accounts
};

// Describes the first difference, or returns an empty string. A value with an imminent TTL may already be gone.
inline std::string difference(const State& found, const State& expected) {
    const auto versus = [](unsigned is, unsigned wanted) {
        return " is " + std::to_string(is) + " instead of " + std::to_string(wanted);
    };
    if (found.transfers != expected.transfers) return "transfer count" + versus(found.transfers, expected.transfers);
    for (const Space space : {plain, map, table}) {
        if (found.stamps[space] == expected.stamps[space]) continue;
        for (unsigned slot = 0; slot < slots; ++slot) {
            const Stamp is = found.stamps[space][slot], wanted = expected.stamps[space][slot];
            if (is == wanted || (is == absent && ttl_of(wanted) == Ttl::imminent)) continue;
            return std::array{"plain key ", "map key ", "row "}[space] + std::to_string(slot) + versus(is, wanted);
        }
    }
    return {};
}

} // namespace stress
