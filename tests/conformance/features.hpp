// Generates the tables of capabilities by store in docs/reference/presets.md.
#pragma once

#include <kvilt/compose/describe.hpp>

#include <doctest/doctest.h>

#include "claims.hpp"
#include <algorithm>
#include <cstdlib>
#include <fstream>
#include <iterator>
#include <sstream>
#include <string>
#include <vector>

namespace conformance {

// One row of each table.
struct Features {
    std::string store;
    kvilt::Capabilities provides;
};

template <class S>
Features features_of(std::string name) {
    static_assert(claims_compile<S>);
    return {std::move(name), S::provides};
}

inline constexpr kvilt::Capabilities with_calls{
#define CALL(name, capability, ...) kvilt::Capability::capability,
#include "calls.def"
#undef CALL
    kvilt::Capability::replicated};

// The first of the two tables has the capabilities that name calls, and the second has the guarantees.
class FeatureTable {
public:
    explicit FeatureTable(bool of_calls) : start_(of_calls ? "| Calls |" : "| Guarantees |") {
        for (std::size_t n = 0; n < kvilt::detail::reflection::count_enumerators<kvilt::Capability>(); ++n)
            if (const auto one = static_cast<kvilt::Capability>(n); with_calls.has(one) == of_calls)
                columns_.push_back(one);
    }

    // Regenerates the table in `page`. Each remote store needs a library of its own, and so has a test of its own. Its
    // row is kept unless it is among `rows`, and a call for remote stores keeps all other rows.
    std::string updated(std::string page, const std::vector<Features>& rows) const {
        const std::size_t newline = page.find("\n" + start_);
        if (newline == page.npos) return page + "\n" + table("", rows) + "\n";
        const std::size_t begin = newline + 1;
        const std::size_t size = page.find("\n\n", begin) + 1 - begin;
        return page.replace(begin, size, table(page.substr(begin, size), rows));
    }

private:
    std::string table(const std::string& old, std::vector<Features> rows) const {
        const auto is_remote = [](const std::string& store) { return store.starts_with("`remote::"); };
        const bool keeps_all = is_remote(rows.front().store);
        std::string text = line(start_, [](auto one) { return "`" + std::string(kvilt::name_of(one)) + "`"; });
        text += line("| --- |", [](auto) { return "---"; });
        std::istringstream lines(old);
        std::string kept;
        for (int number = 1; std::getline(lines, kept); ++number) {
            if (number <= 2) continue; // the header
            const std::string store = kept.substr(2, kept.find(" |") - 2);
            if (const auto given = std::ranges::find(rows, store, &Features::store); given != rows.end()) {
                text += line_of(*given);
                rows.erase(given);
            } else if (keeps_all || is_remote(store)) {
                text += kept + "\n";
            }
        }
        for (const Features& added : rows) text += line_of(added);
        return text;
    }

    std::string line_of(const Features& row) const {
        return line("| " + row.store + " |", [&](auto one) { return row.provides.has(one) ? "yes" : "-"; });
    }
    std::string line(std::string text, auto cell) const {
        for (const kvilt::Capability one : columns_) text.append(" ").append(cell(one)).append(" |");
        return text + "\n";
    }

    std::string start_;
    std::vector<kvilt::Capability> columns_;
};

inline std::string with_features(const std::string& page, const std::vector<Features>& rows) {
    return FeatureTable(false).updated(FeatureTable(true).updated(page, rows), rows);
}

// Checks that the page shows these rows, or rewrites it if KVILT_UPDATE_DOCS is set.
inline void check_presets_page(const std::vector<Features>& rows) {
    constexpr const char* path = KVILT_SOURCE_DIR "/docs/reference/presets.md";
    std::ifstream file(path);
    REQUIRE(file.is_open());
    const std::string page(std::istreambuf_iterator<char>(file), {});
    const std::string wanted = with_features(page, rows);
    if (wanted == page) return;
    if (std::getenv("KVILT_UPDATE_DOCS") != nullptr)
        std::ofstream(path) << wanted;
    else
        FAIL_CHECK("docs/reference/presets.md is stale. To regenerate it, run this test with KVILT_UPDATE_DOCS=1.");
}

} // namespace conformance
