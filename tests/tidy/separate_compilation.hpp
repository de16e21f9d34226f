// The rules that keep the header-only and the compiled form of the library equivalent.
#pragma once

#include "guest.hpp"
#include "tidy.hpp"

namespace tidy {

// Checks the .ipp file at `path` (relative to include/kvilt/). `header` is the text of its header, and `sources` the
// concatenated text of kvilt/src/.
inline Violations check_ipp(Text path, Text text, Text header, Text sources) {
    Violations violations;
    const std::string include = std::string("#include <kvilt/").append(path).append(">\n");
    if (header.ends_with(restores_macros)) header.remove_suffix(restores_macros.size());
    if (!header.ends_with("#ifndef KVILT_SEPARATE_COMPILATION\n" + include + "#endif\n"))
        violations.push_back(at(path, 1, "its header must end by including it, unless KVILT_SEPARATE_COMPILATION"));
    if (!sources.contains(include) || sources.find(include) != sources.rfind(include))
        violations.push_back(at(path, 1, "exactly one file of kvilt/src/ must include it"));

    // A program that mixes both forms would have two copies of a static variable, and a helper with internal linkage
    // would make the inline functions that use it differ between files.
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const Text line = without_comment(lines[i]);
        const bool local = line.contains("static ") || (line.contains("thread_local ") && !line.starts_with("inline"));
        if ((local && !line.contains("static constexpr ")) || line.contains("namespace {"))
            violations.push_back(at(path, i + 1, "use an inline variable or function, or keep this in the header"));
    }
    return violations;
}

} // namespace tidy
