// Audits snapshots, backups, checkpoints and secondaries while the workers write.
#pragma once

#include <kvilt/backup.hpp>
#include <kvilt/secondary.hpp>

#include "actor.hpp"

namespace stress {

class Auditor final : public Actor {
public:
    Auditor(Life& life, Dataset& data) : Actor(life, data, 50ms) {
        add("audit snapshot", 2, [this] { snapshot(); });
        if (!life.runs_on(StoreKind::postgres)) add("audit backup", 1, [this] { backup(); });
        if (!life.runs_on(StoreKind::disk)) return;
        add("audit checkpoint", 1, [this] { checkpoint(); });
        add("audit secondary", 2, [this] { secondary(); });
    }

private:
    void snapshot() {
        Window window(life_.oracles);
        data_.audit(window);
    }

    void backup() {
        kvilt::Backups backups(life_.directory + "/backups");
        Window window(life_.oracles);
        const kvilt::Backup added = backups.add(db_).value();
        window.close();
        backups.keep_last(2).value();
        if (random_.one_in(4)) backups.verify().value();
        if (added.lost_nodes.size() > 1) return; // the copy would have no quorum
        const std::string path = life_.fresh_path("copy");
        backups.restore(life_.runs_on(StoreKind::mirrored) ? path + "/ring" : path).value();
        audit_copy(path, window);
    }

    void checkpoint() {
        const std::string path = life_.fresh_path("copy");
        Window window(life_.oracles);
        db_.checkpoint(path).value();
        window.close();
        audit_copy(path, window);
    }

    void audit_copy(const std::string& path, Window& window) {
        Database copy = life_.open(path);
        Dataset(copy).audit(window);
        copy.close().value();
    }

    void secondary() {
        Window window(life_.oracles);
        if (secondary_)
            secondary_->refresh().value();
        else
            secondary_ = kvilt::open_secondary(life_.store_path).value();
        window.close();
        Dataset(*secondary_).audit(window);
    }

    std::optional<Database> secondary_;
};

} // namespace stress
