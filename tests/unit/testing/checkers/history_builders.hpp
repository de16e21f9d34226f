// Short functions to write histories by hand. The arguments are client, value, start and end.
#pragma once

#include <kvilt/testing/detail/checkers/sibling_operations.hpp>

#include <initializer_list>

namespace history_builders {

using kvilt::testing::sim::detail::no_value;
using kvilt::testing::sim::detail::Operation;
using kvilt::testing::sim::detail::Operations;
using kvilt::testing::sim::detail::SiblingOperation;
using kvilt::testing::sim::detail::ValueId;
using kvilt::testing::sim::detail::ValueIds;

inline Operation timed(Operation::Kind kind, std::uint32_t client, ValueId value, std::uint64_t start_us,
                       std::uint64_t end_us) {
    return {.client = client, .kind = kind, .value = value, .start_us = start_us, .end_us = end_us};
}

inline Operation write(std::uint32_t client, ValueId value, std::uint64_t start_us, std::uint64_t end_us) {
    return timed(Operation::Kind::write, client, value, start_us, end_us);
}
inline Operation read(std::uint32_t client, ValueId value, std::uint64_t start_us, std::uint64_t end_us) {
    return timed(Operation::Kind::read, client, value, start_us, end_us);
}
inline Operation erase(std::uint32_t client, std::uint64_t start_us, std::uint64_t end_us) {
    return timed(Operation::Kind::erase, client, no_value, start_us, end_us);
}
inline Operation swap(std::uint32_t client, ValueId expected, ValueId value, std::uint64_t start_us,
                      std::uint64_t end_us) {
    Operation made = timed(Operation::Kind::compare_and_set, client, value, start_us, end_us);
    made.expected = expected;
    return made;
}
inline Operation not_swapped(Operation operation) {
    operation.swapped = false;
    return operation;
}
inline Operation unknown(Operation operation) {
    operation.outcome = Operation::Outcome::unknown;
    return operation;
}
inline Operation failed(Operation operation) {
    operation.outcome = Operation::Outcome::failed;
    return operation;
}
inline Operation versioned(std::uint64_t version, Operation operation) {
    operation.version = version;
    return operation;
}

inline SiblingOperation with_values(Operation operation, std::initializer_list<ValueId> values) {
    return {operation, ValueIds(values)};
}

} // namespace history_builders
