// Implements CollectionsInUse.
#pragma once

#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/erase.hpp>
#include <kvilt/detail/core/process/process.hpp>

namespace kvilt::inline KVILT_ABI::detail::collections {

KVILT_DECL const std::atomic<std::uint64_t>& CollectionsInUse::observe(std::uint64_t number, std::uint64_t generation) {
    const std::lock_guard lock(mutex_);
    std::atomic<std::uint64_t>& newest = collections_[number].generation;
    if (newest.load() < generation) newest.store(generation);
    return newest;
}

KVILT_DECL void CollectionsInUse::invalidate() {
    set_survey(nullptr);
    may_have_new_indexes_ = true;
    const std::lock_guard lock(mutex_);
    for (auto& [number, collection] : collections_) {
        collection.generation.fetch_add(1);
        collection.reserved_ids.clear();
    }
}

KVILT_DECL Result<std::shared_ptr<const void>> CollectionsInUse::add(std::uint64_t number, const std::string& signature,
                                                                     bool exclusive) {
    const std::lock_guard lock(mutex_);
    detail::LeanVector<std::weak_ptr<const Use>>& uses = collections_[number].uses;
    erase_where(uses, [](const auto& one) { return one.expired(); });
    for (const auto& one : uses) {
        const std::shared_ptr<const Use> other = one.lock();
        if (other == nullptr || other->signature == signature) continue;
        if (other->exclusive)
            return failure(Errc::locked, "open", "this process is upgrading it to a different type or set of indexes");
        if (exclusive)
            return failure(Errc::locked, "open",
                           "this process has it open with a different type or set of indexes: first destroy the other "
                           "handles to this map or table, and any batches that use them");
    }
    auto added = std::make_shared<const Use>(Use{signature, exclusive});
    uses.push_back(added);
    return added;
}

KVILT_DECL detail::ReentrantMutex& CollectionsInUse::upgrade_mutex(std::uint64_t number) {
    const std::lock_guard lock(mutex_);
    return collections_[number].upgrading;
}

KVILT_DECL ReservedIds& CollectionsInUse::reserved_ids(std::uint64_t number) {
    const std::lock_guard lock(mutex_);
    return collections_[number].reserved_ids;
}

KVILT_DECL void CollectionsInUse::note_opened(std::uint64_t number, const std::string& entry_key) {
    const std::lock_guard lock(mutex_);
    std::vector<std::string>& keys = collections_[number].opened_keys;
    for (const std::string& key : keys)
        if (key == entry_key) return;
    keys.push_back(entry_key);
}

KVILT_DECL std::atomic<bool>& CollectionsInUse::was_audited(std::uint64_t number) {
    const std::lock_guard lock(mutex_);
    return collections_[number].was_audited;
}

KVILT_DECL std::shared_ptr<const CatalogueSurvey> CollectionsInUse::survey() {
    const std::lock_guard lock(mutex_);
    return survey_;
}

KVILT_DECL void CollectionsInUse::set_survey(std::shared_ptr<const CatalogueSurvey> survey) {
    const std::lock_guard lock(mutex_);
    survey_ = std::move(survey);
}

KVILT_DECL bool CollectionsInUse::is_ordered(std::uint32_t migration) {
    const std::lock_guard lock(mutex_);
    for (const std::uint64_t one : ordered_)
        if (one == migration) return true;
    return false;
}

KVILT_DECL void CollectionsInUse::note_ordered(std::uint32_t migration) {
    const std::lock_guard lock(mutex_);
    ordered_.push_back(migration);
}

KVILT_DECL CollectionsInUse::Pattern CollectionsInUse::pattern_of(std::string_view name) {
    const std::lock_guard lock(mutex_);
    for (const Pattern& known : patterns_)
        if (matches_pattern(known.text, name)) return known;
    return {};
}

KVILT_DECL void CollectionsInUse::note_upgraded_tenants(const Pattern& pattern) {
    const std::lock_guard lock(mutex_);
    for (Pattern& known : patterns_) {
        if (known.text != pattern.text) continue;
        known.outline = pattern.outline;
        return;
    }
    patterns_.push_back(pattern);
}

KVILT_DECL bool CollectionsInUse::has_mention(Mention how, std::string_view name) {
    const std::lock_guard lock(mutex_);
    for (const std::string_view one : mentions_)
        if (one[0] == static_cast<char>(how) && one.substr(1) == name) return true;
    return false;
}

KVILT_DECL void CollectionsInUse::note_mention(Mention how, std::string_view name) {
    if (has_mention(how, name)) return;
    const std::lock_guard lock(mutex_);
    mentions_.push_back(static_cast<char>(how) + std::string(name));
}

KVILT_DECL std::vector<std::string> CollectionsInUse::opened_keys() {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> keys;
    for (const auto& [number, collection] : collections_) {
        bool is_used = false;
        for (const auto& use : collection.uses) is_used |= !use.expired();
        if (is_used)
            for (const std::string& key : collection.opened_keys) keys.push_back(key);
    }
    return keys;
}

KVILT_DECL std::size_t CollectionsInUse::count(std::uint64_t number) {
    const std::lock_guard lock(mutex_);
    std::size_t live = 0;
    for (const auto& use : collections_[number].uses) live += !use.expired();
    return live;
}

KVILT_DECL std::shared_ptr<CollectionsInUse> CollectionsInUse::at(std::shared_ptr<void>& place) {
    const std::lock_guard lock(detail::Process::current().creating);
    if (place == nullptr) place = std::make_shared<CollectionsInUse>();
    return std::static_pointer_cast<CollectionsInUse>(place);
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
