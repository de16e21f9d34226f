// Tests epoch-based reclamation as a custom memtable would use it.
#include <kvilt/core/storage/epoch.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using namespace kvilt::ext;

TEST_CASE_TEMPLATE("a long pin delays freeing only the objects that existed when it was taken", Threads, threads::One,
                   threads::Many) {
    bool older_freed = false;
    bool newer_freed = false;
    const auto mark_freed = [](void*, void* flag) { *static_cast<bool*>(flag) = true; };
    Epochs<Threads> epochs;
    const ReclaimEpoch before = epochs.now();
    {
        const auto pin = epochs.pin_long();
        epochs.retire(before, nullptr, &older_freed, mark_freed);
        epochs.retire(epochs.now(), nullptr, &newer_freed, mark_freed);
        epochs.collect();
        CHECK(!older_freed);
        CHECK(newer_freed);
        CHECK(epochs.waiting() == 1);
    }
    epochs.collect();
    CHECK(older_freed);
    CHECK(epochs.waiting() == 0);
}
