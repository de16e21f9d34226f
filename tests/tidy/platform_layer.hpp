// The rules that keep everything that depends on the operating system or the compiler in one place.
// docs/decisions/0100-keep-the-operating-system-and-the-compiler-in-one-layer.md
#pragma once

#include "guest.hpp"
#include "tidy.hpp"

namespace tidy {

inline constexpr Text compiler_header = "detail/env/os/compiler.hpp";

// The remote clients use POSIX sockets directly.
inline bool may_use_system(Text header) {
    return area_of(header) == "env" ||
           one_of(header, {"detail/remote/socket.hpp", "detail/remote/redis/connection.hpp",
                           "detail/remote/redis/tls.hpp", "detail/remote/postgres/connection.hpp"});
}

// A line of code without its comment. `literals` has the contents of its string and character literals.
struct Code {
    std::vector<Text> words{};
    std::vector<Text> literals{};
    std::vector<Text> global_calls{}; // such as `close` in `::close(file)`
};

inline Code parse_code(Text line) {
    Code code;
    for (std::size_t at = 0; at < line.size() && !line.substr(at).starts_with("//");) {
        const bool is_number = line[at] >= '0' && line[at] <= '9';
        std::size_t end = line.find_first_not_of(std::string(name_characters) + (is_number ? "'" : ""), at);
        if (end != at) {
            const Text word = code.words.emplace_back(line.substr(at, end - at));
            const Text before = line.substr(0, at);
            if (before.ends_with("::") && (at == 2 || Text(" (!{").contains(line[at - 3])) && end < line.size() &&
                line[end] == '(')
                code.global_calls.push_back(word);
        } else if (line[at] == '"' || line[at] == '\'') {
            for (end = at + 1; end < line.size() && line[end] != line[at];) end += line[end] == '\\' ? 2U : 1U;
            code.literals.push_back(line.substr(at + 1, end++ - at - 1));
        } else {
            ++end;
        }
        at = end;
    }
    return code;
}

inline bool is_errno_name(Text word) {
    if (one_of(word, {"ELSE", "ELSIF", "END", "EXCEPTION", "EXISTS", "EXIT"})) return false; // SQL in raw strings
    return word == "errno" || (word.size() >= 3 && word.starts_with('E') &&
                               word.find_first_not_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ2") == Text::npos);
}

inline bool is_extension(Text word) {
    if (one_of(word, {"asm", "gnu", "msvc", "clang", "no_unique_address"})) return true;
    const bool is_reserved =
        word.size() > 1 && word[0] == '_' && (word[1] == '_' || (word[1] >= 'A' && word[1] <= 'Z'));
    return is_reserved && !word.starts_with("__cpp_") &&
           !one_of(word, {"__VA_ARGS__", "__FILE__", "__LINE__", "__has_include", "_KiB", "_MiB", "_GiB"});
}

// The names that os/ takes from the system's headers, rather than from the compiler.
inline bool is_system_name(Text word) {
    return one_of(word, {"_WIN32", "__APPLE__", "__linux__", "_IOR", "_SC_PAGESIZE"}) || word.starts_with("_Unwind_") ||
           word.starts_with("_URC_");
}

inline bool is_system_header(Text name) {
    constexpr Text libraries[] = {"xxhash.h",    "lz4.h", "zstd.h",   "libpq-fe.h",
                                  "postgresql/", "grpc/", "hiredis/", "openssl/"};
    if (one_of(name, {"cerrno", "csignal"})) return true;
    return name.ends_with(".h") && std::ranges::none_of(libraries, [&](Text start) { return name.starts_with(start); });
}

// A slash in these files is part of an encoding or of the name of a format. The laws and the simulated file
// system spell out the separator that the contract prescribes.
inline bool may_have_slashes(Text header) {
    return one_of(area_of(header), {"env", "codec", "partition", "remote"}) ||
           (header.starts_with("testing/") && (header.contains("/memory_world") || header.contains("/laws/"))) ||
           one_of(header, {"replication/multi_leader.hpp", "detail/collections/schema/edit_checks.ipp"});
}

inline bool has_separator(Text literal) {
    return (literal.starts_with('/') && literal != "/nodes/") || literal.starts_with("./") ||
           literal.starts_with("../");
}

inline Violations check_platform_layer(Text header, Text text) {
    Violations violations;
    if (header == compiler_header) return violations;
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const auto report = [&](Text what, Text where) {
            violations.push_back(at(header, i + 1, std::string(what).append(" belongs in ").append(where)));
        };
        const Code code = parse_code(lines[i]);
        for (const Text word : code.words) {
            const bool is_allowed =
                area_of(header) == "env" && (is_system_name(word) || header.ends_with("/win32.hpp"));
            if (is_extension(word) && !is_allowed) report(word, compiler_header);
        }
        if (lines[i].starts_with("#pragma") && lines[i] != "#pragma once" && !header.ends_with("_macros.def"))
            report("a pragma", compiler_header);
        for (const Text literal : code.literals)
            if (has_separator(literal) && !may_have_slashes(header)) report("a path separator", "detail/env/paths.hpp");
        if (may_use_system(header)) continue;
        if (is_system_header(included_by(lines[i]))) report(included_by(lines[i]), "env/");
        for (const Text word : code.words)
            if (is_errno_name(word) ||
                one_of(word, {"KVILT_WINDOWS", "KVILT_MACOS", "KVILT_LINUX", "KVILT_GNU", "win32"}))
                report(word, "env/");
        for (const Text call : code.global_calls) // the functions of OpenSSL and hiredis have capital letters
            if (call.find_first_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ") == Text::npos) report(call, "env/");
    }
    return violations;
}

} // namespace tidy
