// The passes over all rows of a collection: building indexes, migrating, and converting older rows.
// docs/decisions/0049-schema-changes.md
#pragma once

#include <kvilt/detail/collections/change_value.hpp>
#include <kvilt/detail/collections/erase_rows.hpp>
#include <kvilt/detail/collections/row_commit.hpp>
#include <kvilt/detail/collections/schema/open.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>

#include <optional>
#include <string>
#include <vector>

namespace kvilt::collections {

// Calls visit(key) for each key with this prefix whose value select() accepts. No scan is open meanwhile, because it
// would hold back what is freed.
template <class Backend, class Select, class Visitor>
Result<void> visit_keys(Backend& backend, const std::string& first, Select select, Visitor visit) {
    constexpr std::size_t rows_max = 1'000;
    for (std::size_t shard = 0; shard < shard_count(backend); ++shard) {
        Range rest = prefix(first);
        for (std::size_t seen = rows_max; seen == rows_max;) {
            std::vector<std::string> keys;
            {
                auto rows = shard_cursor(backend, shard, rest);
                for (seen = 0; seen < rows_max && rows.next(); ++seen) {
                    rest.from = rows.key();
                    if (select(rows.value())) keys.push_back(rest.from);
                }
                KVILT_TRY(rows.status());
            }
            rest.from.push_back('\0');
            for (const std::string& key : keys) KVILT_TRY(visit(key));
        }
    }
    return {};
}
inline constexpr auto every_row = [](Bytes) { return true; };

// Calls attempt() until it returns true or an error.
template <class Attempt>
Result<void> until_committed(Attempt attempt) {
    for (;;) {
        KVILT_TRY_ASSIGN(committed, attempt());
        if (committed) return {};
    }
}

template <class Backend>
Result<void> erase_number(void* erased, std::uint64_t number) {
    Backend& backend = *static_cast<Backend*>(erased);
    for (const Bytes marker : {row_marker, table_marker}) // a number belongs to one of them
        for (std::size_t shard = 0; shard < shard_count(backend); ++shard)
            KVILT_TRY(erase_rows_of_shard(backend, shard, prefix(row_prefix(number, marker))));
    return {};
}

// Steps 2 and 4 of an upgrade: see Opener. `Indexes::entries_of(row, row_key, prefixes)` returns the entries of a row
// that ValueCodec has encoded, in the indexes that the program declares.
template <class Backend, class Indexes>
class Upgrade {
public:
    static Result<void> build(void* erased, const Definition& table, const Declaration& program) {
        Backend& backend = *static_cast<Backend*>(erased);
        Upgrade upgrade(backend, table);
        for (const CatalogueIndex& own : program.indexes) {
            upgrade.indexes_.push_back(table.entry.find_index(own));
            upgrade.prefixes_.push_back(row_prefix(upgrade.indexes_.back()->number, table_marker));
        }
        return visit_keys(backend, upgrade.rows_, every_row, [&](const std::string& key) {
            return until_committed([&] { return upgrade.build_row(key); });
        });
    }

    static Result<void> move_staged(void* erased, const Definition& table) {
        Backend& backend = *static_cast<Backend*>(erased);
        const Upgrade upgrade(backend, table);
        return visit_keys(backend, upgrade.staging_, every_row, [&](const std::string& key) {
            return until_committed([&] { return upgrade.move_row(key); });
        });
    }

private:
    Upgrade(Backend& backend, const Definition& table)
        : backend_(backend), table_(table), rows_(rows_of(table.entry)), staging_(row_prefix(table.entry.staging)) {}

    Result<std::optional<std::string>> read(Bytes key) const {
        std::optional<std::string> value;
        KVILT_TRY(detail::view_value(backend_, key, {}, [&](Bytes bytes) { value = bytes; }));
        return value;
    }

    Result<bool> build_row(const std::string& key) const {
        RowCommit<Backend> commit(backend_, key, table_.fence);
        KVILT_TRY_ASSIGN(present, commit.read());
        if (!present) return true;
        KVILT_TRY(commit.choose_deadline(WriteOptions(), true));
        const Bytes row_key = Bytes(key).substr(rows_.size());
        KVILT_TRY_ASSIGN(row, table_.is_tagged ? table_.history->upgrade(commit.stored())
                                               : Result<std::string>(commit.stored()));
        KVILT_TRY_ASSIGN(after, Indexes::entries_of(row, row_key, prefixes_));
        std::vector<IndexEntry> before(after.size());
        const std::string staged_key = staging_ + std::string(row_key);
        std::optional<std::string> staged;
        if (table_.entry.staging != 0 && table_.history->needs_function(commit.stored())) {
            // An interrupted attempt may have staged this row, with a function that has been corrected since.
            KVILT_TRY_ASSIGN(found, read(staged_key));
            staged = std::move(found);
            if (staged) {
                KVILT_TRY_ASSIGN(earlier, table_.history->upgrade(*staged));
                KVILT_TRY_ASSIGN(entries, Indexes::entries_of(earlier, row_key, prefixes_));
                before = std::move(entries);
            }
            commit.expect(staged_key, staged);
            set_tag(row, table_.tag);
            commit.put(staged_key, row);
        }
        for (std::size_t n = 0; n < after.size(); ++n) {
            if (before[n] == after[n]) before[n] = {}; // a cancellation may have erased the entry
            if (indexes_[n]->state == IndexState::building)
                KVILT_TRY(commit.change_entry(table_.entry, *indexes_[n], before[n], after[n]));
        }
        return commit.commit({});
    }

    Result<bool> move_row(const std::string& staged_key) const {
        const std::string key = rows_ + staged_key.substr(staging_.size());
        RowCommit<Backend> commit(backend_, key, table_.fence);
        KVILT_TRY_ASSIGN(present, commit.read());
        KVILT_TRY_ASSIGN(staged, read(staged_key));
        if (!staged) return true;
        KVILT_TRY(commit.choose_deadline(WriteOptions(), true));
        commit.expect(staged_key, staged);
        commit.erase(staged_key);
        if (present && table_.history->needs_function(commit.stored())) commit.put(key, *staged);
        return commit.commit({});
    }

    Backend& backend_;
    const Definition& table_;
    std::string rows_;
    std::string staging_;
    std::vector<const CatalogueIndex*> indexes_{}; // in the program's order
    std::vector<std::string> prefixes_{};
};

struct NoIndexes {
    static Result<std::vector<IndexEntry>> entries_of(Bytes, Bytes, const std::vector<std::string>&) { return {}; }
};

// Rewrites the rows whose schemas the program's type supersedes, concurrently with writers, and retires these schemas.
// Returns how many rows it has written. No index entry changes, because no field does.
template <class Backend>
class RowConverter {
public:
    RowConverter(Backend& backend, const Collection& collection) : backend_(backend), collection_(collection) {}

    Result<std::uint64_t> run() {
        for (;;) {
            KVILT_TRY_ASSIGN(current, collection_.writable());
            // First no program may add rows of these schemas, then all rows are rewritten, and then they are retired.
            const CatalogueEntry draining = with_state(*current, SchemaState::draining);
            const CatalogueEntry retired = with_state(*current, SchemaState::retired);
            if (retired == current->entry) return converted_;
            const Catalogue& catalogue = collection_.catalogue();
            auto exclusive = catalogue.in_use()->add(retired.number, collection_.program().signature(), true);
            if (!exclusive)
                return failure(Errc::locked, "convert rows", retired.name + ": " + exclusive.error().subject);
            const bool is_draining = draining == current->entry;
            if (is_draining) {
                const Result<void> done = convert_all(*current);
                if (!current->fence.holds()) continue;
                KVILT_TRY(done);
            }
            StoredEntry stored = current->stored();
            KVILT_TRY(catalogue.replace(stored, is_draining ? retired : draining));
        }
    }

private:
    static CatalogueEntry with_state(const Definition& current, SchemaState state) {
        CatalogueEntry entry = current.entry;
        for (std::size_t n = 0; n < entry.schemas.size(); ++n)
            if (entry.schemas[n].state != SchemaState::retired && current.history->supersedes(n))
                entry.schemas[n].state = state;
        return entry;
    }

    Result<void> convert_all(const Definition& current) {
        const auto is_other = [&](Bytes row) { return coding::Reader(row).fixed<std::uint32_t>() != current.tag; };
        return visit_keys(backend_, collection_.rows(), is_other, [&](const std::string& key) {
            return until_committed([&] { return convert_row(current, key); });
        });
    }

    Result<bool> convert_row(const Definition& current, Bytes key) {
        KVILT_TRY_ASSIGN(stored, read_replaced(backend_, collection_, current, key));
        if (!stored) return true;
        KVILT_TRY_ASSIGN(is_older, current.history->supersedes_row(*stored));
        if (!is_older) return true;
        KVILT_TRY_ASSIGN(row, current.history->upgrade(*stored));
        set_tag(row, current.tag);
        KVILT_TRY_ASSIGN(written, swap_value(backend_, current, key, stored, Bytes(row), WriteOptions()));
        converted_ += written;
        return written;
    }

    Backend& backend_;
    const Collection& collection_;
    std::uint64_t converted_ = 0;
};

} // namespace kvilt::collections
