// Finds the tenants of an upgrade in the catalogue.
#pragma once

#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/tenants.hpp>

#include <set>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Invariants:
//   1. A name belongs to the declaration that states it, or else to the first pattern that matches it.
//   2. A dropped tenant is added if the catalogue has kept its history, so that a store whose tenants are all gone
//   still
//      checks their migrations. It is created again only if a collection that exists uses it.
template <class Openings>
class Tenants {
public:
    Tenants(std::span<const TenantPattern> patterns, Openings& openings) : patterns_(patterns), openings_(openings) {}

    // Appends the tenants to the openings, and opens them all.
    Result<void> open(const Catalogue& catalogue) {
        for (const TenantPattern& pattern : patterns_)
            if (!pattern.text.contains('*') || pattern.text.find('*') != pattern.text.rfind('*'))
                return refuse(pattern, "the pattern needs exactly one *, as in \"orders/*\"");
        for (const auto& one : openings_) take_names(one.program);
        for (const std::string_view kind : {"map", "table"}) {
            KVILT_TRY_ASSIGN(names, catalogue.names(kind));
            for (const std::string& name : names) KVILT_TRY(add(name, false));
        }
        KVILT_TRY(add_used());
        KVILT_TRY_ASSIGN(dropped, catalogue.names(""));
        for (const std::string& name : dropped) {
            KVILT_TRY_ASSIGN(stored, catalogue.find(name));
            if (!stored.entry.schemas.empty() || stored.entry.find_note(reserved_note)) KVILT_TRY(add(name, true));
        }
        KVILT_TRY(add_used());
        KVILT_TRY(open_declared(catalogue, openings_));
        for (const TenantPattern& pattern : patterns_) catalogue.in_use()->note_upgraded_tenants(pattern.text);
        return {};
    }

private:
    std::unexpected<Error> refuse(const TenantPattern& pattern, const std::string& why) {
        return failure(Errc::invalid_argument, "upgrade", "declare_each(\"" + pattern.text + "\"): " + why);
    }

    void take_names(const Declaration& program) {
        taken_.insert(program.name);
        for (const std::string& name : program.former_names) taken_.insert(name);
    }

    Result<void> add(const std::string& name, bool stays_dropped) {
        for (const TenantPattern& pattern : patterns_) {
            if (taken_.contains(name) || !matches_pattern(pattern.text, name)) continue;
            KVILT_TRY_ASSIGN(tenant, pattern.declare(name));
            Declaration& program = tenant.program;
            if (!program.has_name(name))
                return refuse(pattern, "the function was given the name " + name + ", but declared " + program.name);
            bool matches = matches_pattern(pattern.text, program.name);
            for (const std::string& former : program.former_names) matches &= matches_pattern(pattern.text, former);
            if (!matches) return refuse(pattern, "the pattern must match all old and new names of " + program.name);
            program.pattern = pattern.text;
            tenant.stays_dropped = stays_dropped;
            take_names(program);
            openings_.push_back(std::move(tenant));
        }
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

    std::span<const TenantPattern> patterns_;
    Openings& openings_;
    std::set<std::string> taken_{};
    std::size_t visited_ = 0; // by add_used()
};

template <class List>
Result<void> open_with_tenants(const Catalogue& catalogue, List& list) {
    return Tenants(list.patterns, list.openings).open(catalogue);
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
