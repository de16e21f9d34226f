// The rules that let kvilt share a process and a translation unit with any other code.
// docs/decisions/0082-assume-nothing-about-the-process-that-hosts-a-store.md
#pragma once

#include "tidy.hpp"

namespace tidy {

inline constexpr Text name_characters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_";

// Each shared library may have its own copy of these variables. Add one only if that is harmless.
inline constexpr std::pair<Text, Text> duplicable_variables[] = {
    // These find, or point to, the state that the whole process shares.
    {"detail/core/process/process.hpp", "found first state process beacon stays_loaded"},
    {"detail/core/process/call_scope.hpp", "first_used_"},
    {"detail/env/posix/lock.hpp", "instance"},
    // Fork handlers, of which any number may run.
    {"detail/env/fork_counter.hpp", "process registered"},
    {"detail/remote/etcd/rpc.hpp", "registered mutex_ running_at_fork_"},
    // Constants and stateless objects, whose addresses are never compared.
    {"conflict/expiring.hpp", "clock"},
    {"detail/env/lifetime.hpp", "endless"},
    {"detail/env/os/process_events.hpp", "is_exiting"},
    {"detail/env/os/win32.hpp", "call"},
    {"detail/env/posix/mapping.hpp", "page_bytes"},
    {"detail/remote/redis/key_list.hpp", "script"},
    {"detail/remote/redis/reply.hpp", "table"},
    {"detail/remote/redis/script.hpp", "script"},
    {"detail/remote/redis/tls.hpp", "made"},
    {"env/system.hpp", "system"},
    // Hints and caches.
    {"detail/core/process/per_thread.hpp", "own"},
    {"detail/env/os/thread_exit.hpp", "key is_locked_ entries_ count_ next_sweep_"},
    {"detail/engine/write/backoff_mutex.hpp", "previous_commit_"},
    {"detail/memtable/hash_index.hpp", "filtered_lookups_left"},
    {"testing/detail/memory_world/memory_image.hpp", "spare"},
    // Each index keeps a copy of its seed.
    {"detail/memtable/hash_seed.hpp", "seed"},
    // Limits the recursion within one codec.
    {"detail/codec/value_parts.hpp", "count_"},
    // Exists only with assertions, and is read only by kvilt_soak.
    {"detail/core/merge.hpp", "merge_steps"},
    // Read only by leak checkers.
    {"detail/env/fork_guard.hpp", "all"},
    // Used only behind the virtual functions of one simulated file system.
    {"testing/detail/memory_world/memory_tree.hpp", "last_inode"},
};

inline bool has_word(Text words, Text word) { return row_of(std::span(&words, 1), word) == 0; }

// Returns the name of the static, inline or thread_local variable that a line defines, unless it is constexpr. A
// definition with parentheses looks like a function, and is recognized only if its first argument is a literal.
inline Text static_variable_in(Text line) {
    const Text code = without_comment(line);
    if (!code.contains("static ") && !code.contains("inline ") && !code.contains("thread_local ")) return {};
    std::size_t end = 0;
    for (int depth = 0; end < code.size() && (depth > 0 || !Text("=({;\"").contains(code[end])); ++end)
        depth += Text("<[").contains(code[end]) - Text(">]").contains(code[end]);
    if (end == code.size() || code[end] == '"') return {};
    if (code[end] == '(' && code.find_first_of("\"0123456789", end) != end + 1) return {};
    Text head = code.substr(0, end);
    if (!has_word(head, "static") && !has_word(head, "inline") && !has_word(head, "thread_local")) return {};
    if (has_word(head, "constexpr") || has_word(head, "namespace") || head.contains("operator")) return {};
    while (head.ends_with(' ')) head.remove_suffix(1);
    if (head.ends_with(']')) head = head.substr(0, head.rfind('['));
    return head.substr(head.find_last_not_of(name_characters) + 1);
}

inline Violations check_statics(Text header, Text text) {
    Violations violations;
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const Text name = static_variable_in(lines[i]);
        const auto allows = [&](const auto& row) { return row.first == header && has_word(row.second, name); };
        if (!name.empty() && std::ranges::none_of(duplicable_variables, allows))
            violations.push_back(at(header, i + 1,
                                    "a plugin gets its own copy of this variable: move it to the store, Process or "
                                    "ThreadState, or list it in tests/tidy/guest.hpp"));
    }
    return violations;
}

// The functions of the C library that need no system call outside `systemd-analyze syscall-filter @system-service`.
inline constexpr Text unfiltered_functions =
    "access clock_gettime close closedir connect faccessat fallocate fchmod fchmodat fchown fchownat fcntl fdatasync "
    "fdopendir flock freeaddrinfo fstat fstatat fstatfs fstatvfs fsync ftruncate gai_strerror getaddrinfo getcwd "
    "getegid getentropy geteuid getpid getrlimit getrusage getsockopt ioctl linkat lseek madvise mkdirat mmap msync "
    "munmap nanosleep open openat poll posix_fadvise prctl pread preadv2 pwrite read readdir recv renameat "
    "sched_yield send setsockopt socket stat statfs statx sync_file_range sysconf unlinkat";

// Functions that are safe only with the precautions that these files take.
inline constexpr std::pair<Text, Text> confined_functions[] = {
    {"detail/env/os/thread_exit.hpp", "pthread_key_create pthread_setspecific"},
    {"detail/env/os/keep_loaded.hpp", "dladdr dlerror dlopen"},
    {"detail/env/os/process_events.hpp", "pthread_atfork"},
    {"detail/env/posix/mapping.ipp", "mincore"},
    {"detail/env/posix/thread.hpp", "pthread_detach pthread_equal pthread_join pthread_self"},
    {"detail/env/posix/thread.ipp",
     "pthread_attr_destroy pthread_attr_init pthread_attr_setstacksize pthread_create pthread_sigmask"},
};

// Checks calls of the form `::name(`, and that every thread is started by a function that reports failure.
inline Violations check_system_calls(Text header, Text text) {
    Violations violations;
    const std::vector<Text> lines = lines_of(text);
    for (std::size_t i = 0; i < lines.size(); ++i) {
        const Text code = without_comment(lines[i]);
        for (std::size_t found = code.find("::", 1); found != Text::npos; found = code.find("::", found + 2)) {
            const std::size_t end = code.find_first_not_of(name_characters, found + 2);
            if (!Text(" (!{").contains(code[found - 1]) || end == Text::npos || code[end] != '(') continue;
            const Text name = code.substr(found + 2, end - found - 2);
            if (name.find_first_of("ABCDEFGHIJKLMNOPQRSTUVWXYZ") != Text::npos) continue; // OpenSSL or hiredis
            const auto allows = [&](const auto& row) { return row.first == header && has_word(row.second, name); };
            if (!has_word(unfiltered_functions, name) && std::ranges::none_of(confined_functions, allows))
                violations.push_back(at(header, i + 1, std::string(name) + "() is not in tests/tidy/guest.hpp"));
        }
        if (header.starts_with("testing/") || header == "env/executor.hpp") continue;
        for (const Text start :
             {"std::thread", "std::jthread", "std::async", "executor->start(", "executor.start(", "executor_.start("})
            if (code.contains(start)) violations.push_back(at(header, i + 1, "use detail::start_worker()"));
    }
    return violations;
}

inline constexpr Text hides_macros = "#pragma once\n\n#include <kvilt/detail/core/hide_macros.def>\n";
inline constexpr Text restores_macros = "\n#include <kvilt/detail/core/restore_macros.def>\n";

inline Violations check_hides_macros(Text header, Text text) {
    if (is_private(header) || header == "version.hpp") return {};
    if (text.contains(hides_macros) && text.ends_with(restores_macros)) return {};
    return {at(header, 1, "a public header includes hide_macros.def first and restore_macros.def last")};
}

// Returns the rest of each line that starts with `prefix`, up to any quotation mark.
inline std::vector<Text> names_after(Text prefix, Text text) {
    std::vector<Text> names;
    for (const Text line : lines_of(text))
        if (line.starts_with(prefix))
            names.push_back(line.substr(0, line.find('"', prefix.size())).substr(prefix.size()));
    return names;
}

} // namespace tidy
