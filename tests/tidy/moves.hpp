// Finds two faults that compilers do not report. One is an argument that a call both moves and uses: with g++,
// `scan(range.from, std::move(range))` passes an empty string. The other is a loop over a part of a temporary, as in
// `for (auto& name : files.list().value())`: with g++ 12 the temporary is gone when the loop begins.
#pragma once

#include "tidy.hpp"
#include <algorithm>

namespace tidy {

inline bool opens(char c) { return c == '(' || c == '[' || c == '{'; }
inline bool closes(char c) { return c == ')' || c == ']' || c == '}'; }

// The place of the bracket around `at`, or npos.
inline std::size_t bracket_around(Text code, std::size_t at) {
    for (std::size_t depth = 0; at-- > 0;) {
        if (closes(code[at])) ++depth;
        if (opens(code[at]) && depth-- == 0) return at;
    }
    return Text::npos;
}

inline std::size_t end_of_bracket(Text code, std::size_t at) {
    for (std::size_t depth = 0; at < code.size(); ++at) {
        if (opens(code[at])) ++depth;
        if (closes(code[at]) && --depth == 0) break;
    }
    return at;
}

// Whether `code` names the variable, and not a member of the same name, a lambda's capture or a declaration of it.
inline bool uses(Text code, Text variable) {
    const auto part_of_name = [](char c) { return std::isalnum(static_cast<unsigned char>(c)) != 0 || c == '_'; };
    for (std::size_t at = 0; (at = code.find(variable, at)) != Text::npos; at += variable.size()) {
        const std::size_t end = at + variable.size();
        const char before = at == 0 ? ' ' : code[at - 1];
        const char after = end == code.size() ? ' ' : code[end];
        if (part_of_name(before) || part_of_name(after) || before == '.' || before == '>') continue;
        if (code.substr(end).starts_with(" = ")) continue;
        return true;
    }
    return false;
}

// Looks at the call that has the move as an argument, and at up to two calls around that one.
inline Violations check_moves(Text path, Text text) {
    static constexpr Text move = "std::move(";
    const std::string code = Blanked(text).code();
    Violations violations;
    for (std::size_t at = 0; (at = code.find(move, at)) != std::string::npos; at += move.size()) {
        const std::size_t name = at + move.size();
        const Text variable = Text(code).substr(name, code.find(')', name) - name);
        if (variable.find_first_of("([.*->") != Text::npos) continue;
        std::size_t bracket = at;
        for (int calls = 0; calls < 3; ++calls) {
            bracket = bracket_around(code, bracket);
            if (bracket == Text::npos || code[bracket] != '(') break;
            const Text head = Text(code).substr(0, bracket);
            if (head.ends_with("if ") || head.ends_with("for ") || head.ends_with("while ")) break;
            const std::size_t behind = name + variable.size();
            if (!uses(Text(code).substr(bracket, at - bracket), variable) &&
                !uses(Text(code).substr(behind, end_of_bracket(code, bracket) - behind), variable))
                continue;
            const auto line =
                static_cast<std::size_t>(std::count(code.begin(), code.begin() + std::ptrdiff_t(at), '\n'));
            violations.push_back(tidy::at(path, line + 1, "a call moves this argument and uses it in another one"));
            break;
        }
    }
    return violations;
}

inline Violations check_loops(Text path, Text text) {
    static constexpr Text loop = "for (";
    const std::string code = Blanked(text).code();
    Violations violations;
    for (std::size_t at = 0; (at = code.find(loop, at)) != std::string::npos; at += loop.size()) {
        const std::size_t bracket = at + loop.size() - 1;
        const Text head = Text(code).substr(bracket, end_of_bracket(code, bracket) - bracket);
        if (head.find(" : ") == Text::npos || !head.ends_with(").value()")) continue;
        const auto line = static_cast<std::size_t>(std::count(code.begin(), code.begin() + std::ptrdiff_t(at), '\n'));
        violations.push_back(tidy::at(path, line + 1, "a loop over a part of a temporary: give the Result a name"));
    }
    return violations;
}

// glibc aborts the process if it has no memory to register the destructor of a thread_local object. So the library has
// only thread-local pointers, integers and function pointers, and keeps objects in a PerThread.
inline Violations check_thread_locals(Text path, Text text) {
    static constexpr Text keyword = "thread_local ";
    const std::string code = Blanked(text).code();
    Violations violations;
    for (std::size_t at = 0; (at = code.find(keyword, at)) != std::string::npos; at += keyword.size()) {
        const Text declaration = Text(code).substr(at, code.find(';', at) - at);
        const bool is_scalar =
            declaration.ends_with("= nullptr") || declaration.ends_with("= 0") || declaration.ends_with("= false");
        if (is_scalar && declaration.find('<') == Text::npos) continue;
        const auto line = static_cast<std::size_t>(std::count(code.begin(), code.begin() + std::ptrdiff_t(at), '\n'));
        violations.push_back(tidy::at(path, line + 1, "a thread_local that may have a destructor: use PerThread"));
    }
    return violations;
}

} // namespace tidy
