// Checks that the links of pages, and the paths under docs/ that any file names, lead to existing files and headings.
#pragma once

#include "tidy.hpp"
#include <filesystem>
#include <set>

namespace tidy {

// Returns the anchor that GitHub gives to a heading.
inline std::string anchor_of(Text heading) {
    std::string anchor;
    for (const char c : heading) {
        const auto byte = static_cast<unsigned char>(c);
        if (c == ' ') anchor += '-';
        if (std::isalnum(byte) != 0 || c == '-' || c == '_') anchor += static_cast<char>(std::tolower(byte));
    }
    return anchor;
}

// The files, folders and headings that a link can lead to. Paths are relative to the root of the repository.
class LinkTargets {
public:
    // A repeated heading gets no second anchor, because GitHub and MkDocs number them differently.
    void add(const std::string& path, Text text) {
        targets_.insert(path);
        for (std::size_t slash = path.find('/'); slash != Text::npos; slash = path.find('/', slash + 1))
            targets_.insert(path.substr(0, slash));
        if (!path.ends_with(".md")) return;
        bool code = false;
        for (const Text line : lines_of(text)) {
            if (line.starts_with("```")) code = !code;
            if (!code && line.starts_with('#'))
                targets_.insert(path + "#" + anchor_of(line.substr(line.find(' ') + 1)));
        }
    }

    bool contains(const std::filesystem::path& target) const {
        std::string normal = target.lexically_normal().generic_string();
        if (normal.ends_with('/')) normal.pop_back();
        return targets_.contains(normal);
    }

private:
    std::set<std::string> targets_;
};

inline std::string broken_link(Text path, Text text, std::size_t offset, Text link) {
    return at(path, lines_of(text.substr(0, offset + 1)).size(), std::string("no such file or heading: ").append(link));
}

// Checks the Markdown links of a page, except those to web sites.
inline Violations check_links(Text path, Text page, const LinkTargets& targets) {
    Violations violations;
    for (std::size_t from = page.find("]("); from != Text::npos; from = page.find("](", from + 1)) {
        const Text link = page.substr(from + 2, page.find(')', from) - from - 2);
        const bool lambda = link.empty() || (link.contains(' ') && !link.contains(".md") && !link.contains('#'));
        if (lambda || link.starts_with("http")) continue;
        const Text base = link.starts_with('#') ? path : path.substr(0, path.rfind('/') + 1);
        if (!targets.contains(std::string(base).append(link)))
            violations.push_back(broken_link(path, page, from, link));
    }
    return violations;
}

// Checks every path that starts with "docs/", whatever its ending: a rename or a line break can cut off the ".md".
inline Violations check_page_references(Text path, Text text, const LinkTargets& targets) {
    constexpr Text path_characters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-/.#";
    Violations violations;
    for (std::size_t from = text.find("docs/"); from != Text::npos; from = text.find("docs/", from + 1)) {
        const bool in_url = text.substr(text.find_last_not_of(path_characters, from) + 1).starts_with("//");
        Text name = text.substr(from, text.find_first_not_of(path_characters, from) - from);
        while (name.ends_with('.')) name.remove_suffix(1);
        if (!in_url && !targets.contains(name)) violations.push_back(broken_link(path, text, from, name));
    }
    return violations;
}

} // namespace tidy
