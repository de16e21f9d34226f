// Keeps a replica up to date through the change feed, across kills, and audits it.
#pragma once

#include <kvilt/change_feed.hpp>

#include "actor.hpp"

namespace stress {

class Subscriber final : public Actor {
public:
    Subscriber(Life& life, Dataset& data) : Actor(life, data, 20ms) {
        add("audit feed replica", 1, [this] { step(); });
    }

private:
    void step() {
        Window window(life_.oracles);
        const kvilt::Result<void> updated = shared_.replica_is_complete ? follow(window) : copy(window);
        if (!updated && shared_.feed_may_have_gap && updated.error() == Errc::history_unavailable) {
            shared_.replica_is_complete = false;
            return life_.count("error: gap in the feed");
        }
        updated.value();
        shared_.replica_is_complete = true;
        shared_.feed_may_have_gap = life_.feed_has_gaps;
        Dataset(*replica_).audit(window);
    }

    kvilt::Result<void> copy(Window& window) {
        replica_.reset();
        open_replica(life_.fresh_path("replica"));
        KVILT_TRY(kvilt::copy_and_subscribe(db_, [&](const kvilt::Commit& commit) {
            window.close();
            apply(commit);
        }));
        return {};
    }

    // Drains the backlog, which has every commit that was acknowledged before the subscription.
    kvilt::Result<void> follow(Window& window) {
        if (!replica_) open_replica(life_.directory + "/replica");
        KVILT_TRY_ASSIGN(feed, kvilt::subscribe(db_, replica_->get("position").value().value()));
        do {
            KVILT_TRY_ASSIGN(commit, feed.next());
            if (commit) apply(*commit);
        } while (feed.has_more());
        window.close();
        return {};
    }

    void open_replica(const std::string& path) {
        replica_ = Database::open(path, {.memtable_bytes_max = 1 << 20}).value();
    }
    void apply(const kvilt::Commit& commit) { kvilt::apply(*replica_, commit, "position").value(); }

    std::optional<Database> replica_;
};

} // namespace stress
