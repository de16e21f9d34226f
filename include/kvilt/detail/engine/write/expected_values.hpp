// The condition of a read-modify-write over several keys: what each of them must hold at the commit.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/deadline.hpp>

#include <optional>
#include <span>

namespace kvilt::engine {

// A key with the value that it must have. An empty optional stands for an absent key.
struct ExpectedValue {
    Bytes key{};
    std::optional<Bytes> value{};
};

template <class Backend>
Result<bool> all_present(const Backend& backend, std::span<const ExpectedValue> expected) {
    for (const ExpectedValue& one : expected) {
        bool same = false;
        KVILT_TRY_ASSIGN(present, backend.view(one.key, std::nullopt,
                                               [&](Bytes value) { same = one.value && *one.value == value; }));
        if (present ? !same : one.value.has_value()) return false;
    }
    return true;
}

// Like all_present(), but in a store with TTLs the first key must also have the deadline `first`.
template <class Backend>
Result<bool> all_present(const Backend& backend, std::span<const ExpectedValue> expected,
                         [[maybe_unused]] Deadline first) {
    if constexpr (Backend::expires) {
        Deadline present = no_deadline;
        KVILT_TRY(backend.view_record(expected.front().key, std::nullopt,
                                      [&](const Record& record) { present = DeadlineStamp::read(record.cell); }));
        if (present != first) return false;
    }
    return all_present(backend, expected);
}

} // namespace kvilt::engine
