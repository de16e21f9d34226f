// Calls to the in-memory environment, and faults that make them fail.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <cerrno>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

enum class CallKind : std::uint8_t {
    open,
    create,
    read,
    write,
    sync,
    size,
    resize,
    reserve,
    map,
    close,
    remove,
    rename,
    link,
    exists,
    list,
    create_directory,
    sync_directory,
    open_directory,
    lock,
};

inline constexpr std::size_t call_kind_count = static_cast<std::size_t>(CallKind::lock) + 1;

constexpr const char* name_of(CallKind kind) noexcept {
    constexpr const char* names[] = {
        "open",  "create", "read",   "write", "sync",   "size", "resize",           "reserve",        "map",
        "close", "remove", "rename", "link",  "exists", "list", "create_directory", "sync_directory", "open_directory",
        "lock"};
    static_assert(std::size(names) == call_kind_count);
    return names[static_cast<std::size_t>(kind)];
}

// One call as a hook sees it. The hook is called twice: before the call has any effect, and after it has finished.
struct Call {
    CallKind kind = CallKind::open;
    bool done = false;
    bool failed = false;      // valid only if `done`
    std::uint64_t number = 0; // number of the call in this environment, from 1
    std::string path{};       // for calls with two paths, the first one
    std::uint64_t offset = 0; // of reads and writes
    std::uint64_t bytes = 0;  // bytes to read or write, or the new length for resize and reserve
};

// Makes a matching call fail with an errno.
struct Fault {
    std::optional<CallKind> kind{}; // empty: any kind of call
    std::uint64_t call = 1;         // the first matching call to fail, counted from 1 after the fault was added
    int os_code = EIO;
    bool for_ever = false;        // all later matching calls fail too
    std::uint64_t bytes_done = 0; // a failing write still writes this many bytes
    std::string path{};           // only calls whose path contains this
};

// The active faults, each with its count of matching calls. Not thread-safe.
class FaultInjector {
public:
    void add(Fault fault) { faults_.emplace_back(std::move(fault), 0); }
    void clear() { faults_.clear(); }

    // Counts the call and returns the fault that makes it fail, if there is one.
    std::optional<Fault> match(CallKind kind, const std::string& path) {
        std::optional<Fault> hit;
        for (auto& [fault, met] : faults_) {
            if (fault.kind.value_or(kind) != kind || path.find(fault.path) == std::string::npos) continue;
            ++met;
            if (!hit && (met == fault.call || (fault.for_ever && met > fault.call))) hit = fault;
        }
        return hit;
    }

private:
    std::vector<std::pair<Fault, std::uint64_t>> faults_;
};

} // namespace kvilt
