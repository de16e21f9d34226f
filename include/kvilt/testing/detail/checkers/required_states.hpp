// Prunes the linearizability search by counting, for each state, the remaining operations that need it and those that
// can produce it. See docs/design/testing.md.
#pragma once

#include <kvilt/testing/detail/checkers/register_model.hpp>

#include <algorithm>
#include <concepts>
#include <cstddef>
#include <optional>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// Detects dead ends in the linearizability search. Detection works only if the model provides needs() and leaves().
// Each distinct state is identified by a number.
template <SequentialModel Model>
class RequiredStates {
public:
    using State = typename Model::State;
    static constexpr std::size_t none = ~std::size_t{0};

    void prepare(const Operations& steps) {
        states_.clear();
        steps_.clear();
        if constexpr (supported) {
            for (const Operation& step : steps) {
                if (const auto needed = Model::needs(step)) states_.emplace_back(Model::fingerprint(*needed), *needed);
                if (const auto left = Model::leaves(step)) states_.emplace_back(Model::fingerprint(*left), *left);
            }
            states_.emplace_back(Model::fingerprint(Model::initial()), Model::initial());
            std::sort(states_.begin(), states_.end(), [](const auto& a, const auto& b) { return a.first < b.first; });
            states_.erase(std::unique(states_.begin(), states_.end()), states_.end());
            for (const Operation& step : steps) {
                const auto needed = Model::needs(step);
                const auto left = Model::leaves(step);
                steps_.push_back({needed ? number_of(*needed) : none, left ? number_of(*left) : none});
            }
        }
        counts_.assign(states_.size(), {});
        for (const Step& step : steps_) change(step, 1);
    }

    std::size_t number_of(const State& state) const {
        const std::uint64_t fingerprint = Model::fingerprint(state);
        auto place = std::lower_bound(states_.begin(), states_.end(), fingerprint,
                                      [](const auto& known, std::uint64_t wanted) { return known.first < wanted; });
        for (; place != states_.end() && place->first == fingerprint; ++place)
            if (place->second == state) return static_cast<std::size_t>(place - states_.begin());
        return none;
    }

    // Returns the number of the state that a step produces.
    std::size_t number_after(std::size_t step) const noexcept { return steps_.empty() ? none : steps_[step].left; }

    void place(std::size_t step) noexcept {
        if (!steps_.empty()) change(steps_[step], ~std::size_t{0});
    }
    void undo(std::size_t step) noexcept {
        if (!steps_.empty()) change(steps_[step], 1);
    }

    // Whether moving from state `left` to state `now` is a dead end. It is if an unplaced operation still needs `left`,
    // but no unplaced operation can produce that state again.
    bool is_dead_end(std::size_t left, std::size_t now) const noexcept {
        return left != now && left != none && counts_[left].needs != 0 && counts_[left].sources == 0;
    }

    // Whether the search is hopeless from the start, because an operation needs a state that can never occur. A state
    // can occur only if it is the initial state or some operation produces it.
    bool has_dead_end(const State& initial) const {
        const std::size_t now = number_of(initial);
        for (std::size_t number = 0; number < counts_.size(); ++number)
            if (is_dead_end(number, now)) return true;
        return false;
    }

private:
    static constexpr bool supported = requires(const Operation& operation) {
        { Model::needs(operation) } -> std::same_as<std::optional<State>>;
        { Model::leaves(operation) } -> std::same_as<std::optional<State>>;
    };

    struct Step {
        std::size_t needed;
        std::size_t left;
    };
    struct Count {
        std::size_t needs = 0;
        std::size_t sources = 0;
    };

    void change(const Step& step, std::size_t by) noexcept {
        if (step.needed != none) counts_[step.needed].needs += by;
        if (step.left != none) counts_[step.left].sources += by;
    }

    std::vector<std::pair<std::uint64_t, State>> states_{}; // ordered by fingerprint
    std::vector<Step> steps_{};
    std::vector<Count> counts_{}; // for each state, the unplaced steps that need or produce it
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
