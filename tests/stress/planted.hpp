// Calls that behave as they would in a faulty store if --plant names their bug. They test the oracle.
#pragma once

#include "life.hpp"

namespace stress::planted {

// Atomicity: the last write of a batch becomes visible before the others.
inline kvilt::Result<void> apply(Bug bug, Database& db, const kvilt::Batch& batch, const kvilt::WriteOptions& options) {
    if (bug == Bug::torn_batch) {
        kvilt::Batch last;
        batch.for_each([&](const kvilt::ext::LogRecord& record) {
            if (record.kind() != kvilt::RecordKind::put || !record.key().starts_with("key/")) return;
            last = {};
            last.put(record.key(), record.value());
        });
        db.apply(last).value();
        std::this_thread::sleep_for(50ms);
    }
    return db.apply(batch, options);
}

// Isolation: a read is missing from the read set of its explicit transaction.
inline Account read_account(Bug bug, Database& db, Transaction& transaction, unsigned account) {
    if (bug != Bug::lost_update) return stress::read_account(transaction, account);
    const Account unvalidated = stress::read_account(db, account);
    std::this_thread::sleep_for(20ms);
    return unvalidated;
}

// Durability: recovery yields an intact store, but without the writes of the previous life.
inline Database open(Life& life) {
    if (life.shared.bug != Bug::lost_wal) return life.open(life.store_path);
    const std::string earlier = life.directory + "/earlier";
    if (std::filesystem::exists(earlier)) std::filesystem::rename(earlier, life.fresh_path("store"));
    Database db = life.open(life.store_path);
    const std::string incomplete = life.fresh_path("earlier.incomplete");
    db.checkpoint(incomplete).value();
    std::filesystem::rename(incomplete, earlier);
    return db;
}

} // namespace stress::planted
