// Sequential specifications for the linearizability checker. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/operations.hpp>

#include <concepts>
#include <optional>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// The sequential specification that LinearizabilityChecker compares a history with.
///
/// You can model any object whose operations and responses fit the fields of an Operation. A model defines a `State`
/// type, which is equality comparable and cheap to copy, and these static functions:
///
/// - `initial()` returns the initial state.
/// - `fingerprint(state)` returns a 64-bit hash of a state.
/// - `after(state, op)` returns the state after `op`. It returns `std::nullopt` if the response of `op` is impossible
///   in this state, or if `op` got no response and would change nothing.
/// - `observes(op)` returns true if `op` succeeded and never changes the state.
/// - `matters(op, all)` returns false if `op` got no response and no other operation can have seen its effect.
///
/// Two optional functions, both returning `std::optional<State>`, speed up the search:
///
/// - `needs(op)` returns the only state in which the response of `op` is valid.
/// - `leaves(op)` returns the state after `op` if it does not depend on the previous state.
template <class M>
concept SequentialModel = requires(const typename M::State& state, const Operation& operation, const Operations& all) {
    { M::initial() } -> std::same_as<typename M::State>;
    { M::fingerprint(state) } -> std::same_as<std::uint64_t>;
    { M::after(state, operation) } -> std::same_as<std::optional<typename M::State>>;
    { M::observes(operation) } -> std::same_as<bool>;
    { M::matters(operation, all) } -> std::same_as<bool>;
    { state == state } -> std::convertible_to<bool>;
};

/// The default SequentialModel: a register that supports read, write, erase and compare-and-set.
struct RegisterModel {
    using State = ValueId; ///< The current value of the register.

    /// Returns the initial state, in which the key is absent.
    static State initial() noexcept { return no_value; }
    /// Returns the value itself as its hash.
    static std::uint64_t fingerprint(State state) noexcept { return state; }

    /// Returns the state after `operation`, or `std::nullopt` if its response is impossible in `state`.
    static std::optional<State> after(State state, const Operation& operation) noexcept {
        const bool answered = operation.outcome == Operation::Outcome::ok;
        switch (operation.kind) {
        case Operation::Kind::read:
            return state == operation.value ? std::optional(state) : std::nullopt;
        case Operation::Kind::compare_and_set:
            if ((state == operation.expected) != (operation.swapped || !answered)) return std::nullopt;
            return operation.swapped || !answered ? operation.value : state;
        default:
            return operation.leaves();
        }
    }

    /// Returns whether `operation` is a completed read or a compare-and-set that found a different value.
    static bool observes(const Operation& operation) noexcept {
        return operation.outcome == Operation::Outcome::ok && !operation.changes();
    }

    /// Returns the value that a successful read or compare-and-set must have found, or `std::nullopt` for other
    /// operations.
    static std::optional<State> needs(const Operation& operation) noexcept {
        if (operation.outcome != Operation::Outcome::ok || !operation.swapped) return std::nullopt;
        if (operation.kind == Operation::Kind::read) return operation.value;
        if (operation.kind == Operation::Kind::compare_and_set) return operation.expected;
        return std::nullopt;
    }
    /// Returns the value that `operation` writes, or `std::nullopt` if it does not modify the register.
    static std::optional<State> leaves(const Operation& operation) noexcept {
        return operation.changes() ? std::optional(operation.leaves()) : std::nullopt;
    }

    /// Returns whether another operation may have seen the effect of this write.
    ///
    /// A write whose value was never read or expected can be omitted from every order, unless it could explain why a
    /// compare-and-set failed.
    static bool matters(const Operation& operation, const Operations& all) noexcept {
        const ValueId left = operation.leaves();
        for (const Operation& other : all) {
            const bool answered = other.outcome == Operation::Outcome::ok;
            if (other.kind == Operation::Kind::read && answered && other.value == left) return true;
            if (other.kind == Operation::Kind::compare_and_set && (other.expected == left) == other.swapped)
                return true;
        }
        return false;
    }
};

static_assert(SequentialModel<RegisterModel>);

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
