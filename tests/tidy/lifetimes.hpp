// Detects two lifetime bugs that neither the compilers nor clang-tidy 19 report.
#pragma once

#include "tidy.hpp"

namespace tidy {

// In `for (auto& name : files.list().value())`, g++ 12 destroys the Result before the loop starts.
inline Violations check_loops(Text path, Text text) {
    Violations violations;
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const Text code = without_comment(lines[i]);
        const std::size_t loop = code.find_first_not_of(' ');
        if (loop == Text::npos || !code.substr(loop).starts_with("for (")) continue;
        std::size_t end = code.find('(');
        for (int depth = 0; end < code.size(); ++end)
            if ((depth += (code[end] == '(') - (code[end] == ')')) == 0) break;
        const Text head = code.substr(0, end);
        if (head.contains(" : ") && head.ends_with(").value()"))
            violations.push_back(at(path, i + 1, "the loop refers into a temporary: give the Result a name"));
    }
    return violations;
}

// glibc aborts the process if it cannot allocate memory to register the destructor of a thread_local object. The
// library therefore has only scalar thread_local variables, and keeps objects in a PerThread.
inline Violations check_thread_locals(Text path, Text text) {
    Violations violations;
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const Text code = without_comment(lines[i]);
        const bool is_scalar =
            code.contains("= nullptr;") || code.contains("= &") || code.contains("= 0;") || code.contains("= false;");
        const bool is_plain_struct =
            code.contains("thread_local ThreadState ") || code.contains("thread_local Beacon ");
        if (code.contains("thread_local ") && !is_plain_struct && (!is_scalar || code.contains('<')))
            violations.push_back(at(path, i + 1, "a thread_local that may have a destructor: use PerThread"));
    }
    return violations;
}

} // namespace tidy
