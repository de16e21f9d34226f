// Checks docs/design/readme_claims.md against the README and the names of the tests.
#pragma once

#include "tidy.hpp"

namespace tidy {

// Returns Markdown text on one line, with each link replaced by its text.
inline std::string plain_text(Text markdown) {
    std::string text;
    for (std::size_t i = 0; i < markdown.size(); ++i) {
        const char c = markdown[i] == '\n' ? ' ' : markdown[i];
        if (markdown.substr(i).starts_with("]("))
            i = std::min(markdown.find(')', i), markdown.size());
        else if (c != '[' && (c != ' ' || !text.ends_with(' ')))
            text += c;
    }
    return text;
}

inline std::vector<Text> quotes_in(Text text) {
    std::vector<Text> quotes;
    for (std::size_t open, close; (open = text.find('"')) != Text::npos; text.remove_prefix(close + 1)) {
        if ((close = text.find('"', open + 1)) == Text::npos) break;
        quotes.push_back(text.substr(open + 1, close - open - 1));
    }
    return quotes;
}

// Returns the names of the test cases and subcases in a source file.
inline std::vector<std::string> tests_defined(Text source) {
    std::vector<std::string> names;
    const std::string unindented = without_indentation(source);
    for (const Text line : lines_of(unindented))
        if (line.starts_with("TEST_CASE") || line.starts_with("SUBCASE"))
            if (const std::vector<Text> quotes = quotes_in(line); !quotes.empty()) names.emplace_back(quotes.front());
    return names;
}

inline std::vector<std::string> bullets_of(Text page) {
    std::vector<std::string> bullets;
    bool is_inside = false;
    for (const Text line : lines_of(page)) {
        if (line.starts_with("- ")) bullets.emplace_back();
        is_inside = line.starts_with("- ") || (is_inside && line.starts_with("  "));
        if (is_inside) bullets.back().append(line);
    }
    return bullets;
}

// A row reads `| "claim", ... | types | "test", [file](path), ... |`. Another check follows the links.
inline Violations check_claims(Text path, Text page, Text readme, const std::vector<std::string>& tests) {
    Violations violations;
    const std::string claimed = plain_text(readme);
    std::vector<Text> claims;
    const std::vector<Text> lines = lines_of(page);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        if (!lines[i].starts_with("| \"")) continue;
        for (const Text claim : quotes_in(lines[i].substr(0, lines[i].find(" |")))) {
            claims.push_back(claim);
            if (!claimed.contains(claim))
                violations.push_back(at(path, i + 1, std::string("the README does not say: ").append(claim)));
        }
        const Text cell = lines[i].substr(lines[i].rfind("| ") + 2);
        if (quotes_in(cell).empty() && !cell.contains("](") && !cell.starts_with("None: "))
            violations.push_back(at(path, i + 1, "name a test, or write None and the reason"));
        for (const Text test : quotes_in(cell))
            if (std::ranges::find(tests, test) == tests.end())
                violations.push_back(at(path, i + 1, std::string("there is no test named: ").append(test)));
    }
    for (const std::string& bullet : bullets_of(readme)) {
        const std::string text = plain_text(bullet);
        if (std::ranges::none_of(claims, [&](Text claim) { return text.contains(claim); }))
            violations.push_back(std::string(path).append(": no row quotes this bullet of the README: ").append(text));
    }
    return violations;
}

} // namespace tidy
