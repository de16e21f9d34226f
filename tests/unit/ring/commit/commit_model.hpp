// The model of one partition under transactions whose outcome may be unknown.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <set>
#include <vector>

namespace commits {

struct Row {
    int branch = 0; // the partition key
    int id = 0;
    int tag = 0;
    int version = 0; // unique among all writes
    bool has_ttl = false;

    friend auto operator<=>(const Row&, const Row&) = default;
};

using State = std::map<int, Row>; // by id
using States = std::set<State>;

// A get, a scan of the partition or a query of an index, with its result.
struct Read {
    std::optional<int> id{};
    std::optional<int> tag{};
    State seen{};

    State run_on(const State& state) const {
        State found;
        for (const auto& [key, row] : state)
            if (id.value_or(key) == key && tag.value_or(row.tag) == row.tag) found.emplace(key, row);
        return found;
    }
};

// The steps of a transaction, in order.
class Trace {
public:
    void add(Read read) { steps_.push_back({.read = std::move(read)}); }
    void write(int id, std::optional<Row> row) { steps_.push_back({.id = id, .row = row}); }

    bool writes() const {
        for (const Step& step : steps_)
            if (!step.read) return true;
        return false;
    }

    // Returns the states in which the transaction can end if it runs alone, and sees what it has seen.
    States run_on(const States& before) const {
        States after;
        for (State state : before) {
            bool matches = true;
            for (const Step& step : steps_)
                if (step.read)
                    matches = matches && step.read->run_on(state) == step.read->seen;
                else if (step.row)
                    state[step.id] = *step.row;
                else
                    state.erase(step.id);
            if (matches) after.insert(std::move(state));
        }
        return after;
    }

private:
    struct Step {
        std::optional<Read> read{};
        int id = 0;
        std::optional<Row> row{};
    };
    std::vector<Step> steps_{};
};

// The states that the store may be in. Each commit must fit one of them at the moment of its call, which is strict
// serializability. Functions that return a bool return false for an anomaly.
class Model {
public:
    const States& current() const { return current_; }

    bool committed(const Trace& trace, bool is_synced) {
        current_ = trace.run_on(current_);
        if (is_synced) since_sync_.clear();
        since_sync_.insert(current_.begin(), current_.end());
        return !current_.empty();
    }
    void may_have_committed(const Trace& trace) {
        for (const State& state : trace.run_on(current_)) {
            current_.insert(state);
            since_sync_.insert(state);
        }
    }
    // A snapshot settles all earlier commits.
    bool observed(const State& state, bool is_synced) {
        if (!current_.contains(state)) return false;
        current_ = {state};
        if (is_synced) since_sync_ = current_;
        return true;
    }
    void lose_unsynced() { current_ = since_sync_; }

    // All TTLs have run out. Until a read has revealed that, a power loss and a step of the clock may undo it.
    void expire() {
        current_ = without_ttls(current_);
        since_sync_.merge(without_ttls(since_sync_));
    }
    void reveal_expiry() { since_sync_ = without_ttls(since_sync_); }

private:
    static States without_ttls(const States& states) {
        States left;
        for (State state : states) {
            std::erase_if(state, [](const auto& row) { return row.second.has_ttl; });
            left.insert(std::move(state));
        }
        return left;
    }

    States current_{State()};
    States since_sync_{State()};
};

} // namespace commits
