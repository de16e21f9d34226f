// Takes the disks of a mirror out and brings them back, one at a time.
#pragma once

#include "../databases/ring_admin.hpp"
#include "actor.hpp"

namespace stress {

class DiskOperator final : public Actor {
public:
    DiskOperator(Life& life, Dataset& data) : Actor(life, data, 300ms), admin_(databases::admin_of_mirrored(db_)) {
        add("node stop and start", 3, [this] {
            start_all();
            admin_->stop(any_node()).value();
            random_.sleep_up_to(500ms);
            start_all();
        });
        add("disk pulled and put back", 3, [this] {
            start_all();
            await_health();
            shared_.is_rebuilding = true; // maintenance may take the errors for damage
            shared_.disks[any_node().number].is_out = true;
            random_.sleep_up_to(random_.pick({20ms, 500ms, 3000ms}));
            put_disks_back();
        });
        add("node repair", 2, [this] {
            start_all();
            if (random_.below(2) == 0) admin_->repair().value();
            rebuild(any_node());
        });
    }

private:
    static constexpr unsigned nodes = 3;

    kvilt::NodeId any_node() { return static_cast<kvilt::NodeId>(random_.below(nodes)); }

    // A kill leaves its disk out for the next life.
    void put_disks_back() {
        for (databases::RemovableDisk& disk : shared_.disks) {
            if (!disk.is_out) continue;
            if (random_.one_in(2)) ++disk.mounts;
            disk.is_out = false;
            await_health();
            shared_.is_rebuilding = false;
        }
    }

    // The mirror has to recover by itself, while the other threads write.
    void await_health() {
        while (!admin_->health().empty()) std::this_thread::sleep_for(20ms);
    }

    // A node may lack its data only if its rebuild was interrupted.
    void start_all() {
        put_disks_back();
        for (unsigned n = 0; n < nodes; ++n) {
            const auto node = static_cast<kvilt::NodeId>(n);
            const kvilt::Result<void> started = admin_->start(node);
            if (!started && started.error() == Errc::not_found && shared_.is_rebuilding)
                rebuild(node);
            else
                started.value();
        }
    }

    void rebuild(kvilt::NodeId node) {
        shared_.is_rebuilding = true;
        admin_->rebuild(node).value();
        shared_.is_rebuilding = false;
        life_.count("node rebuild");
    }

    std::unique_ptr<databases::RingAdmin> admin_;
};

} // namespace stress
