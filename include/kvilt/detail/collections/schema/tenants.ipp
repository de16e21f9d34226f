// Finds the tenants of an upgrade in the catalogue.
#pragma once

#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/tenants.hpp>

#include <algorithm>
#include <set>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Invariants:
//   1. A name belongs to the declaration that states it, or else to the first pattern that matches it. A single
//      declaration also counts as a tenant if it has a matching name and one of the tenants' steps.
//   2. Each pattern has a probe: a tenant that is named like the pattern, and is never created. Its vacant entry
//      records the tenants' history in the commit of each upgrade, so a store without tenants checks them too.
//   3. Tenants are dropped at run time, which concerns no other store. A release that takes one out of the pattern for
//      good must keep saying so, because older stores would migrate it.
template <class Openings>
class Tenants {
public:
    Tenants(std::span<TenantPattern> patterns, Openings& openings) : patterns_(patterns), openings_(openings) {}

    // Appends the tenants to the openings, and opens them all.
    Result<void> open(const Catalogue& catalogue) {
        for (const auto& one : openings_) take_names(one.program);
        for (const std::string& name : taken_) catalogue.in_use()->note_mention(Mention::declared, name);
        Openings probes;
        std::vector<std::string> outlines;
        for (const TenantPattern& pattern : patterns_) {
            KVILT_TRY(add_probe(probes, pattern, *catalogue.in_use()));
            for (auto& one : openings_) adopt(one.program, probes.back().program);
            outlines.push_back(probes.back().program.outline());
        }
        for (const std::string_view kind : {"map", "table"}) {
            KVILT_TRY_ASSIGN(names, catalogue.names(kind));
            for (const std::string& name : names) KVILT_TRY(add(name, false));
        }
        KVILT_TRY(add_used());
        for (const TenantPattern& pattern : patterns_) KVILT_TRY(check_has_no_retired_tenant(catalogue, pattern));
        for (auto& probe : probes) openings_.push_back(std::move(probe));
        KVILT_TRY(visit_vacant_names(catalogue));
        KVILT_TRY(add_used());
        KVILT_TRY(open_declared(catalogue, openings_));
        for (std::size_t n = 0; n < patterns_.size(); ++n) {
            catalogue.in_use()->note_upgraded_tenants({patterns_[n].text, outlines[n]});
            KVILT_TRY(collect_names(patterns_[n]));
        }
        return {};
    }

private:
    using Mention = CollectionsInUse::Mention;

    std::unexpected<Error> refuse(const TenantPattern& pattern, const std::string& why) {
        return failure(Errc::invalid_argument, "upgrade", "declare_each(\"" + pattern.text + "\"): " + why);
    }

    void take_names(const Declaration& program) {
        taken_.insert(program.name);
        for (const std::string& name : program.former_names) taken_.insert(name);
    }

    void adopt(Declaration& single, const Declaration& probe) {
        bool matches = matches_pattern(probe.pattern, single.name);
        for (const std::string& former : single.former_names) matches |= matches_pattern(probe.pattern, former);
        if (!single.pattern.empty() || !matches) return;
        for (const Conversion& own : single.conversions)
            for (const Conversion& step : probe.conversions)
                if (own.takes_transaction && step.takes_transaction && own.order == step.order)
                    single.pattern = probe.pattern;
    }

    Result<void> add_to(Openings& openings, const TenantPattern& pattern, const std::string& name, bool stays_dropped) {
        KVILT_TRY_ASSIGN(tenant, pattern.declare(name));
        Declaration& program = tenant.program;
        if (!program.has_name(name))
            return refuse(pattern, "the function was given the name " + name + ", but declared " + program.name);
        bool matches = matches_pattern(pattern.text, program.name);
        for (const std::string& former : program.former_names) matches &= matches_pattern(pattern.text, former);
        if (!matches)
            return refuse(pattern, "it must match the old and new names of " + program.name +
                                       ": widen it, or declare that collection by itself");
        program.pattern = pattern.text;
        tenant.stays_dropped = stays_dropped;
        take_names(program);
        openings.push_back(std::move(tenant));
        return {};
    }

    Result<void> add(const std::string& name, bool stays_dropped) {
        for (const TenantPattern& pattern : patterns_)
            if (!taken_.contains(name) && matches_pattern(pattern.text, name))
                return add_to(openings_, pattern, name, stays_dropped);
        return {};
    }

    Result<void> add_probe(Openings& probes, const TenantPattern& pattern, CollectionsInUse& known) {
        const std::string& text = pattern.text;
        if (!text.contains('*') || text.find('*') != text.rfind('*'))
            return refuse(pattern, "the pattern needs exactly one *, as in \"orders/*\"");
        bool is_hidden = known.is_upgraded_tenant(text) && known.pattern_of(text).text != text;
        for (const auto& earlier : probes) is_hidden |= matches_pattern(earlier.program.pattern, text);
        if (is_hidden) return refuse(pattern, "an earlier pattern matches all of its names: pass this one first");
        KVILT_TRY(add_to(probes, pattern, text, true));
        Declaration& probe = probes.back().program;
        for (std::string& former : probe.former_names) // the probe keeps its name when the tenants change theirs
            if (former == text) std::swap(former, probe.name);
        probes.back().work.find_renamed = nullptr;
        return {};
    }

    // A pattern is reserved after its last tenant is gone. An older store would drop whatever else it matches now.
    Result<void> check_has_no_retired_tenant(const Catalogue& catalogue, const TenantPattern& pattern) {
        KVILT_TRY_ASSIGN(probe, catalogue.find(pattern.text));
        KVILT_TRY_ASSIGN(store, catalogue.find(store_notes_name));
        bool is_retired = false;
        for (const CatalogueDefault& note : store.entry.defaults)
            is_retired |= note.field == retired_pattern_note && note.shape == pattern.text;
        for (std::size_t n = singles_; n < openings_.size() && is_retired; ++n) {
            if (openings_[n].program.pattern != pattern.text) continue;
            KVILT_TRY_ASSIGN(stored, catalogue.find(openings_[n].program.name));
            openings_[n].stays_dropped = true; // a live tenant of another pattern may still list it in uses()
            if (!stored.entry.kind.empty() && probe.entry.find_note(reserved_note) != nullptr)
                return failure(Errc::incompatible, "upgrade",
                               "the pattern " + pattern.text + " was retired, so older stores would drop " +
                                   stored.entry.name + ": pass its own declaration too");
        }
        return {};
    }

    // Checks invariant 3, and adds the probes of the patterns that have been widened.
    Result<void> visit_vacant_names(const Catalogue& catalogue) {
        KVILT_TRY_ASSIGN(names, catalogue.names(""));
        for (const std::string& name : names)
            for (const TenantPattern& pattern : patterns_) {
                if (taken_.contains(name) || !matches_pattern(pattern.text, name)) continue;
                KVILT_TRY_ASSIGN(stored, catalogue.find(name));
                if (name.contains('*') && !stored.entry.schemas.empty()) KVILT_TRY(add(name, true));
                const CatalogueDefault* const note = stored.entry.find_note(reserved_note);
                if (note == nullptr || (note->value.empty() && matches_pattern(pattern.text, note->shape)) ||
                    catalogue.in_use()->has_mention(Mention::retired, name))
                    continue;
                return failure(Errc::incompatible, "upgrade",
                               "older stores still have " + name + ", and would take it for a tenant of " +
                                   pattern.text + ": retire it before this call, or pass its own declaration too");
            }
        return {};
    }

    // The single declarations get handles instead.
    Result<void> collect_names(TenantPattern& pattern) {
        for (std::size_t n = singles_; n < openings_.size(); ++n) {
            const auto& one = openings_[n].opened;
            if (one == nullptr || one->program().pattern != pattern.text) continue;
            Result<void> exists = one->check_exists();
            if (!exists && exists.error() != Errc::not_found) return exists;
            if (exists) pattern.names.push_back(one->program().name);
        }
        std::sort(pattern.names.begin(), pattern.names.end());
        return {};
    }

    // A migration may fill a collection of its tenant that does not exist yet.
    Result<void> add_used() {
        for (; visited_ < openings_.size(); ++visited_) {
            std::vector<std::string> names;
            for (const Conversion& migration : openings_[visited_].program.conversions)
                for (const UsedCollection& used : migration.uses) names.push_back(used.name);
            for (const std::string& name : names) KVILT_TRY(add(name, openings_[visited_].stays_dropped));
        }
        return {};
    }

    std::span<TenantPattern> patterns_;
    Openings& openings_;
    std::size_t singles_ = openings_.size();
    std::set<std::string> taken_{};
    std::size_t visited_ = 0; // by add_used()
};

template <class List>
Result<void> open_with_tenants(const Catalogue& catalogue, List& list) {
    return Tenants(list.patterns, list.openings).open(catalogue);
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
