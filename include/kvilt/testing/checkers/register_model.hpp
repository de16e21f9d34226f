// The sequential object that histories of one key are compared with: by default a register.
// docs/design/testing.md
#pragma once

#include <kvilt/testing/checkers/operations.hpp>

#include <concepts>
#include <optional>

namespace kvilt::sim {

// The sequential object of a linearizability check. It may be any object of your own whose operations and answers can
// be described by the fields of an Operation.
//
//   State                                      comparable with == and cheap to copy
//   State initial()
//   std::uint64_t fingerprint(const State&)    a hash: equal for equal states
//   optional<State> after(const State&, op)    the state after `op`; empty if its answer is wrong in this state, or
//                                              if it has no answer and would change nothing
//   bool observes(op)                          true for an answered operation that never changes the state
//   bool matters(op, all)                      false for an unanswered operation that no other one can have noticed
//   Optional, to speed up the search:
//   optional<State> needs(op)                  the only state in which the answer of `op` is right
//   optional<State> leaves(op)                 the only state after `op`, wherever it is placed
template <class M>
concept SequentialModel = requires(const typename M::State& state, const Operation& operation, const Operations& all) {
    { M::initial() } -> std::same_as<typename M::State>;
    { M::fingerprint(state) } -> std::same_as<std::uint64_t>;
    { M::after(state, operation) } -> std::same_as<std::optional<typename M::State>>;
    { M::observes(operation) } -> std::same_as<bool>;
    { M::matters(operation, all) } -> std::same_as<bool>;
    { state == state } -> std::convertible_to<bool>;
};

// A register with reads, writes, erases and compare-and-set.
struct RegisterModel {
    using State = ValueId;

    static State initial() noexcept { return no_value; }
    static std::uint64_t fingerprint(State state) noexcept { return state; }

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

    static bool observes(const Operation& operation) noexcept {
        return operation.outcome == Operation::Outcome::ok && !operation.changes();
    }

    static std::optional<State> needs(const Operation& operation) noexcept {
        if (operation.outcome != Operation::Outcome::ok || !operation.swapped) return std::nullopt;
        if (operation.kind == Operation::Kind::read) return operation.value;
        if (operation.kind == Operation::Kind::compare_and_set) return operation.expected;
        return std::nullopt;
    }
    static std::optional<State> leaves(const Operation& operation) noexcept {
        return operation.changes() ? std::optional(operation.leaves()) : std::nullopt;
    }

    // A write whose value was neither read nor expected can be left out of every order, unless a compare-and-set failed
    // because another value was there.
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

} // namespace kvilt::sim
