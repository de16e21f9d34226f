// Implements the rules of docs/CONTRIBUTING.md that can be checked automatically. Each function takes the text of a
// file and returns its violations, so a test can also call it on text that breaks the rule.
#pragma once

#include <algorithm>
#include <cctype>
#include <cstddef>
#include <initializer_list>
#include <map>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace tidy {

using Text = std::string_view;
using Violations = std::vector<std::string>; // "path:line: what is wrong", or "path: what is wrong"

inline constexpr std::size_t columns_max = 120;
inline constexpr std::size_t folder_sources_max = 25;

inline std::vector<Text> lines_of(Text text) {
    std::vector<Text> lines;
    while (!text.empty()) {
        const std::size_t end = std::min(text.find('\n'), text.size());
        lines.push_back(text.substr(0, end));
        text.remove_prefix(std::min(end + 1, text.size()));
    }
    return lines;
}

inline std::string at(Text path, std::size_t line, Text what) {
    return std::string(path).append(":").append(std::to_string(line)).append(": ").append(what);
}

inline Text without_comment(Text line) { return line.substr(0, line.find("//")); }

inline bool one_of(Text text, std::initializer_list<Text> set) {
    return std::find(set.begin(), set.end(), text) != set.end();
}

// Returns "kvilt/core/bytes.hpp" for `#include <kvilt/core/bytes.hpp>`, and nothing for a line without an include.
inline Text included_by(Text line) {
    if (!line.starts_with("#include")) return {};
    const std::size_t open = line.find_first_of("<\"");
    const std::size_t close = line.find_first_of(">\"", open + 1);
    return close < line.size() ? line.substr(open + 1, close - open - 1) : Text{};
}

// ---- Layers. Paths are relative to include/kvilt/.

// The table of docs/CONTRIBUTING.md, lowest layer first. A folder may include itself and the rows above its own.
inline constexpr Text layers[] = {
    "core",
    "env codec",
    "backend monitoring",
    "memtable log table partition replication conflict",
    "compose engine",
    "shards",
    "txn",
    "front",
    "database",
    "collections",
    "salvage",
    "ring remote transfer secondary",
    "admin",
};

// The row of `table` that lists `folder`, or the number of rows if none does.
inline std::size_t row_of(std::span<const Text> table, Text folder) {
    const auto padded = [](Text words) { return std::string(" ").append(words).append(" "); };
    std::size_t row = 0;
    while (row < table.size() && !padded(table[row]).contains(padded(folder))) ++row;
    return row;
}

inline bool is_private(Text header) { return header.starts_with("detail/") || header.starts_with("testing/detail/"); }

// Returns "log" for log/mapped.hpp and detail/log/segment_log.hpp, and nothing for a top-level header.
inline Text area_of(Text header) {
    if (header.starts_with("detail/")) header.remove_prefix(Text("detail/").size());
    const std::size_t slash = header.find('/');
    return slash == Text::npos ? Text{} : header.substr(0, slash);
}

inline bool is_slot(Text area) { return row_of(layers, area) == row_of(layers, "memtable"); }

// Returns the header that includes an .ipp file. It is next to the file, unless it is a top-level header.
inline std::string header_of(Text ipp) {
    if (ipp.starts_with("detail/admin/")) ipp.remove_prefix(Text("detail/admin/").size());
    return std::string(ipp.substr(0, ipp.rfind('.'))).append(".hpp");
}

// Top-level headers, the sources of kvilt::compiled and the test kit sit above all layers.
inline bool is_above_layers(Text header) {
    return one_of(area_of(header), {"", "src", "testing"}) && !header.starts_with("detail/");
}

// Generic code sees a slot only through its concept. These headers compose stores or read files, so they name policies.
inline bool may_name_policies(Text header) {
    return header.starts_with("ring/") || one_of(area_of(header), {"remote", "salvage", "secondary"});
}

// The folders of detail/ring/, from the lowest up: see docs/design/ring_control_plane.md.
inline constexpr Text ring_layers[] = {"placement",   "gossip",     "protocol", "isolation", "node",   "quorum",
                                       "leader",      "operations", "control",  "open",      "repair", "restore",
                                       "maintenance", "member",     "commit",   "client"};

inline bool may_include(Text header, Text other) {
    const Text from = area_of(header);
    const Text to = area_of(other);
    constexpr Text lowest = "detail/env/os/";
    if (other.starts_with(lowest) || other == "version.hpp") return true;
    if (header.ends_with(".ipp") && other == header_of(header)) return true;
    if (header.starts_with(lowest)) return false;
    if (constexpr Text ring = "detail/ring/"; header.starts_with(ring) && other.starts_with(ring))
        return row_of(ring_layers, area_of(other.substr(ring.size()))) <=
               row_of(ring_layers, area_of(header.substr(ring.size())));
    if (is_above_layers(header) || from == to) return true;
    if (is_above_layers(other)) return !is_private(header) && other == std::string(from).append(".hpp");
    if (is_slot(to) && !other.ends_with("/concept.hpp") && !may_name_policies(header)) return false;
    return row_of(layers, to) < row_of(layers, from);
}

inline bool may_include_boost(Text header) {
    return !one_of(area_of(header), {"core", "env", "backend"}) && !is_slot(area_of(header));
}

inline Violations check_includes(Text header, Text text) {
    Violations violations;
    if (!is_above_layers(header) && row_of(layers, area_of(header)) == std::size(layers))
        violations.push_back(
            at(header, 1, "its folder is in no layer: add it to docs/CONTRIBUTING.md and tests/tidy/"));
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const Text other = included_by(lines[i]);
        const auto add_violation = [&](Text why) {
            violations.push_back(at(header, i + 1, std::string("includes ").append(other).append(", ").append(why)));
        };
        if (other.empty()) continue;
        if (lines[i].find('"') != Text::npos) add_violation("but headers are included as <kvilt/...>");
        const bool is_opt_in = header == "codec/path.hpp" && other == "filesystem"; // no header includes it
        if (one_of(other, {"iostream", "regex", "filesystem", "kvilt/codec/path.hpp"}) && !is_opt_in)
            add_violation("which makes every user's files slower to compile");
        if (other.starts_with("boost/") && !may_include_boost(header))
            add_violation("but policies and the layers below them do not depend on Boost");
        if (other.starts_with("kvilt/") && !may_include(header, other.substr(6)))
            add_violation("but a header includes only lower layers, see docs/CONTRIBUTING.md");
    }
    return violations;
}

// ---- Encapsulation

inline bool declares_reference(Text text) {
    for (std::size_t at = text.find("& "); at != Text::npos; at = text.find("& ", at + 1))
        if (at != 0 && text[at - 1] != '&') return true;
    return false;
}

// The text of a requires-expression that begins at `keyword`: its parameters and its body. Empty for a requires-clause.
inline Text requires_expression(Text text, std::size_t keyword) {
    const auto skip_group = [&](std::size_t from, char open, char close) {
        std::size_t end = text.find_first_not_of(" \n", from);
        if (end == Text::npos || text[end] != open) return from;
        for (int depth = 0; end < text.size(); ++end)
            if ((depth += (text[end] == open) - (text[end] == close)) == 0) return end + 1;
        return from;
    };
    const std::size_t body = skip_group(keyword + Text("requires").size(), '(', ')');
    const Text expression = text.substr(keyword, skip_group(body, '{', '}') - keyword);
    // After `requires(condition)` a brace opens the body of a function, and a condition declares no reference.
    const Text head = text.substr(keyword, body - keyword);
    const bool is_clause = head.ends_with(')') && !declares_reference(head);
    return is_clause || !expression.ends_with('}') ? Text{} : expression;
}

// Only the contract may ask which members a backend or a store has. Everything else asks for a capability.
inline Violations check_probes(Text header, Text text) {
    Violations violations;
    if (header.ends_with("backend/backend.hpp") || header == "remote/concept.hpp") return violations;
    constexpr Text probed[] = {"backend.", "backend_.", "backend->",  "backend_->", "backend().",
                               "Backend&", "Backend::", "BackendOf<", "store.",     "store_.",
                               "store->",  "store_->",  "engine.",    "engine_."};
    for (std::size_t found = text.find("requires"); found != Text::npos; found = text.find("requires", found + 1)) {
        const Text expression = requires_expression(text, found);
        if (std::ranges::any_of(probed, [&](Text name) { return expression.contains(name); }))
            violations.push_back(at(header, lines_of(text.substr(0, found + 1)).size(),
                                    "probes a backend or a store: declare a capability, and ask Provides"));
    }
    return violations;
}

// Which lock guards which member of engine::State is known only to the engine and the shards.
inline Violations check_engine_state(Text header, Text text) {
    Violations violations;
    if (header.starts_with("detail/engine/") || header.starts_with("detail/shards/")) return violations;
    constexpr Text inner[] = {"engine::State", " State<",   "(State<",    "<State<",        ".state()",
                              "->state()",     ".writer()", "->writer()", ".maintenance()", "->maintenance()"};
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const auto reaches = [&](Text name) {
            const std::size_t found = lines[i].find(name);
            return found != Text::npos && !lines[i].substr(0, found).ends_with("manifest");
        };
        if (std::ranges::any_of(inner, reaches))
            violations.push_back(at(header, i + 1, "reaches into an engine: give engine::Engine a member function"));
    }
    return violations;
}

// Checks that all code is in the versioned namespace, and that a private header defines types only in a namespace named
// detail. Forward declarations and specializations refer to public types and are allowed. Relies on the layout that
// clang-format produces.
inline Violations check_namespaces(Text header, Text text) {
    Violations violations;
    std::vector<Text> namespaces;
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const Text line = without_comment(lines[i]);
        if (line.starts_with("namespace kvilt") && !line.starts_with("namespace kvilt::inline KVILT_ABI"))
            violations.push_back(at(header, i + 1, "open the namespace as kvilt::inline KVILT_ABI"));
        if (line.starts_with("namespace ") && !line.contains('}')) namespaces.push_back(line);
        if (lines[i].starts_with("} // namespace") && !namespaces.empty()) namespaces.pop_back();
        if (!is_private(header) || namespaces.empty()) continue;
        if (std::ranges::any_of(namespaces, [](Text name) { return name.contains("detail"); })) continue;
        if (!one_of(line.substr(0, line.find(' ')), {"class", "struct", "enum", "using", "concept"})) continue;
        const std::size_t after_name = line.find_first_of("<;:={");
        if (after_name == Text::npos || (line[after_name] != '<' && line[after_name] != ';'))
            violations.push_back(at(header, i + 1, "a private type outside a namespace named detail"));
    }
    return violations;
}

// ---- Sizes.

// Finds the folders that hold one file and nothing else.
inline Violations check_single_file_folders(const std::vector<std::string>& paths) {
    std::map<std::string, std::size_t> files_below;
    for (const std::string& path : paths)
        for (std::size_t slash = path.find('/'); slash != Text::npos; slash = path.find('/', slash + 1))
            ++files_below[path.substr(0, slash + 1)];
    Violations violations;
    for (const auto& [folder, count] : files_below)
        if (count == 1) violations.push_back(folder + ": holds a single file: move it to a neighbouring folder");
    return violations;
}

// Counts headers and source files. Subfolders count separately, and an .ipp file counts as part of its header.
inline Violations check_folder_sizes(const std::vector<std::string>& paths) {
    std::map<std::string, std::size_t> sources;
    for (const std::string& path : paths)
        if (path.ends_with(".hpp") || path.ends_with(".cpp")) ++sources[path.substr(0, path.rfind('/') + 1)];
    Violations violations;
    for (const auto& [folder, count] : sources)
        if (count > folder_sources_max)
            violations.push_back(folder + ": has " + std::to_string(count) + " files: group some in a subfolder");
    return violations;
}

// Returns names such as "log::Mapped" from the rows of a table that read "| [log](page) | `None`, `Mapped` | ... |".
inline std::vector<std::string> policies_listed(Text page) {
    std::vector<std::string> names;
    for (const Text line : lines_of(page)) {
        if (!line.starts_with("| [") || !line.contains("](docs/policies/")) continue;
        const std::string slot(line.substr(3, line.find(']') - 3));
        for (std::size_t at = line.find(" `"); at != Text::npos; at = line.find(" `", at + 1)) {
            const Text name = line.substr(at + 2, line.find_first_of("<`", at + 2) - at - 2);
            names.push_back(slot + "::" + std::string(name));
        }
    }
    return names;
}

// Counts columns and not bytes: continuation bytes of UTF-8 do not count.
inline Violations check_lines(Text path, Text text) {
    Violations violations;
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const auto columns = std::count_if(lines[i].begin(), lines[i].end(), [](char c) { return (c & 0xc0) != 0x80; });
        if (columns > static_cast<std::ptrdiff_t>(columns_max))
            violations.push_back(at(path, i + 1, "over 120 columns: break the line"));
        if (lines[i].ends_with(' ') || lines[i].ends_with('\r'))
            violations.push_back(at(path, i + 1, "trailing space"));
        if (lines[i].find('\t') != Text::npos) violations.push_back(at(path, i + 1, "a tab"));
        for (const Text mark : {Text("TO"
                                     "DO"),
                                Text("FIX"
                                     "ME")})
            if (lines[i].find(mark) != Text::npos)
                violations.push_back(at(path, i + 1, std::string(mark) + ": do it, or decide it in docs/decisions/"));
    }
    if (!text.empty() && !text.ends_with('\n')) violations.push_back(at(path, lines.size(), "no newline at the end"));
    return violations;
}

// ---- Comments and pages.

inline Violations check_purpose(Text path, Text text) {
    const std::vector<Text> lines = lines_of(text);
    std::size_t i = 0;
    while (i < lines.size() && lines[i].starts_with("//")) ++i;
    if (i == 0 || lines[0].find(' ', 3) == Text::npos)
        return {at(path, 1, "a header begins with a comment that says what it is for")};
    if (i == lines.size() || lines[i] != "#pragma once")
        return {at(path, i + 1, "#pragma once must follow the first comment")};
    return {};
}

// Returns a page with the lines of its tables left empty, because table rows cannot be wrapped.
inline std::string without_tables(Text text) {
    std::string rest;
    bool table = false;
    for (std::size_t i = 0; i < text.size(); ++i) {
        if (i == 0 || text[i - 1] == '\n') table = text[i] == '|';
        if (!table || text[i] == '\n') rest += text[i];
    }
    return rest;
}

inline std::string without_indentation(Text text) {
    std::string lines;
    for (const Text line : lines_of(text))
        lines.append(line.substr(std::min(line.find_first_not_of(' '), line.size()))).append("\n");
    return lines;
}

// Whether `snippet` consists of whole lines of `program`. An empty line may stand for omitted ones.
inline bool is_quoted(Text snippet, Text program) {
    const std::string lines = "\n" + without_indentation(program);
    std::size_t at = 0;
    std::string part = "\n";
    const std::string wanted = without_indentation(snippet).append("\n");
    for (const Text line : lines_of(wanted)) {
        if (!line.empty()) {
            part.append(line).append("\n");
        } else if (part != "\n") {
            at = lines.find(part, at);
            if (at == Text::npos) return false;
            at += part.size() - 1;
            part = "\n";
        }
    }
    return true;
}

// The C++ code of a page is quoted from `programs`, or is marked "cpp sketch" because it is no program.
inline Violations check_snippets(Text path, Text page, const std::vector<std::string>& programs) {
    Violations violations;
    const std::vector<Text> lines = lines_of(page);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        if (!lines[i].starts_with("```")) continue;
        const std::size_t begin = i;
        std::string snippet;
        while (++i < lines.size() && lines[i] != "```") snippet.append(lines[i]).append("\n");
        if (lines[begin] != "```cpp") continue;
        const auto quotes = [&snippet](const std::string& program) { return is_quoted(snippet, program); };
        if (std::none_of(programs.begin(), programs.end(), quotes))
            violations.push_back(at(path, begin + 1,
                                    "not part of a program in examples/: quote one, or write ```cpp sketch if this "
                                    "code is no program"));
    }
    return violations;
}

inline Violations check_paths(Text path, Text text) {
    Violations violations;
    for (const Text local : {Text("/wo"
                                  "rk/"),
                             Text("/ro"
                                  "ot/"),
                             Text("/ho"
                                  "me/")})
        if (const std::size_t found = text.find(local); found != Text::npos) {
            const auto line = static_cast<std::size_t>(
                std::count(text.begin(), text.begin() + static_cast<std::ptrdiff_t>(found), '\n'));
            violations.push_back(at(path, line + 1, std::string("contains a path of one machine: ").append(local)));
        }
    return violations;
}

// Every address whose last part is the name of this project.
inline std::vector<std::string> addresses_named(Text text) {
    std::vector<std::string> addresses;
    for (std::size_t from = text.find("https://"); from != Text::npos; from = text.find("https://", from + 1)) {
        Text address = text.substr(from, text.find_first_of(" \n\"'`<>()", from) - from);
        while (address.ends_with('.') || address.ends_with(',')) address.remove_suffix(1);
        if (address.ends_with("/kvilt")) addresses.emplace_back(address);
    }
    return addresses;
}

// ---- References to headers.

// Whether `name` is the end of one of `paths` or of a folder that contains one, in whole components.
inline bool names_existing(Text name, const std::vector<std::string>& paths) {
    const std::string tail = std::string("/").append(name);
    return std::any_of(paths.begin(), paths.end(), [&](const std::string& path) {
        const std::string whole = std::string("/").append(path);
        return name.ends_with('/') ? whole.contains(tail) : whole.ends_with(tail);
    });
}

// Checks the headers, and the folders under include/kvilt/, that `text` names. The compiler checks #include lines.
// Patterns such as "*_of.hpp" and one-letter placeholders such as "x.hpp" are skipped.
inline Violations check_headers_named(Text path, Text text, const std::vector<std::string>& paths) {
    constexpr Text path_characters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_./*";
    Violations violations;
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        if (lines[i].starts_with("#include") && !(path.ends_with(".md") && lines[i].contains("<kvilt/"))) continue;
        for (std::size_t end = 0, begin; (begin = lines[i].find_first_of(path_characters, end)) != Text::npos;) {
            end = lines[i].find_first_not_of(path_characters, begin);
            Text name = lines[i].substr(begin, end - begin);
            while (name.ends_with('.')) name.remove_suffix(1);
            while (name.starts_with("../")) name.remove_prefix(3);
            const bool header = (name.ends_with(".hpp") || name.ends_with(".ipp")) &&
                                name.substr(name.rfind('/') + 1).size() > Text("x.hpp").size();
            const bool folder = name.starts_with("include/kvilt/") && name.ends_with('/');
            if (name.contains('*') || name.starts_with("boost/") || name.starts_with('/')) continue;
            if ((header || folder) && !names_existing(name, paths))
                violations.push_back(at(path, i + 1, std::string("names ").append(name) + ", which does not exist"));
        }
    }
    return violations;
}

// Finds text that sends users to a private header. The library's own #include lines are exempt.
inline Violations check_no_private_header(Text path, Text text) {
    Violations violations;
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i)
        if (lines[i].contains("<kvilt/detail/") && !(path.starts_with("include/") && lines[i].starts_with("#include")))
            violations.push_back(at(path, i + 1, "asks users to include a header under detail/"));
    return violations;
}

// Custom policies must be writable with public names alone. Comments may use the word.
inline Violations check_no_private_name(Text path, Text text) {
    Violations violations;
    const auto is_letter = [](char c) { return c == '_' || std::isalnum(static_cast<unsigned char>(c)) != 0; };
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const std::string code = " " + std::string(without_comment(lines[i])) + " ";
        for (std::size_t found = code.find("detail"); found != Text::npos; found = code.find("detail", found + 1))
            if (!is_letter(code[found - 1]) && !is_letter(code[found + Text("detail").size()]))
                violations.push_back(at(path, i + 1, "names `detail`, which is private"));
    }
    return violations;
}

} // namespace tidy
