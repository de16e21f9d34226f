// Implements complete_batch().
#pragma once

#include <kvilt/detail/collections/row_commit.hpp>
#include <kvilt/detail/collections/schema/complete_batch.hpp>
#include <kvilt/detail/core/assert.hpp>

#include <map>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// One optimistic attempt. It serves as the backend of a RowCommit for each row, so that later rows see earlier ones,
// and collects their writes.
template <class = void>
class BatchCompleter {
public:
    static constexpr Capabilities provides{Trait::deadlines};
    using ReadPoint = NoReadPoint;

    explicit BatchCompleter(const detail::BatchTarget& target) : target_(target) {}

    Result<bool> run(const Batch& batch) {
        for (const auto& schema_check : batch.schema_checks()) completed_.require(*schema_check);
        Result<void> added;
        batch.for_each([&](const LogRecord& record) {
            if (added) added = add(record);
        });
        KVILT_TRY(added);
        if (expected_.empty()) KVILT_TRY(read(map_catalogue_key, {}, [](const Record&) {})); // AllEqual needs a key
        return target_.commit(completed_, AllEqual{expected_, first_deadline_}, indexed_);
    }

    // ---- the backend of a RowCommit

    struct FixedDeadline {
        Deadline deadline;
        static constexpr bool has_deadline() noexcept { return true; }
    };
    Result<Deadline> deadline_of(const FixedDeadline& options) const { return options.deadline; }

    // Reports a deadline that no live row has, so that all index entries are rewritten. The commit could not detect
    // that a concurrent write has changed only their deadline.
    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint>, Use&& use) const {
        const auto [at, is_new] = keys_.try_emplace(std::string(key));
        Key& known = at->second;
        if (is_new) {
            KVILT_TRY_ASSIGN(present, target_.read(key, known.stored));
            if (present) known.newest = known.stored.value;
            if (expected_.empty()) first_deadline_ = known.stored.deadline;
            expected_.push_back({at->first, present ? std::optional<Bytes>(known.stored.value) : std::nullopt});
        }
        if (known.newest) use(Record{.key = key, .cell = {.stamp = DeadlineStamp(1).bytes(), .value = *known.newest}});
        return known.newest.has_value();
    }

    Result<bool> commit(const Batch& row, const AllEqual&, const WriteOptions&) {
        KVILT_TRY(row.check());
        row.for_each([this](const LogRecord& record) {
            completed_.add(record.record());
            keys_[std::string(record.key())].newest =
                record.kind() == RecordKind::put ? std::optional<std::string>(record.value()) : std::nullopt;
        });
        return true;
    }

private:
    struct Key {
        detail::StoredValue stored{};
        std::optional<std::string> newest{};
    };

    // Returns the definition that `record` was written for, or null if it is complete. Several versions of one
    // collection may share a batch, so a put is matched by its tag too.
    const Definition* definition_of(const LogRecord& record) const {
        const Definition* found = nullptr;
        for (const auto& schema_check : completed_.schema_checks()) {
            const auto* const table = static_cast<const Definition*>(schema_check->owner);
            KVILT_ASSERT(table != nullptr && &table->schema_check == schema_check.get());
            if (!table->has_unknown_fields && table->unknown_indexes.empty()) continue;
            if (!record.key().starts_with(rows_of(table->entry))) continue;
            if (record.kind() != RecordKind::put || !table->is_tagged ||
                coding::Reader(record.value()).fixed<std::uint32_t>() == table->tag)
                if (found == nullptr || found->unknown_indexes.empty()) found = table;
        }
        return found;
    }

    Result<void> add(const LogRecord& record) {
        const Definition* const table = definition_of(record);
        if (table == nullptr) {
            completed_.add(record.record());
            return {};
        }
        const std::string rows = rows_of(table->entry);
        if (!table->unknown_indexes.empty()) indexed_ = rows;
        RowCommit<BatchCompleter> row(*this, record.key());
        KVILT_TRY_ASSIGN(present, row.read());
        KVILT_TRY(row.choose_deadline(FixedDeadline{DeadlineStamp::read(record.cell())}, false));
        const auto before = present ? std::optional<Bytes>(row.stored()) : std::nullopt;
        std::optional<std::string> after;
        if (record.kind() == RecordKind::put) {
            KVILT_TRY_ASSIGN(merged, table->keep_unknown_fields(std::string(record.value()),
                                                                table->has_unknown_fields ? before : std::nullopt));
            row.put(record.key(), after.emplace(std::move(merged)));
        } else {
            row.erase(record.key());
        }
        EntryChanges<> changes;
        KVILT_TRY(changes.add_unknown(*table, before, after, record.key().substr(rows.size())));
        for (const auto& one : changes.list)
            KVILT_TRY(row.change_entry(table->entry, *one.index, one.before, one.after));
        KVILT_TRY(row.commit({}));
        return {};
    }

    const detail::BatchTarget& target_;
    mutable std::map<std::string, Key> keys_{};
    mutable std::vector<ExpectedValue> expected_{}; // points into keys_
    mutable Deadline first_deadline_ = no_deadline;
    Batch completed_{};
    std::string indexed_{};
};

template <class Unused>
Result<void> complete_batch(const Batch& batch, const detail::BatchTarget& target) {
    for (;;) {
        KVILT_TRY(batch.check_schemas());
        KVILT_TRY_ASSIGN(committed, BatchCompleter<Unused>(target).run(batch));
        if (committed) return {};
    }
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
