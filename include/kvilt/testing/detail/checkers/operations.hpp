// Histories of client operations, which are the input of the consistency checkers. See docs/design/testing.md.
#pragma once

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <algorithm>
#include <cstddef>
#include <cstdint>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// A number that stands for a value in a history.
using ValueId = std::uint64_t;
/// The ValueId of an absent key.
inline constexpr ValueId no_value = 0;

/// The end time of an operation that has not finished.
inline constexpr std::uint64_t never_us = ~std::uint64_t{0};

/// One client operation on a key, with its timing and result.
///
/// An operation precedes another if it ended strictly before the other started. Operations with equal times count as
/// concurrent, so a test gets a stricter check if its clients pause for a microsecond between operations.
struct Operation {
    /// The type of an operation.
    enum class Kind : std::uint8_t {
        read,           ///< Reads the key.
        write,          ///< Sets the key to `value`.
        erase,          ///< Deletes the key.
        compare_and_set ///< Sets the key to `value` if it currently holds `expected`.
    };
    /// How an operation ended, from the client's point of view.
    enum class Outcome : std::uint8_t {
        ok,      ///< The operation succeeded.
        failed,  ///< The operation failed and is known to have had no effect.
        unknown, ///< The client got no response. The operation may take effect at any time after its start, or never.
    };
    std::uint32_t client = 0;    ///< The client that issued the operation.
    Kind kind = Kind::read;      ///< The type of the operation.
    ValueId value = no_value;    ///< The value that was read, or the value to be written.
    ValueId expected = no_value; ///< The value that a `compare_and_set` expects to find.
    bool swapped = true;         ///< False if a `compare_and_set` found a different value.
    std::uint64_t start_us = 0;  ///< The start time in microseconds.
    /// The end time in microseconds. If the outcome is unknown, this is when the client gave up, and checkers ignore
    /// it.
    std::uint64_t end_us = never_us;
    Outcome outcome = Outcome::ok; ///< How the operation ended.
    /// The version that the store assigned to the write, or the version of the value that the read returned. 0 if
    /// unknown.
    std::uint64_t version = 0;
    bool expires = false;   ///< Whether the written value has a TTL; see with_expiries().
    std::uint32_t site = 0; ///< The client's site in a multi-site ring; see seen_from().

    /// Returns whether the operation modifies the key if it takes effect.
    bool changes() const noexcept { return kind != Kind::read && swapped; }
    /// Returns the value of the key after the operation. Meaningful only if changes() is true.
    ValueId leaves() const noexcept { return kind == Kind::erase ? no_value : value; }
    /// Returns the latest time at which the operation can take effect: its end if it succeeded, otherwise `never_us`.
    std::uint64_t settled_us() const noexcept { return outcome == Outcome::ok ? end_us : never_us; }
    /// Returns whether this operation succeeded before `other` started.
    bool before(const Operation& other) const noexcept { return settled_us() < other.start_us; }
};

/// The history of one key.
using Operations = std::vector<Operation>;

/// Formats a value as its number, or as "nothing" for `no_value`.
inline std::string text_of(ValueId value) { return value == no_value ? "nothing" : std::to_string(value); }

/// Formats an operation, for example as "client 1 writes 7, from 10 us to 25 us".
KVILT_DECL std::string text_of(const Operation& operation);

/// Checks that `operations` is a well-formed history. If `once` is true, writing the same value twice is also an error,
/// because most checkers need to know which write a value came from.
///
/// @return A description of the problem, or an empty string.
KVILT_DECL std::string malformed(const Operations& operations, bool once);

/// The histories of several keys, indexed by key.
///
/// Keys can be checked independently, because a store is linearizable if each of its keys is (Horn and Kroening,
/// "Faster linearizability checking via P-compositionality", 2015).
using Histories = std::map<std::string, Operations, std::less<>>;

/// Calls `check(operations)` on the history of each key.
///
/// @return The first violation, prefixed with its key, or an empty string.
template <class Check>
std::string check_keys(const Histories& histories, Check&& check) {
    for (const auto& [key, operations] : histories)
        if (std::string violation = check(operations); !violation.empty()) return "key \"" + key + "\": " + violation;
    return {};
}

/// Records histories while a test runs. An operation that is never finished keeps the outcome `unknown`. Not
/// thread-safe.
class Recorder {
public:
    /// A handle to a recorded operation. It stays valid for the lifetime of the recorder.
    struct Ticket {
        Operations* operations = nullptr; ///< The history that contains the operation.
        std::size_t index = 0;            ///< The position of the operation in that history.
        /// Returns the operation.
        Operation& operator*() const noexcept { return (*operations)[index]; }
        /// Gives access to the fields of the operation.
        Operation* operator->() const noexcept { return &(*operations)[index]; }
    };

    /// Records that `operation` started on `key` at time `now_us`. Fill in its arguments now, and its results later
    /// through the returned ticket.
    KVILT_DECL Ticket begin(const std::string& key, Operation operation, std::uint64_t now_us);

    /// Records the outcome and end time of an operation. The caller stores any other results in `*ticket`.
    KVILT_DECL static void finish(Ticket ticket, Operation::Outcome outcome, std::uint64_t now_us) noexcept;

    /// Returns the histories recorded so far.
    const Histories& histories() const noexcept { return histories_; }

private:
    Histories histories_;
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/testing/detail/checkers/operations.ipp>
#endif
