// Finds headers that include each other. Such headers compile or fail depending on which one comes first.
#pragma once

#include "tidy.hpp"
#include <algorithm>
#include <map>
#include <set>
#include <sstream>
#include <string>
#include <vector>

namespace tidy {

// An .ipp file counts as part of its header.
class IncludeGraph {
public:
    // `path` is as in an #include line.
    void add(const std::string& path, const std::string& text) {
        const std::string directive = "#include <";
        std::istringstream lines(text);
        for (std::string line; std::getline(lines, line);)
            if (line.starts_with(directive)) {
                const std::string other = header_of(line.substr(directive.size(), line.find('>') - directive.size()));
                if (other != header_of(path)) includes_[header_of(path)].insert(other);
            }
    }

    // Returns the headers of some cycle, or nothing.
    std::string cycle() const {
        std::set<std::string> visited;
        std::vector<std::string> path;
        for (const auto& [header, included] : includes_)
            if (reaches_path(header, path, visited)) break;
        std::string text;
        for (auto at = path.empty() ? path.end() : std::ranges::find(path, path.back()); at != path.end(); ++at)
            text += (text.empty() ? "" : " includes ") + *at;
        return text;
    }

private:
    static std::string header_of(std::string path) {
        if (!path.ends_with(".ipp")) return path;
        return path.starts_with("kvilt/") ? "kvilt/" + tidy::header_of(path.substr(6)) : tidy::header_of(path);
    }

    // Depth-first search. On success, `path` ends with a header that it already contains.
    bool reaches_path(const std::string& header, std::vector<std::string>& path, std::set<std::string>& visited) const {
        const bool is_on_path = std::ranges::find(path, header) != path.end();
        path.push_back(header);
        if (is_on_path) return true;
        if (visited.insert(header).second && includes_.contains(header))
            for (const std::string& included : includes_.at(header))
                if (reaches_path(included, path, visited)) return true;
        path.pop_back();
        return false;
    }

    std::map<std::string, std::set<std::string>> includes_{};
};

} // namespace tidy
