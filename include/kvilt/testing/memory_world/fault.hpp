// Describes the file system calls that a MemoryWorld receives, and the faults that can be injected into them.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/bytes.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing {

/// The file system operations that a MemoryWorld counts and can make fail.
enum class CallKind : std::uint8_t {
    open,             ///< FileSystem::open() of an existing file.
    create,           ///< FileSystem::open() with OpenMode::create.
    read,             ///< A call to File::read_at().
    write,            ///< A call to File::write_at() or File::write_direct().
    sync,             ///< A call to File::sync().
    size,             ///< A call to File::size().
    resize,           ///< A call to File::resize().
    reserve,          ///< A call to File::reserve().
    map,              ///< A call to File::map().
    close,            ///< A call to File::close().
    remove,           ///< A call to FileSystem::remove().
    rename,           ///< A call to FileSystem::rename().
    link,             ///< A call to FileSystem::link().
    exists,           ///< A call to FileSystem::exists().
    list,             ///< A call to FileSystem::list().
    create_directory, ///< A call to FileSystem::create_directory().
    sync_directory,   ///< A call to FileSystem::sync_directory().
    open_directory,   ///< A call to FileSystem::open_directory().
    lock,             ///< A call to FileSystem::lock().
};

/// The number of CallKind values.
inline constexpr std::size_t call_kind_count = static_cast<std::size_t>(CallKind::lock) + 1;

/// Returns the name of the enumerator, such as `"sync_directory"`.
constexpr const char* name_of(CallKind kind) noexcept {
    constexpr const char* names[] = {
        "open",  "create", "read",   "write", "sync",   "size", "resize",           "reserve",        "map",
        "close", "remove", "rename", "link",  "exists", "list", "create_directory", "sync_directory", "open_directory",
        "lock"};
    static_assert(std::size(names) == call_kind_count);
    return names[static_cast<std::size_t>(kind)];
}

/// A file system call, as passed to the MemoryWorld::on_call() hook. The hook sees each call twice: before it takes
/// effect and after it has finished.
struct Call {
    CallKind kind = CallKind::open; ///< The operation.
    bool done = false;              ///< False before the call and true after it.
    bool failed = false;            ///< Whether the call failed. Valid only if `done` is true.
    std::uint64_t number = 0;       ///< The position of the call among all calls in this world, counting from 1.
    std::string path{};             ///< The path that the call applies to, or the source of a rename or link.
    std::uint64_t offset = 0;       ///< The file offset of a read or write.
    std::uint64_t bytes = 0;        ///< The size of a read or write, or the new length for `resize` and `reserve`.
};

/// An I/O error to inject with MemoryWorld::inject(). A call matches the fault if it matches both `kind` and `path`.
struct Fault {
    std::optional<CallKind> kind{};         ///< The kind of call to match, or empty to match any kind.
    std::uint64_t call = 1;                 ///< Which matching call fails, counting from 1 after the injection.
    int os_code = detail::os::device_error; ///< The `errno` value that the call fails with.
    bool for_ever = false;        ///< Whether the fault is permanent, so that all later matching calls fail too.
    std::uint64_t bytes_done = 0; ///< The number of bytes that a write transfers before it fails.
    std::string path{};           ///< Matches only calls whose path contains this string.
};

/// @cond
// Tracks the active faults and how many calls each has matched. Not thread-safe.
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
/// @endcond

} // namespace kvilt::inline KVILT_ABI::testing

#include <kvilt/detail/core/restore_macros.def>
