// An open map or table without its C++ types: its current definition, which every write must verify.
// docs/decisions/0049-schema-changes.md
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/collections/schema/schema_history.hpp>
#include <kvilt/detail/core/fence.hpp>
#include <kvilt/front/scan_range.hpp>

#include <algorithm>
#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <set>
#include <string>
#include <type_traits>
#include <utility>
#include <vector>

namespace kvilt::collections {

// ---- what a program's declaration changes in an entry

inline std::unexpected<Error> older_program(const std::string& why) {
    return failure(Errc::incompatible, "open", "a newer version of the program has " + why + ": use that version");
}

// A type that was never recorded can still be recognized as outdated, by a field that a function has replaced.
inline Result<void> check_not_outdated(const CatalogueEntry& entry, const std::string& shape) {
    std::set<std::string> earlier;
    std::set<std::string> current;
    for (const CatalogueSchema& schema : entry.schemas)
        if (schema.shape != shape)
            (schema.stage() < entry.stage() ? earlier : current).merge(field_paths(schema.shape));
    for (const std::string& path : field_paths(shape))
        if (earlier.contains(path) && !current.contains(path))
            return older_program("converted its rows and removed the field `" + path.substr(1) + "`");
    return {};
}

// An index cannot hold the values of a field that has become wider than the index's own type.
inline void disable_outgrown_indexes(CatalogueEntry& entry, const Declaration& program) {
    if (entry.indexes.empty()) return;
    const auto row = typed::ShapeTree::parse(program.type.text);
    for (CatalogueIndex& index : entry.indexes) {
        const auto is_like = [&](const CatalogueIndex& own) { return own.is_like(index); };
        if (index.state != IndexState::readable || std::any_of(program.indexes.begin(), program.indexes.end(), is_like))
            continue;
        const auto members = typed::ShapeTree::parse(index.members);
        if (!row || !members) continue;
        for (const typed::ShapePart& member : members->root().type->parts)
            for (const typed::ShapePart& field : row->root().type->parts)
                if (field.name == member.name && field.text != member.text &&
                    fit_of(member.text, field.text) == Fit::lossless)
                    index.state = IndexState::disabled;
    }
}

// Returns `stored` as it must be before the program may write, except for the program's new indexes.
// Errc::incompatible: the program is older than a migration.
inline Result<CatalogueEntry> declare(const CatalogueEntry& stored, const Declaration& program) {
    const Stage newest = stored.stage();
    if (program.migration < newest.first) return older_program("applied migration " + std::to_string(newest.first));
    CatalogueEntry entry = stored;
    const std::size_t own = entry.find_schema(program.type.text, program.migration);
    if (own == entry.schemas.size())
        entry.schemas.push_back(
            {program.type.text, program.migration, program.migration == newest.first ? newest.second : 0});
    if (entry.schemas[own].stage() < newest) return older_program("converted its rows from this type to another one");
    entry.schemas[own].state = SchemaState::live;
    if (program.assign_stages != nullptr) KVILT_TRY(program.assign_stages(entry, program));
    if (own == stored.schemas.size() && newest.second != 0 && entry.stage() == newest)
        KVILT_TRY(check_not_outdated(entry, program.type.text));
    // A function may change any field, so the entries of all indexes are void.
    for (std::size_t n = 0; n < stored.schemas.size(); ++n)
        if (stored.schemas[n].stage() == newest && stored.schemas[n].state != SchemaState::retired &&
            entry.schemas[n].stage() < entry.stage())
            entry.discard_indexes([](const CatalogueIndex& index) { return index.state != IndexState::building; });
    disable_outgrown_indexes(entry, program);
    return entry;
}

// An index that the program does not declare. The program maintains it all the same.
struct UnknownIndex {
    CatalogueIndex index;
    std::string prefix;
    typed::ShapeTree members;
};

// One generation of a catalogue entry, as one program sees it. Immutable once it is shared.
struct Definition {
    Fence fence{};
    CatalogueEntry entry{};
    std::shared_ptr<const SchemaHistory> history{};
    std::vector<UnknownIndex> unknown_indexes{};
    std::optional<Error> refusal{}; // why the program may not write
    std::uint32_t tag = 0;
    bool is_tagged = false;
    bool has_unknown_fields = false;
    std::shared_ptr<CollectionsInUse> in_use{}; // owns fence.newest
    CollectionUse use{};                        // so that batches, which share the fence, count as users

    static std::shared_ptr<Definition> of(const Catalogue& catalogue, const StoredEntry& stored,
                                          std::shared_ptr<const SchemaHistory> schemas, CollectionUse user) {
        auto made = std::make_shared<Definition>();
        made->entry = stored.entry;
        made->is_tagged = collections::is_tagged(stored.entry.schemas[0].shape);
        made->set_history(std::move(schemas));
        made->in_use = catalogue.in_use();
        made->use = std::move(user);
        made->fence.key = stored.key;
        made->fence.value = stored.bytes;
        made->fence.newest = &made->in_use->observe(stored.entry.number, stored.entry.generation);
        made->fence.generation = std::max(stored.entry.generation, stored.newest);
        made->fence.owner = made;
        return made;
    }

    void set_history(std::shared_ptr<const SchemaHistory> schemas) {
        history = std::move(schemas);
        tag = history->tag();
        has_unknown_fields = history->has_unknown_fields();
    }

    StoredEntry stored() const { return {entry, fence.key, fence.value, fence.generation}; }

    // Encodes a value as a row of the program's schema.
    template <class Value>
    auto encode(const Value& value) const {
        if constexpr (typed::has_schema<Value>) {
            std::string row;
            ValueCodec<Value>::append(row, value);
            set_tag(row, tag);
            return row;
        } else {
            return ValueBytes<Value>(value);
        }
    }

    // The same for a row that replaces `replaced`, whose unknown fields it keeps.
    template <class Value>
    Result<std::string> encode_over(const Value& value, std::optional<Bytes> replaced) const {
        if constexpr (typed::has_schema<Value>) {
            if (replaced && coding::Reader(*replaced).fixed<std::uint32_t>() != tag) [[unlikely]]
                return history->merge(*replaced, encode(value));
            return encode(value);
        } else {
            return std::string(Bytes(encode(value)));
        }
    }
};

// Shared by all copies of a Map or TableIn and by their scans. Thread-safe.
class Collection {
public:
    // `history` belongs to the declared entry. `stored` has all indexes of the program.
    Collection(Catalogue catalogue, std::shared_ptr<const Declaration> program, const StoredEntry& stored,
               std::shared_ptr<const SchemaHistory> history, CollectionUse use)
        : catalogue_(std::move(catalogue)), program_(std::move(program)), rows_(rows_of(stored.entry)),
          tagged_(is_tagged(program_->type.text)), use_(std::move(use)) {
        if (program_->migration == 0) plain_tag_ = tag_of(program_->type.text);
        for (const CatalogueIndex& index : program_->indexes) indexes_.push_back(*stored.entry.find_index(index));
        unrecorded_ = declare(stored.entry, *program_) != stored.entry;
        install(stored, std::move(history));
    }

    const Catalogue& catalogue() const noexcept { return catalogue_; }
    const Declaration& program() const noexcept { return *program_; }
    const std::string& rows() const noexcept { return rows_; }                       // the prefix of all row keys
    const std::vector<CatalogueIndex>& indexes() const noexcept { return indexes_; } // in the program's order
    const Definition& definition() const noexcept { return *current_.load(std::memory_order_acquire); }

    // ---- reading

    // Whether ValueCodec can decode this row as it is.
    bool is_plain(Bytes stored) const noexcept {
        return !tagged_ ||
               (stored.size() >= sizeof(std::uint32_t) && coding::load<std::uint32_t>(stored.data()) == plain_tag_);
    }

    bool knows(Bytes stored) const noexcept { return !tagged_ || definition().history->knows(stored); }

    // Makes sure that definition() knows the schema of a row, which another program may have recorded since.
    Result<void> recognize(Bytes stored) const {
        if (knows(stored)) return {};
        KVILT_TRY_ASSIGN(fresh, reload());
        if (fresh->refusal && !fresh->history->knows(stored)) return std::unexpected(*fresh->refusal);
        return {};
    }

    [[gnu::noinline]] Result<std::string> upgrade(Bytes stored) const {
        KVILT_TRY(recognize(stored));
        return definition().history->upgrade(stored);
    }

    // Errc::incompatible: the program's index at this position was dropped or disabled. Call it after a query has taken
    // its snapshot.
    Result<void> check_index(std::size_t position) const {
        if (program_->is_shared || !definition().fence.holds()) KVILT_TRY(reload());
        return check_index(definition().entry, position);
    }

    // ---- writing

    // Calls attempt(const Definition&), and again whenever it fails because that definition is no longer current.
    template <class Attempt>
    std::invoke_result_t<Attempt&, const Definition&> write(Attempt attempt) const {
        for (;;) {
            const Definition* current = &definition();
            if (current->refusal || !current->fence.holds()) [[unlikely]] {
                KVILT_TRY_ASSIGN(fresh, writable());
                current = fresh;
            }
            auto written = attempt(*current);
            if (written || written.error() != Errc::conflict || current->fence.holds()) [[likely]]
                return written;
        }
    }

    // The definition for a write that is added to a batch, and so cannot read the row that it replaces.
    Result<const Definition*> for_batch(Batch& batch, Kind kind) const {
        return write([&](const Definition& current) -> Result<const Definition*> {
            if (!current.unknown_indexes.empty() || (kind == Kind::put && current.has_unknown_fields))
                return failure(Errc::incompatible, "add to batch",
                               current.entry.name + " has fields or indexes that this program lacks, and a batch "
                                                    "cannot keep them: use put() or transact(), or drop them");
            batch.require(current.fence);
            return &current;
        });
    }

    void erase_in(Batch& batch, Bytes key, const void* backend) const {
        const auto current = for_batch(batch, Kind::tombstone);
        if (!current) return batch.refuse(current.error());
        batch.add_row({.key = key, .cell = {.kind = Kind::tombstone}}, backend);
    }

    // Reads the entry again. Errc::not_found: the collection was dropped.
    [[gnu::cold, gnu::noinline]] Result<const Definition*> reload() const {
        const Definition& known = definition();
        const std::uint64_t newest = known.fence.newest->load();
        KVILT_TRY_ASSIGN(stored, catalogue_.find_again(known.entry));
        if (known.fence.holds() && stored.key == known.fence.key && stored.bytes == known.fence.value) return &known;
        known.fence.broken.store(true);
        stored.newest = newest;
        return install(stored, nullptr);
    }

    [[gnu::cold, gnu::noinline]] Result<const Definition*> writable() const {
        KVILT_TRY_ASSIGN(fresh, reload());
        if (fresh->refusal) return std::unexpected(*fresh->refusal);
        return fresh;
    }

private:
    Result<void> check_index(const CatalogueEntry& entry, std::size_t position) const {
        const CatalogueIndex* const found = entry.find_index(indexes_[position]);
        if (found != nullptr && found->number == indexes_[position].number) return {};
        return failure(Errc::incompatible, "use index",
                       "another program has dropped or replaced the index " + indexes_[position].members + " of " +
                           entry.name + ": open the table again");
    }

    // Returns why the program may not write. Leaves the previous history in place if the program cannot read all rows.
    Result<void> complete(Definition& next, bool needs_history) const {
        const CatalogueEntry& entry = next.entry;
        if (entry.kind != program_->kind || entry.key != program_->key) // on a replica, the original's entry wins
            return failure(Errc::incompatible, "write", "it is a " + entry.kind + " with keys of type " + entry.key);
        KVILT_TRY_ASSIGN(declared, declare(entry, *program_));
        if (needs_history) {
            KVILT_TRY_ASSIGN(history, SchemaHistory::open(declared, program_));
            next.set_history(std::move(history));
        }
        if (entry.staging != 0)
            return failure(Errc::locked, "write",
                           "a migration is unfinished: try again later, or open it again to resume the migration");
        if (declared != entry)
            return failure(unrecorded_ ? Errc::read_only : Errc::incompatible, "write",
                           "the catalogue does not list this program's type: open it again in a writable store");
        for (std::size_t n = 0; n < indexes_.size(); ++n) KVILT_TRY(check_index(entry, n));
        for (const CatalogueIndex& index : entry.indexes) {
            const auto is_it = [&](const CatalogueIndex& own) { return own.number == index.number; };
            if (index.state == IndexState::disabled || std::any_of(indexes_.begin(), indexes_.end(), is_it)) continue;
            if (!program_->maintains_indexes)
                return failure(Errc::incompatible, "write", "it has indexes, which this kind of store cannot maintain");
            KVILT_TRY_ASSIGN(members, typed::ShapeTree::parse(index.members));
            if (members.root().type->parts.empty()) return damaged_catalogue();
            next.unknown_indexes.push_back({index, row_prefix(index.number, table_marker), std::move(members)});
        }
        return {};
    }

    const Definition* install(const StoredEntry& stored, std::shared_ptr<const SchemaHistory> history) const {
        const auto next = Definition::of(catalogue_, stored, history != nullptr ? history : definition().history, use_);
        if (const auto allowed = complete(*next, history == nullptr); !allowed)
            next->refusal =
                Error{allowed.error().code, 0, "use collection", stored.entry.name + ": " + allowed.error().subject};
        const std::lock_guard lock(mutex_);
        definitions_.push_back(next);
        current_.store(next.get(), std::memory_order_release);
        return next.get();
    }

    Catalogue catalogue_;
    std::shared_ptr<const Declaration> program_;
    std::string rows_;
    std::vector<CatalogueIndex> indexes_{};
    bool tagged_;
    bool unrecorded_ = false;                     // open() could not record the program's schema
    std::uint64_t plain_tag_ = ~std::uint64_t{0}; // no tag, if the program's rows have passed a migration
    CollectionUse use_;
    mutable std::atomic<const Definition*> current_{nullptr};
    mutable std::mutex mutex_{};
    mutable std::vector<std::shared_ptr<const Definition>> definitions_{}; // other threads may still use earlier ones
};

template <class Value>
Result<Value> decode_row(const Collection& collection, Bytes stored) {
    if (collection.is_plain(stored)) [[likely]]
        return decode_value<Value>(stored);
    KVILT_TRY_ASSIGN(upgraded, collection.upgrade(stored));
    return decode_value<Value>(upgraded);
}

// Returns the value of a row, or an empty optional. As read_value() does for the keys of the store itself.
// `at`: a snapshot, or none.
template <class Value, class Backend, class Mark = std::nullopt_t>
Result<std::optional<Value>> read_row(const Backend& backend, Bytes key, const Collection& collection,
                                      const Mark& at = std::nullopt) {
    std::optional<Result<Value>> value;
    std::string stored;
    KVILT_TRY_ASSIGN(present, backend.view(key, at, [&](Bytes bytes) {
        if (collection.is_plain(bytes)) [[likely]]
            value.emplace(decode_value<Value>(bytes));
        else
            stored = bytes; // a function of the user may take long, or call the store
    }));
    if (!present) return std::optional<Value>();
    if (!value) value.emplace(decode_row<Value>(collection, stored));
    KVILT_TRY(*value);
    return std::optional<Value>(std::move(**value));
}

} // namespace kvilt::collections
