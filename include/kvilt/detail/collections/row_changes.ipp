// Recognizes drops and renames in the catalogue writes that a change feed delivers.
#pragma once

#include <kvilt/detail/collections/row_changes.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>

#include <algorithm>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Drops and renames in the change feed
//
// A handle finds its rows by the collection's number, but a subscriber opens it by name, and a feed position records
// neither. A subscriber that resumes may therefore hold data from a predecessor: an earlier collection of that name.
//
// Invariants:
//   1. A drop writes a vacated entry whose garbage includes the entry's own number. No other write does.
//   2. A rename writes a vacated entry and a live entry in one commit, with the same number and generation.
//   3. The generations of a name only increase. An entry of the handle's name therefore precedes the handle exactly if
//      its generation is at most Collection::opened_generation().
//   4. A catalogue write is delivered before every row that was written after it; see ChangeFeed::choose_shard().
//
// After the drop of a predecessor, the feed delivers every row of a newly created successor. A collection that arrives
// by a rename may have rows from before the subscriber's position, so a rename that precedes the handle is a gap.

// Returns the entry to which `commit` moved the collection that left `vacated`, or an entry without a kind.
inline Result<CatalogueEntry> find_moved(const CatalogueEntry& vacated, const Batch& commit) {
    Result<CatalogueEntry> moved;
    commit.for_each([&](const LogRecord& record) {
        if (!moved || record.kind() != RecordKind::put || !record.key().starts_with(entry_key_prefix)) return;
        Result<CatalogueEntry> other = decode_entry(record.value());
        if (!other ||
            (!other->kind.empty() && other->number == vacated.number && other->generation == vacated.generation))
            moved = std::move(other);
    });
    return moved;
}

inline std::unexpected<Error> stale_handle(const std::string& name) {
    return failure(Errc::not_found, "visit changes",
                   "the name " + name + " no longer refers to the collection that this handle opened: reopen it");
}

// Called when another collection takes the handle's name. That is harmless only if the handle's collection was renamed.
inline Result<void> check_outlives(const Collection& collection, const CatalogueEntry& successor) {
    const Result<StoredEntry> own = collection.catalogue().find_again(collection.definition().entry);
    if (!own && own.error() != Errc::not_found) return std::unexpected(own.error());
    if (own && (own->entry.name != successor.name || own->entry.generation > successor.generation)) return {};
    return stale_handle(successor.name);
}

KVILT_DECL Result<CatalogueEvent> event_of(const Collection& collection, Bytes written, const Batch& commit,
                                           bool is_initial_copy) {
    KVILT_TRY_ASSIGN(entry, decode_entry(written));
    const std::string& name = collection.opened_name();
    const bool has_number = entry.number == collection.definition().entry.number;
    const bool has_name = entry.name == name;
    const bool precedes_handle = entry.generation <= collection.opened_generation();
    if (is_initial_copy) { // its vacated entries stem from drops and renames that the subscriber need not know about
        if (has_name && (entry.kind.empty() || !has_number)) return stale_handle(name);
    } else if (!entry.kind.empty()) {
        if (has_name && !has_number && !precedes_handle) KVILT_TRY(check_outlives(collection, entry));
    } else if (has_number || (has_name && precedes_handle)) {
        if (std::find(entry.garbage.begin(), entry.garbage.end(), entry.number) != entry.garbage.end())
            return CatalogueEvent{CatalogueEvent::Type::dropped, entry.name};
        KVILT_TRY_ASSIGN(moved, find_moved(entry, commit));
        if (moved.kind.empty()) return CatalogueEvent(); // a drop has finished erasing its rows
        if (!precedes_handle) return CatalogueEvent{CatalogueEvent::Type::renamed, entry.name, moved.name};
        return failure(Errc::history_unavailable, "visit changes",
                       entry.name + " was renamed to " + moved.name + " before this handle opened " + name +
                           ", so the earlier changes may belong to another collection: call copy_and_subscribe()");
    }
    return CatalogueEvent();
}

KVILT_DECL Result<void> check_named_at_start(const Collection& collection, const std::vector<std::string>& entries) {
    for (const std::string& bytes : entries) {
        KVILT_TRY_ASSIGN(entry, decode_entry(bytes));
        if (entry.name != collection.opened_name() || entry.generation <= collection.opened_generation()) continue;
        if (entry.kind.empty() || entry.number != collection.definition().entry.number) return stale_handle(entry.name);
    }
    return {};
}

KVILT_DECL bool is_dropped(const Collection& collection) {
    const Result<StoredEntry> own = collection.catalogue().find_again(collection.definition().entry);
    return !own && own.error() == Errc::not_found;
}

KVILT_DECL std::unexpected<Error> unhandled_event(const CatalogueEvent& event) {
    const bool dropped = event.type == CatalogueEvent::Type::dropped;
    return failure(Errc::history_unavailable, "visit changes",
                   event.name + (dropped ? " was dropped" : " was renamed to " + event.new_name) +
                       ": reopen the collection and call copy_and_subscribe(), or pass a visitor that also accepts " +
                       (dropped ? "DroppedCollection" : "RenamedCollection"));
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
