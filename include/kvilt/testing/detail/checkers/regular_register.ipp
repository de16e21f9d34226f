// Definitions for regular_register.hpp.
#pragma once

#include <kvilt/testing/detail/checkers/regular_register.hpp>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

KVILT_DECL std::string check_regular(const Operations& operations) {
    const WriteHistory write_history(operations);
    if (!write_history.violation().empty()) return write_history.violation();
    for (const Operation& read : operations) {
        if (!WriteHistory::is_read(read)) continue;
        const auto before = [&](const WriteEvent& write) { return write.operation()->before(read); };
        if (std::string violation = write_history.contradiction(read, write_history.acknowledged(), before);
            !violation.empty())
            return "not regular: " + violation;
    }
    return {};
}

KVILT_DECL std::string check_versions(const Operations& operations) {
    const WriteHistory write_history(operations);
    if (!write_history.violation().empty()) return write_history.violation();
    std::vector<const WriteEvent*> by_start;
    std::map<std::uint64_t, const WriteEvent*> by_version;
    const auto given = [&](const WriteEvent& source) -> const WriteEvent* {
        return source.version() == 0 ? nullptr : by_version.emplace(source.version(), &source).first->second;
    };
    for (const WriteEvent& source : write_history.all()) {
        if (const WriteEvent* const first = given(source); first != nullptr && first != &source)
            return "two writes have the same version: " + source.text() + ", and " + first->text();
        const bool answered = source.operation()->outcome == Operation::Outcome::ok;
        if (answered && source.version() != 0) by_start.push_back(&source);
    }
    std::vector<const WriteEvent*> by_end = by_start;
    std::sort(by_start.begin(), by_start.end(), [](const WriteEvent* a, const WriteEvent* b) {
        return std::pair(a->operation()->start_us, a) < std::pair(b->operation()->start_us, b);
    });
    std::sort(by_end.begin(), by_end.end(), [](const WriteEvent* a, const WriteEvent* b) {
        return std::pair(a->operation()->end_us, a) < std::pair(b->operation()->end_us, b);
    });
    const WriteEvent* greatest = nullptr;
    auto ended = by_end.begin();
    for (const WriteEvent* const write : by_start) {
        for (; ended != by_end.end() && (*ended)->operation()->before(*write->operation()); ++ended)
            if (greatest == nullptr || greatest->version() < (*ended)->version()) greatest = *ended;
        if (greatest != nullptr && greatest->version() >= write->version())
            return "versions go backward: " + write->text() + ", but earlier " + greatest->text();
    }
    return {};
}

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
