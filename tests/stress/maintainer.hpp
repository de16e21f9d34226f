// Makes the maintenance and monitoring calls of a store on local disks. None of them may change any data, or fail
// with an error that is_transient() does not allow.
#pragma once

#include <kvilt/monitoring.hpp>

#include "actor.hpp"

namespace stress {

class Maintainer final : public Actor {
public:
    // Long pauses leave the flushes and compactions of some lives to the background threads.
    Maintainer(Life& life, Dataset& data) : Actor(life, data, life.random.pick({20ms, 100ms, 800ms})) {
        add("sync", 2, [this] { db_.sync().value(); });
        add("flush", 3, [this] { db_.flush().value(); });
        add("compact", 1, [this] { db_.compact().value(); });
        add("compact range", 2, [this] { db_.compact(keys_of(random_.below(workers))).value(); });
        add("verify", 2, [this] {
            const auto verified = db_.verify();
            if (verified.ok() || verified.error().subject != databases::Mount::pulled_disk) verified.value();
        });
        add("statistics and metrics", 3, [this] {
            static_cast<void>(db_.stats());
            db_.approximate_size().value();
            if (life_.options.metrics) require(!kvilt::metrics_of(db_).prometheus().empty(), "no metrics");
        });
    }
};

} // namespace stress
