// The operations that clients performed on one key, with their results: the input of the history checkers.
// docs/design/testing.md
#pragma once

#include <kvilt/detail/core/platform.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::sim {

// Values are represented by numbers.
using ValueId = std::uint64_t;
inline constexpr ValueId no_value = 0; // the key is absent

inline constexpr std::uint64_t never_us = ~std::uint64_t{0};

// An operation is before another if it ended earlier than the other began. At equal times the two overlap, so a
// simulation that lets its clients wait a microsecond between operations is checked more strictly.
struct Operation {
    enum class Kind : std::uint8_t { read, write, erase, compare_and_set };
    enum class Outcome : std::uint8_t {
        ok,      // answered
        failed,  // failed, and certainly had no effect
        unknown, // no answer: it may take effect at any time after its start, or never
    };
    std::uint32_t client = 0;
    Kind kind = Kind::read;
    ValueId value = no_value;    // read: the value found; write, compare_and_set: the new value
    ValueId expected = no_value; // compare_and_set: the value that must be there before
    bool swapped = true;         // compare_and_set: false if another value was there
    std::uint64_t start_us = 0;
    std::uint64_t end_us = never_us; // of an unknown operation: when its client gave up; the checkers ignore it
    Outcome outcome = Outcome::ok;
    // The version by which the store orders writes: of the write, or of the value that a read found. 0 if unknown.
    std::uint64_t version = 0;
    bool expires = false; // write: the value has a deadline, and vanishes at some time: see testing/checkers/expiry.hpp
    std::uint32_t site = 0; // in a ring with several sites: see testing/sim/ring/sites.hpp

    bool changes() const noexcept { return kind != Kind::read && swapped; }
    // The value after the operation, if it changes something.
    ValueId leaves() const noexcept { return kind == Kind::erase ? no_value : value; }
    // After this time the operation can have no new effect.
    std::uint64_t settled_us() const noexcept { return outcome == Outcome::ok ? end_us : never_us; }
    bool before(const Operation& other) const noexcept { return settled_us() < other.start_us; }
};

using Operations = std::vector<Operation>;

inline std::string text_of(ValueId value) { return value == no_value ? "nothing" : std::to_string(value); }

// "client 1 writes 7, from 10 us to 25 us".
KVILT_DECL std::string text_of(const Operation& operation);

// Returns a sentence if this is no valid history, otherwise an empty string. With `once`, a value that is written twice
// is invalid too: most checkers must know which write a value came from.
KVILT_DECL std::string malformed(const Operations& operations, bool once);

// The histories of many keys. If each key is linearizable, so is the store (P-compositionality: Horn and Kroening,
// "Faster linearizability checking via P-compositionality", 2015).
using Histories = std::map<std::string, Operations, std::less<>>;

// Calls `check(operations)` for each key. Returns the first violation with its key, or an empty string.
template <class Check>
std::string check_keys(const Histories& histories, Check&& check) {
    for (const auto& [key, operations] : histories)
        if (std::string violation = check(operations); !violation.empty()) return "key \"" + key + "\": " + violation;
    return {};
}

// Records histories while they happen. An operation that is never finished stays unknown.
class Recorder {
public:
    struct Ticket {
        Operations* operations = nullptr;
        std::size_t index = 0;
        Operation& operator*() const noexcept { return (*operations)[index]; }
        Operation* operator->() const noexcept { return &(*operations)[index]; }
    };

    // `operation` holds what is known at its start. Tickets are valid as long as the recorder exists.
    KVILT_DECL Ticket begin(const std::string& key, Operation operation, std::uint64_t now_us);

    // The caller stores the results in `*ticket`.
    KVILT_DECL static void finish(Ticket ticket, Operation::Outcome outcome, std::uint64_t now_us) noexcept;

    const Histories& histories() const noexcept { return histories_; }

private:
    Histories histories_;
};

} // namespace kvilt::sim

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/checkers/operations.ipp>
#endif
