// Applies a batch only if a condition holds at the moment of the commit.
#pragma once

#include <kvilt/engine/engine.hpp>

#include <optional>
#include <span>

namespace kvilt::engine {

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
    return engine.commit(batch, [&] { return all_present(engine, expected); }, options);
}

} // namespace kvilt::engine
