// Checks keys and values against a driver's limits, and turns a batch into the writes of one commit.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/remote/driver.hpp>

#include <map>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::detail {

class MutationBuilder {
public:
    MutationBuilder(std::string_view name, const Limits& limits) : name_(name), limits_(limits) {}

    Result<void> check_key(Bytes key) const {
        if (key.size() <= limits_.key_bytes_max) [[likely]]
            return {};
        if (!is_row_key(key)) return too_long("the key", key.size(), limits_.key_bytes_max, "use a hash of it");
        return too_long("the key of a row or index entry, with its prefix,", key.size(), limits_.key_bytes_max,
                        "shorten the key fields and indexed fields, or index a hash of them");
    }

    Deadline storable(Deadline deadline) const noexcept {
        return deadline > limits_.deadline_max ? no_deadline : deadline;
    }

    // A value that has already expired is erased instead.
    Result<Mutation> of(Bytes key, std::optional<Bytes> value, Deadline deadline, Deadline now) const {
        KVILT_TRY(check_key(key));
        if (value && value->size() > limits_.value_bytes_max)
            return too_long("the value", value->size(), limits_.value_bytes_max, "split it");
        if (!value || deadline <= now) return Mutation{key};
        return Mutation{key, value, storable(deadline)};
    }

    // Keeps the last write to each key, and splits erased ranges around those keys. The result points into the batch.
    Result<Mutations> of(const Batch& batch, Deadline now) const {
        KVILT_TRY(batch.check());
        Records records;
        std::vector<Range> ranges;
        batch.for_each([&](const LogRecord& record) {
            if (record.kind() != RecordKind::range_tombstone)
                return void(records.insert_or_assign(record.key(), &record));
            Range range{std::string(record.key()), std::nullopt};
            if (!record.value().empty()) range.to = record.value();
            if (range.empty()) return;
            records.erase(records.lower_bound(range.from), range.to ? records.lower_bound(*range.to) : records.end());
            ranges.push_back(std::move(range));
        });
        Mutations writes;
        writes.keys.reserve(records.size());
        for (const auto& [key, record] : records) {
            const auto value = record->kind() == RecordKind::put ? std::optional(record->value()) : std::nullopt;
            KVILT_TRY_ASSIGN(write, of(key, value, DeadlineStamp::read(record->cell()), now));
            writes.keys.push_back(write);
        }
        for (Range& range : ranges) add_gaps(std::move(range), records, writes.erased_ranges);
        return writes;
    }

private:
    using Records = std::map<Bytes, const LogRecord*>;

    static void add_gaps(Range range, const Records& records, std::vector<Range>& gaps) {
        for (auto at = records.lower_bound(range.from); at != records.end() && range.before_end(at->first); ++at) {
            Range gap{range.from, std::string(at->first)};
            if (!gap.empty()) gaps.push_back(std::move(gap));
            range.from = std::string(at->first) + '\0';
        }
        if (!range.empty()) gaps.push_back(std::move(range));
    }

    [[KVILT_COLD]] std::unexpected<Error> too_long(const char* what, std::size_t bytes, std::size_t limit,
                                                   const char* advice) const {
        return failure(Errc::invalid_argument, "check size",
                       std::string(what) + " has " + std::to_string(bytes) + " bytes, but " + std::string(name_) +
                           " allows at most " + std::to_string(limit) + ": " + advice);
    }

    std::string_view name_;
    Limits limits_;
};

} // namespace kvilt::inline KVILT_ABI::remote::detail
