// A batch as operations of one transaction of etcd, which refuses two writes of one key.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/detail/core/deadline.hpp>
#include <kvilt/detail/remote/etcd/messages.hpp>

#include <algorithm>
#include <map>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::remote::etcd {

// Keeps the last write of each key, and ranges to erase that contain none of these keys. The batch must outlive it.
class BatchOperations {
public:
    explicit BatchOperations(const Batch& batch) {
        batch.for_each([this](const LogRecord& record) {
            if (record.kind() != Kind::range_tombstone)
                writes_.insert_or_assign(record.key(), &record);
            else
                erase(record);
        });
        for (const Range& range : std::exchange(ranges_, {})) add_without_writes(range);
    }

    std::size_t count() const noexcept { return writes_.size() + ranges_.size(); }
    const std::map<Bytes, const LogRecord*>& writes() const noexcept { return writes_; }
    const std::vector<Range>& ranges() const noexcept { return ranges_; }

private:
    void erase(const LogRecord& record) {
        Range range{std::string(record.key()), std::nullopt};
        if (!record.value().empty()) range.to = record.value();
        if (range.empty()) return;
        writes_.erase(writes_.lower_bound(range.from), range.to ? writes_.lower_bound(*range.to) : writes_.end());
        ranges_.push_back(std::move(range));
    }

    // Adds the parts of the range between the keys that are written later.
    void add_without_writes(Range range) {
        for (auto write = writes_.lower_bound(range.from); write != writes_.end() && range.before_end(write->first);
             ++write) {
            Range part{range.from, std::string(write->first)};
            if (!part.empty()) ranges_.push_back(std::move(part));
            range.from = std::string(write->first) + '\0';
        }
        if (!range.empty()) ranges_.push_back(std::move(range));
    }

    std::map<Bytes, const LogRecord*> writes_{};
    std::vector<Range> ranges_{};
};

} // namespace kvilt::remote::etcd
