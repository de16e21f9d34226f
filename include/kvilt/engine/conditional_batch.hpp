// Applies a batch only if a condition holds at the moment of the commit.
#pragma once

#include <kvilt/engine/engine.hpp>

#include <mutex>
#include <optional>
#include <span>

namespace kvilt::engine {

// Applies the batch if holds() is true, a Result<bool>. It runs with the writer lock held, and for the last time when
// it has returned true. Returns whether it applied the batch.
template <class P, class Condition>
    requires std::invocable<Condition&>
Result<bool> apply_if(Engine<P>& engine, Condition&& holds, const Batch& batch, const WriteOptions& options) {
    KVILT_TRY(batch.check());
    KVILT_TRY(Engine<P>::check_sync(options));
    if constexpr (P::erases_ranges && P::on_disk)
        if (batch.erases_ranges()) KVILT_TRY(begin_range_tombstones(engine.state()));
    for (;;) {
        {
            std::unique_lock lock(engine.state().writer);
            KVILT_TRY_ASSIGN(ready, engine.writer().prepare(batch.bytes().size(), batch.grows()));
            if (ready) {
                KVILT_TRY_ASSIGN(wanted, holds());
                if (!wanted) return false;
                if (batch.empty()) return true;
                KVILT_TRY_ASSIGN(end, engine.writer().append(batch));
                lock.unlock();
                KVILT_TRY(engine.after_commit(end, batch.bytes().size() + Frame::header_bytes, options));
                return true;
            }
        }
        KVILT_TRY(engine.maintenance().wait_for_room());
    }
}

// A key with the value that it must have. An empty optional stands for an absent key.
struct ExpectedValue {
    Bytes key{};
    std::optional<Bytes> value{};
};

template <class Node>
Result<bool> all_present(const Node& node, std::span<const ExpectedValue> expected) {
    for (const ExpectedValue& one : expected) {
        bool same = false;
        KVILT_TRY_ASSIGN(
            present, node.view(one.key, std::nullopt, [&](Bytes value) { same = one.value && *one.value == value; }));
        if (present ? !same : one.value.has_value()) return false;
    }
    return true;
}

// Applies the batch if all these keys have the expected values. Returns whether it did. So a caller can read a row,
// make several changes that depend on it, and commit them together if nobody has changed the row meanwhile.
template <class P>
Result<bool> apply_if(Engine<P>& engine, std::span<const ExpectedValue> expected, const Batch& batch,
                      const WriteOptions& options) {
    return apply_if(engine, [&] { return all_present(engine, expected); }, batch, options);
}

} // namespace kvilt::engine
