// Searches for an order of the operations in which a sequential model gives the recorded responses. The algorithm is
// from Wing and Gong, "Testing and verifying concurrent objects" (1993), with the cache from Lowe, "Testing for
// linearizability" (2017). See docs/design/testing.md.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/testing/detail/checkers/register_model.hpp>
#include <kvilt/testing/detail/checkers/required_states.hpp>

#include <algorithm>
#include <optional>
#include <utility>
#include <vector>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

// A depth-first search that reuses its memory between runs. Not thread-safe. These rules keep the search small:
//  1. Failed operations and unanswered reads have no effect and are omitted. An unanswered write may be placed anywhere
//     after its start, or not at all.
//  2. The rest of the search depends only on the current state and the set of placed operations, so no such combination
//     is explored twice.
//  3. A read-only operation is placed as soon as its response is valid, because delaying it never helps.
//  4. The search does not move out of a state if a remaining operation needs that state and none can recreate it.
template <SequentialModel Model>
class LinearizationSearch {
public:
    enum class Outcome : std::uint8_t { found, none, exhausted };

    // The problem is NP-complete, so the search gives up after `states_max` states.
    Outcome run(const Operations& operations, std::size_t states_max) {
        prepare(operations);
        states_max_ = states_max;
        State state = Model::initial();
        if (required_.has_dead_end(state)) return Outcome::none;
        observe(state);
        if (missing_ == 0) return Outcome::found;
        remember(state);
        frames_.push_back({state, required_.number_of(state), 0, 0, horizon_us_});
        return search();
    }

    // The order that was found, as indices into the operations.
    std::vector<std::size_t> order() const {
        std::vector<std::size_t> indices;
        for (const std::size_t place : placed_) indices.push_back(sources_[place]);
        return indices;
    }

    std::size_t states() const noexcept { return states_.size(); }

private:
    using State = typename Model::State;

    // A state on the current path. Candidates starting at `next` have not been tried yet.
    struct Frame {
        State state;
        std::size_t number; // number of the state in required_
        std::size_t placed; // number of placed operations before the step that led here
        std::size_t next;   // candidate
        // An operation that starts after this time cannot be placed yet, because an unplaced operation must precede it.
        std::uint64_t horizon_us;
    };

    // Copies the operations into a compact array: the answered ones by start time, followed by the unanswered ones.
    void prepare(const Operations& operations) {
        sources_.clear();
        steps_.clear();
        for (std::size_t n = 0; n < operations.size(); ++n)
            if (operations[n].outcome == Operation::Outcome::ok) sources_.push_back(n);
        answered_ = missing_ = sources_.size();
        for (std::size_t n = 0; n < operations.size(); ++n) {
            const Operation& operation = operations[n];
            if (operation.outcome == Operation::Outcome::unknown && operation.kind != Operation::Kind::read &&
                Model::matters(operation, operations))
                sources_.push_back(n);
        }
        const auto by_start = [&](std::size_t a, std::size_t b) {
            return std::pair(operations[a].start_us, a) < std::pair(operations[b].start_us, b);
        };
        const auto middle = sources_.begin() + static_cast<std::ptrdiff_t>(answered_);
        std::sort(sources_.begin(), middle, by_start);
        std::sort(middle, sources_.end(), by_start);
        for (const std::size_t source : sources_) steps_.push_back(operations[source]);
        required_.prepare(steps_);
        done_.assign((steps_.size() + 63) / 64, 0);
        states_.clear();
        sets_.clear();
        slots_.assign(256, 0);
        placed_.clear();
        frames_.clear();
        low_ = 0;
        horizon_us_ = never_us;
    }

    Outcome search() {
        while (!frames_.empty()) {
            Frame& frame = frames_.back();
            const std::size_t candidate = next_candidate(frame);
            if (candidate == steps_.size()) {
                undo(frame.placed);
                frames_.pop_back();
                continue;
            }
            std::optional<State> state = Model::after(frame.state, steps_[candidate]);
            if (!state) continue;
            const std::size_t before = placed_.size();
            place(candidate);
            observe(*state);
            if (missing_ == 0) return Outcome::found;
            const std::size_t number = required_.number_after(candidate);
            if (required_.is_dead_end(frame.number, number) || !remember(*state)) {
                undo(before);
                continue;
            }
            if (states_.size() > states_max_) return Outcome::exhausted;
            frames_.push_back({*state, number, before, low_, horizon_us_});
        }
        return Outcome::none;
    }

    // Returns the next candidate, or steps_.size() if there is none. Read-only operations are never candidates.
    std::size_t next_candidate(Frame& frame) const noexcept {
        for (std::size_t& n = frame.next; n < steps_.size(); ++n) {
            if (steps_[n].start_us > frame.horizon_us) {
                n = n < answered_ ? answered_ - 1 : steps_.size() - 1;
                continue;
            }
            if (!is_done(n) && !Model::observes(steps_[n])) return n++;
        }
        return steps_.size();
    }

    // Places every read-only operation whose response is valid in this state. An operation can be placed next only if
    // no unplaced operation ended before it started, so one pass in order of start time is enough. The same pass
    // updates low_ (the first unplaced operation) and horizon_us_ (the earliest end of an unplaced operation).
    void observe(const State& state) {
        while (low_ < answered_ && is_done(low_)) ++low_;
        horizon_us_ = never_us;
        for (std::size_t n = low_; n < answered_ && steps_[n].start_us <= horizon_us_; ++n) {
            if (is_done(n)) continue;
            if (Model::observes(steps_[n]) && Model::after(state, steps_[n]))
                place(n);
            else
                horizon_us_ = std::min(horizon_us_, steps_[n].end_us);
        }
    }

    bool is_done(std::size_t n) const noexcept { return (done_[n / 64] >> (n % 64) & 1) != 0; }
    void place(std::size_t n) {
        done_[n / 64] |= std::uint64_t{1} << (n % 64);
        placed_.push_back(n);
        missing_ -= n < answered_;
        required_.place(n);
    }
    void undo(std::size_t placed) noexcept {
        for (; placed_.size() > placed; placed_.pop_back()) {
            const std::size_t n = placed_.back();
            done_[n / 64] &= ~(std::uint64_t{1} << (n % 64));
            missing_ += n < answered_;
            required_.undo(n);
            low_ = std::min(low_, n);
        }
    }

    // Returns false if this state was already visited with the same set of placed operations. The state and the set are
    // compared in full rather than by hash, because a collision could make the checker report a false violation.
    bool remember(const State& state) {
        if (2 * states_.size() >= slots_.size()) rehash();
        const std::uint64_t fingerprint = fingerprint_of(state, done_.data());
        for (std::size_t at = fingerprint & (slots_.size() - 1);; at = (at + 1) & (slots_.size() - 1)) {
            if (slots_[at] == 0) {
                states_.push_back(state);
                sets_.insert(sets_.end(), done_.begin(), done_.end());
                slots_[at] = states_.size();
                return true;
            }
            const std::size_t known = slots_[at] - 1;
            if (states_[known] == state && std::equal(done_.begin(), done_.end(), set_of(known))) return false;
        }
    }

    void rehash() {
        slots_.assign(slots_.size() * 4, 0);
        for (std::size_t known = 0; known < states_.size(); ++known) {
            std::size_t at = fingerprint_of(states_[known], set_of(known)) & (slots_.size() - 1);
            while (slots_[at] != 0) at = (at + 1) & (slots_.size() - 1);
            slots_[at] = known + 1;
        }
    }

    const std::uint64_t* set_of(std::size_t known) const noexcept { return sets_.data() + known * done_.size(); }
    std::uint64_t fingerprint_of(const State& state, const std::uint64_t* set) const noexcept {
        std::uint64_t fingerprint = Model::fingerprint(state);
        for (std::size_t word = 0; word < done_.size(); ++word) fingerprint = mix(fingerprint, set[word]);
        return fingerprint;
    }

    std::vector<std::size_t> sources_{}; // index of each step in the operations
    Operations steps_{};
    RequiredStates<Model> required_{};
    std::size_t answered_ = 0; // number of answered steps; all later ones are unanswered
    std::size_t missing_ = 0;  // number of answered steps that are not placed
    std::size_t states_max_ = 0;
    std::vector<std::uint64_t> done_{}; // one bit for each step: whether it is placed
    std::vector<std::size_t> placed_{};
    std::vector<Frame> frames_{};
    std::size_t low_ = 0; // all answered steps below this index are placed
    std::uint64_t horizon_us_ = never_us;
    std::vector<State> states_{};       // the visited states
    std::vector<std::uint64_t> sets_{}; // the set of placed steps for each visited state
    std::vector<std::size_t> slots_{};  // hash table of state indexes plus 1; 0 marks a free slot
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
