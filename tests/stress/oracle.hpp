// Knows which states of a worker's data a reader may see.
//
// 1. A worker proposes the next state before it calls the store, and acknowledges it after the call has returned.
// 2. Each of these steps takes effect with one store to Journal::position, so a kill never tears the journal.
// 3. A consistent view, such as a snapshot, a backup or a recovered store, equals the state that was acknowledged when
//    the view was requested, or a state that was in flight before the request returned. A Window collects these.
#pragma once

#include "shared.hpp"
#include <algorithm>
#include <deque>
#include <mutex>
#include <vector>

namespace stress {

class Oracle {
public:
    explicit Oracle(Journal& journal) : journal_(journal) {}

    // Only the worker itself may call these four.
    const State& acknowledged() const { return journal_.states[journal_.position / 2 % 2]; }
    void propose(const State& next) {
        const std::lock_guard lock(mutex_);
        proposed() = next;
        ++journal_.position;
        for (std::deque<State>* const states : watchers_) states->push_back(next);
    }
    void settle(bool applied) {
        const std::lock_guard lock(mutex_);
        journal_.position = applied ? journal_.position + 1 : journal_.position - 1;
    }
    // Settles the write that a kill has interrupted. Whichever outcome recovery has revealed is final.
    void recover(const State& found) {
        if (is_in_flight()) settle(difference(found, proposed()).empty());
    }

    void watch(std::deque<State>& states) {
        const std::lock_guard lock(mutex_);
        states.push_back(acknowledged());
        if (is_in_flight()) states.push_back(proposed());
        watchers_.push_back(&states);
    }
    void unwatch(std::deque<State>& states) {
        const std::lock_guard lock(mutex_);
        std::erase(watchers_, &states);
    }

private:
    bool is_in_flight() const { return journal_.position % 2 == 1; }
    State& proposed() { return journal_.states[(journal_.position / 2 + 1) % 2]; }

    Journal& journal_;
    std::mutex mutex_;
    std::vector<std::deque<State>*> watchers_;
};

// The states of all workers between its construction and close().
class Window {
public:
    explicit Window(std::deque<Oracle>& oracles) : oracles_(oracles) {
        for (unsigned worker = 0; worker < workers; ++worker) oracles_[worker].watch(states_[worker]);
    }
    Window(const Window&) = delete;
    Window& operator=(const Window&) = delete;
    ~Window() { close(); }

    void close() {
        for (unsigned worker = 0; worker < workers; ++worker) oracles_[worker].unwatch(states_[worker]);
    }

    void check(unsigned worker, const State& found) const {
        const std::deque<State>& states = states_[worker];
        if (std::ranges::any_of(states, [&](const State& state) { return difference(found, state).empty(); })) return;
        throw std::runtime_error("the data of worker " + std::to_string(worker) + " matches none of " +
                                 std::to_string(states.size()) + " possible states. Against the first, " +
                                 difference(found, states.front()) + "; against the last, " +
                                 difference(found, states.back()));
    }

private:
    std::deque<Oracle>& oracles_;
    std::array<std::deque<State>, workers> states_;
};

} // namespace stress
