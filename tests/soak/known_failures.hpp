// Compares the results of a cell with the list of known failures.
#pragma once

#include "laws.hpp"
#include <set>
#include <sstream>
#include <stdexcept>

namespace soak {

enum class Verdict { known, fixed, new_failure };

class KnownFailures {
public:
    // Keeps the lines that apply to `run`, which is "short" or "long". Throws for a malformed line.
    KnownFailures(std::istream&& list, const std::string& run) {
        if (!list) throw std::runtime_error("cannot read the list of known failures");
        for (std::string line; std::getline(list, line);) {
            if (line.empty() || line.starts_with('#')) continue;
            std::string cell, law, quantities, runs, reason;
            std::istringstream(line) >> cell >> law >> quantities >> runs >> reason;
            if (std::ranges::count(cell_names, cell) == 0 || reason.empty() ||
                (runs != "short" && runs != "long" && runs != "both"))
                throw std::runtime_error("expected a cell, a law, quantities, runs and a reason: " + line);
            if (runs != run && runs != "both") continue;
            std::istringstream each(quantities);
            for (std::string name; std::getline(each, name, ',');) listed_.emplace(cell, law + " " + name);
        }
    }

    // Returns a verdict for each check that fails or is listed.
    std::map<std::string, Verdict> compare(const std::string& cell, const Checks& checks) const {
        std::map<std::string, Verdict> verdicts;
        for (const auto& [listed_cell, name] : listed_)
            if (listed_cell == cell && !checks.contains("service finish")) verdicts[name] = Verdict::fixed;
        for (const auto& [name, check] : checks)
            if (check.fails()) verdicts[name] = listed_.contains({cell, name}) ? Verdict::known : Verdict::new_failure;
        return verdicts;
    }

private:
    std::set<std::pair<std::string, std::string>> listed_;
};

} // namespace soak
