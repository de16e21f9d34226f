// Per-process state for a store's collections: the newest known generation of each, and the handles that use it.
// docs/decisions/0049-make-schema-changes-safe-with-write-fences-and-staged-migrations.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/collections/schema/catalogue_copy.hpp>
#include <kvilt/detail/collections/schema/reserved_ids.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/event_hook.hpp>
#include <kvilt/detail/core/process/reentrant_mutex.hpp>
#include <kvilt/detail/env/call_gate.hpp>

#include <atomic>
#include <cstdint>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

struct CatalogueSurvey;

// How this client upgrades the collections of a shared store. Tests change the values before they open a collection.
struct UpgradePace {
    std::uint64_t lease_us = 10'000'000;
    std::size_t batch_rows_max = 128; // also the most work that an interruption can lose
};

// Whether `name` matches a pattern of declare_each(), which has one `*`. A pattern also matches the text of every
// narrower pattern. An empty one matches nothing.
inline bool matches_pattern(std::string_view pattern, std::string_view name) noexcept {
    const std::size_t star = pattern.find('*');
    return star != pattern.npos && name.size() >= pattern.size() - 1 && name.starts_with(pattern.substr(0, star)) &&
           name.ends_with(pattern.substr(star + 1));
}

// Thread-safe. Never calls into the store or into user code.
class CollectionsInUse {
public:
    // Returns the instance that belongs to `backend`.
    template <class Backend>
    static std::shared_ptr<CollectionsInUse> of(Backend& backend) {
        const detail::CallGate::Pass pass(detail::gate_of(backend));
        return at(backend.collections_in_use());
    }

    // Returns the instance stored in `place`, a backend's collections_in_use(), creating it on first use.
    KVILT_DECL static std::shared_ptr<CollectionsInUse> at(std::shared_ptr<void>& place);

    // Raises a collection's newest known generation, which breaks the schema checks of all earlier generations. After
    // reading an entry, call this before writing any row for it. The returned reference lives as long as this object.
    KVILT_DECL const std::atomic<std::uint64_t>& observe(std::uint64_t number, std::uint64_t generation);

    // Breaks all schema checks. Called after the catalogue has been overwritten with another store's.
    KVILT_DECL void invalidate();

    // Whether the store is a replica in the middle of its initial copy, when it has no position yet. This is not
    // stored, so that an abandoned copy is an ordinary store once it is reopened.
    bool is_being_filled() const noexcept { return is_being_filled_.load(); }
    void set_being_filled(bool value) noexcept { is_being_filled_.store(value); }

    // Registers a use, which lasts until the last copy of the result is destroyed. `signature` identifies the caller's
    // row type and indexes. An `exclusive` use rewrites rows or indexes, so it can coexist only with uses that have the
    // same signature. Fails with Errc::locked if there is a conflicting use.
    KVILT_DECL Result<std::shared_ptr<const void>> add(std::uint64_t number, const std::string& signature,
                                                       bool exclusive);

    // Records the key of the entry through which a handle has opened the collection.
    KVILT_DECL void note_opened(std::uint64_t number, const std::string& entry_key);

    // Returns those keys for all collections that are in use.
    KVILT_DECL std::vector<std::string> opened_keys();

    // Whether open() or upgrade() has found that the program can upgrade this collection in older stores too.
    KVILT_DECL std::atomic<bool>& was_audited(std::uint64_t number);

    // Whether this program's migration with this store-wide number has been compared with all collections.
    KVILT_DECL bool is_ordered(std::uint32_t migration);
    KVILT_DECL void note_ordered(std::uint32_t migration);

    // The cache of Catalogue::survey(). It is null until that has run, and after the catalogue has been overwritten.
    KVILT_DECL std::shared_ptr<const CatalogueSurvey> survey();
    KVILT_DECL void set_survey(std::shared_ptr<const CatalogueSurvey> survey);

    // Whether a snapshot of a local store may predate one of its indexes. Set before that index can be opened.
    std::atomic<bool>& may_have_new_indexes() noexcept { return may_have_new_indexes_; }

    // Whether this program has shown that it keeps all migrations that write plain keys.
    std::atomic<bool>& plain_keys_were_audited() noexcept { return plain_keys_were_audited_; }

    // A declare_each() with which upgrade() has succeeded.
    struct Pattern {
        std::string text{};
        std::string outline{}; // see Declaration::outline()
    };
    // Returns the first one that matches this name or pattern, or an empty one.
    KVILT_DECL Pattern pattern_of(std::string_view name);
    bool is_upgraded_tenant(std::string_view name) { return !pattern_of(name).text.empty(); }
    KVILT_DECL void note_upgraded_tenants(const Pattern& pattern);

    // A call in which this program has spelled out a name, so that it does the same in every store.
    enum class Mention : char {
        declared, // beside a declare_each()
        retired,
        mixed // in an open() that has reported its mixed_note
    };
    KVILT_DECL bool has_mention(Mention how, std::string_view name);
    KVILT_DECL void note_mention(Mention how, std::string_view name);

    // Returns the number of uses.
    KVILT_DECL std::size_t count(std::uint64_t number);

    // Held by the thread that upgrades a collection of a local store, or cleans up after an upgrade. It is recursive
    // because an event hook may open the collection too.
    KVILT_DECL detail::ReentrantMutex& upgrade_mutex(std::uint64_t number);

    KVILT_DECL ReservedIds& reserved_ids(std::uint64_t number);

    // Stands in for compare-and-set, which a ring lacks. This works because all of a ring's nodes are in one process.
    auto& ring_mutex() noexcept { return ring_mutex_; }

    CatalogueCopy& copy() noexcept { return copy_; }
    UpgradePace& pace() noexcept { return pace_; }

private:
    struct Use {
        std::string signature;
        bool exclusive;
    };
    struct State {
        std::atomic<std::uint64_t> generation{0};
        detail::LeanVector<std::weak_ptr<const Use>> uses{};
        std::vector<std::string> opened_keys{};
        std::atomic<bool> was_audited{false};
        detail::ReentrantMutex upgrading{};
        ReservedIds reserved_ids{};
    };

    std::mutex mutex_{};
    // Elements are never removed, because a slow open() may still be working with an old catalogue entry.
    std::map<std::uint64_t, State> collections_{};
    std::vector<std::uint64_t> ordered_{};
    detail::LeanVector<Pattern> patterns_{};
    std::vector<std::string> mentions_{}; // each is a Mention followed by a name
    std::atomic<bool> plain_keys_were_audited_{false};
    detail::HookDeferringMutex<std::mutex> ring_mutex_{};
    CatalogueCopy copy_{};
    UpgradePace pace_{};
    std::atomic<bool> is_being_filled_{false};
    std::atomic<bool> may_have_new_indexes_{false};
    std::shared_ptr<const CatalogueSurvey> survey_{};
};

// Returns CommitLink::entries. Call this after choosing the feed's position, so that no drop can fall in between.
template <class Backend>
Result<std::vector<std::string>> read_open_entries(Backend& backend) {
    std::vector<std::string> entries;
    for (const std::string& key : CollectionsInUse::of(backend)->opened_keys()) {
        std::optional<std::string> entry;
        KVILT_TRY(detail::copy_value(backend, key, entry));
        if (entry) entries.push_back(std::move(*entry));
    }
    return entries;
}

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/collections_in_use.ipp>
#endif
