// Expands the declare_each() arguments of an upgrade into one Opening for each matching collection, called a tenant.
// docs/decisions/0110-declare-renames-removals-and-tenants.md
#pragma once

#include <kvilt/detail/collections/schema/open.hpp>

#include <functional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

struct TenantPattern {
    std::string text;
    std::function<Result<Opening>(const std::string& name)> declare;
    std::vector<std::string> names{}; // set by open_with_tenants()
};

// The arguments of upgrade(). The openings begin with the single declarations, in their order.
struct UpgradeList {
    std::vector<Opening> openings{};
    detail::LeanVector<TenantPattern> patterns{};
    std::size_t returned = 0; // the number of handles that were taken from the openings
};

// The result of declare_each().
template <class Function>
struct DeclaredEach {
    template <class S>
    Result<void> add_to(UpgradeList& list, S& store, detail::AnyBackend& erased) const {
        list.patterns.push_back(
            {pattern, [&](const std::string& name) { return declare(name).opening(store, erased); }});
        return {};
    }

    template <class S>
    std::vector<std::string> result(S&, const UpgradeList& list) const {
        for (const TenantPattern& one : list.patterns)
            if (one.text == pattern) return one.names;
        std::unreachable();
    }

    std::string pattern;
    Function declare;
};

template <class Declared>
inline constexpr bool declares_tenants = false;
template <class Function>
inline constexpr bool declares_tenants<DeclaredEach<Function>> = true;

// Like open_declared(), but first appends the tenants. rewrite_rows.hpp explains why this is a template.
template <class List = UpgradeList>
Result<void> open_with_tenants(const Catalogue& catalogue, List& list);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/tenants.ipp>
#endif
