// An operator who does just what health() says, going by the kind of each problem.
#pragma once

#include "story.hpp"

namespace ring_stories {

class Operator {
public:
    explicit Operator(Story& story) : story_(story) {}

    // Attends to one of the problems, in no particular order.
    void act() {
        if (!story_.is_open()) {
            if (!story_.play({Action::reopen})) bring_back_any_disk();
        } else if (!story_.is_healthy()) {
            const HealthProblem problem = story_.health()[story_.pick(story_.health().size())];
            const auto bay = std::ranges::find(story_.bays(), problem.node, &Bay::node);
            follow(problem, static_cast<std::size_t>(bay - story_.bays().begin()));
        }
    }

    void heal() {
        for (int round = 0; !story_.is_healthy(); ++round, act())
            if (round == 60) story_.violate("following health() does not heal the ring");
    }

    // The disks that the ring never asked for return last, when they can do the most harm.
    void finish() {
        do heal();
        while (bring_back_any_disk());
        if (std::ranges::any_of(story_.bays(), [](const Bay& bay) { return bay.mounted.contents.is_damaged; }))
            story_.play({Action::scrub});
        heal();
        story_.play({Action::read});
        heal();
        if (!story_.play({Action::write})) story_.violate("a healthy ring rejects a write");
    }

private:
    using Kind = HealthProblem::Kind;

    void follow(const HealthProblem& problem, std::size_t bay) {
        switch (problem.kind) {
        case Kind::node_foreign:
            story_.play({Action::plug_in, bay});
            [[fallthrough]];
        case Kind::node_stopped:
            story_.play({Action::start, bay});
            break;
        case Kind::node_down:
            if (!story_.play({Action::start, bay})) story_.play({Action::recover, bay});
            break;
        case Kind::node_lost:
            if (story_.play({Action::start, bay}) || !persists(problem)) break;
            if (!story_.play({Action::rebuild, bay})) story_.play({Action::recover, bay});
            break;
        case Kind::node_needed:
            find_data_for(problem, bay);
            break;
        default:
            story_.play({Action::maintain});
            if (problem.node != no_node && persists(problem)) story_.play({Action::recover, bay});
        }
    }

    void find_data_for(const HealthProblem& problem, std::size_t bay) {
        if (bring_back_any_disk()) return;
        for (std::size_t other = 0; other < story_.bays().size(); ++other)
            if (!story_.bays()[other].is_up) story_.play({Action::start, other});
        story_.play({Action::maintain});
        if (!persists(problem)) return;
        if (!story_.may_need_consent())
            story_.violate("the ring asks for consent to lose data, although at most one disk was lost");
        story_.play({Action::rebuild_with_consent, bay});
    }

    bool persists(const HealthProblem& problem) const {
        return std::ranges::any_of(story_.health(), [&](const HealthProblem& each) {
            return each.kind == problem.kind && each.node == problem.node;
        });
    }

    // Prefers disks whose node is down: the others would cover a node that has been rebuilt on their mount point.
    bool bring_back_any_disk() {
        for (std::size_t bay = 0; bay < story_.bays().size(); ++bay)
            if (story_.play({Action::recover, bay}) ||
                ((!story_.bays()[bay].is_up || story_.is_healthy()) && story_.play({Action::plug_in, bay}))) {
                story_.play({Action::start, bay});
                return true;
            }
        return false;
    }

    Story& story_;
};

} // namespace ring_stories
