// The contract for log policies.
// See docs/policies/log.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/log/log_interface.hpp>

namespace kvilt::inline KVILT_ABI {

/// Controls when the write-ahead log (WAL) is synced to disk. Regardless of this setting, you can make an individual
/// write durable by passing `{.sync = true}`.
enum class Sync : std::uint8_t {
    /// Leaves write-back to the operating system. A power loss can lose recent writes; whether a process crash can lose
    /// them depends on the log policy.
    never,

    /// Syncs in the background at least once every log::Options::sync_interval. Requires `threads::Many`.
    interval,
    /// Syncs before each write returns. Concurrent writers share a single sync (group commit).
    every_write,
};

namespace ext {
struct FileLog; // <kvilt/log/file_log.hpp>
} // namespace ext

namespace detail {

template <class L, bool diagnose>
consteval bool has_log_writer() {
    constexpr bool buffers = !L::provides.has(Trait::survives_process);
    KVILT_REQUIRE(
        "a log policy's `maps_files` must be a `static constexpr bool`.",
        requires { typename std::bool_constant<L::maps_files>; })
    KVILT_REQUIRE("a log policy needs a class `Writer`, which is not a template.", requires { typename L::Writer; })
    KVILT_REQUIRE("a log policy's Writer needs the constructor `Writer(kvilt::File& file, std::size_t offset)`.",
                  std::constructible_from<typename L::Writer, File&, std::size_t>)
    KVILT_REQUIRE(
        "a log policy's Writer needs `kvilt::Result<void> append(kvilt::Bytes bytes)`.",
        requires(typename L::Writer& writer, const Bytes& bytes) {
            { writer.append(bytes) } -> std::same_as<Result<void>>;
        })
    KVILT_REQUIRE(
        "a log policy's Writer needs `kvilt::Result<void> sync() const`.", requires(const typename L::Writer& writer) {
            { writer.sync() } -> std::same_as<Result<void>>;
        })
    KVILT_REQUIRE(
        "a log policy's Writer needs `kvilt::Result<void> flush()`, unless append() writes at once and the policy "
        "provides ext::Trait::survives_process.",
        !buffers || requires(typename L::Writer& writer) {
            { writer.flush() } -> std::same_as<Result<void>>;
        })
    KVILT_REQUIRE(
        "a log policy whose Writer has flush() holds commits back, so it must not provide "
        "ext::Trait::survives_process.",
        buffers || !requires(typename L::Writer& writer) { writer.flush(); })
    return true;
}

template <class L, bool diagnose>
consteval bool is_log_policy() {
    if constexpr (!is_policy<L, diagnose>()) {
        return false;
    } else {
        KVILT_REQUIRE("this policy belongs in another slot: the second policy of a Store is the log, such as "
                      "log::Written. kvilt::assemble takes policies in any order.",
                      L::slot == Slot::log)
        KVILT_REQUIRE(
            "a log policy must derive from kvilt::ext::FileLog, which is in <kvilt/log/file_log.hpp>.",
            requires { typename L::Implementation::Options; })
        KVILT_REQUIRE("a log policy must keep the `Options` that it inherits. Make other settings template parameters.",
                      std::same_as<typename L::Options, typename L::Implementation::Options>)
        KVILT_REQUIRE("a log policy must keep the `format` that it inherits. To change the bytes on disk, for example "
                      "to encrypt them, implement a kvilt::FileSystem.",
                      std::string_view(L::format) == L::Implementation::format)
        KVILT_REQUIRE("a log policy provides Capability::durable and Capability::syncs, and may add "
                      "ext::Trait::survives_process. Only log::None provides nothing.",
                      L::Implementation::format.empty() ? L::provides.empty()
                                                        : L::provides - Capabilities{Trait::survives_process} ==
                                                              Capabilities{Capability::durable, Capability::syncs})
        if constexpr (std::is_base_of_v<FileLog, L>)
            return has_log_writer<L, diagnose>();
        else
            return true;
    }
}

} // namespace detail

namespace ext {

/// A policy for the log slot, which holds the records and, if it uses files, is the write-ahead log (WAL).
///
/// A custom policy decides when and how commits are written to a segment's file and made durable. The library does the
/// rest: it defines the file format, keeps the segments in memory, creates and recycles their files, and recovers them.
/// Every feature of a store therefore works with every policy that uses files.
///
/// The policy derives from FileLog and defines:
///
/// - `name`; see Policy.
/// - `provides`, which is Capability::durable and Capability::syncs, plus Trait::survives_process if `append()` has
///   handed its bytes to the operating system when it returns.
/// - A class `Writer` with the following members. The library creates one each time that it starts or reopens a
///   segment, and may destroy it at any time without a flush.
///
/// | Member of `Writer` | Contract |
/// | --- | --- |
/// | `Writer(File& file, std::size_t offset)` | Prepares to append at `offset`. The file outlives the writer. |
/// | `Result<void> append(Bytes bytes)` | Writes or copies the next bytes, which are valid only during the call. |
/// | `Result<void> sync() const` | Makes the bytes durable that were written to the file before the call. |
/// | `Result<void> flush()` | Writes all copied bytes. Defined only by policies without Trait::survives_process. |
///
/// 1. The file receives the appended bytes unchanged and in order. It already has room for them. The writer must not
///    change the file's length, or any byte before `offset`.
/// 2. The library flushes before each sync and at the end of a segment. After a flush, it may write a few bytes after
///    the appended ones, which the next append overwrites.
/// 3. Calls of `append()` and `flush()` never overlap, so a writer needs no lock. With threads::Many, one call of
///    `sync()` may run concurrently with them, and so may calls on the writers of other segments. Two calls of
///    File::sync() must not overlap, because the operating system reports an error to only one of them.
/// 4. Every error of the file must be returned. After a failed `flush()`, the writer must still hold the bytes, because
///    the call may be repeated. A failed `append()` or `sync()` makes the store read-only until it is resumed, and the
///    library then writes the segment to a new file. An exception from these three members counts as an error.
///
/// Test a policy with testing::laws::check_log() and testing::laws::check_log_crashes(). docs/policies/log.md walks
/// through an example.
template <class L>
concept LogPolicy = detail::is_log_policy<L, false>();

} // namespace ext

namespace detail {

template <class L>
concept CheckedLog = LogPolicy<L> || is_log_policy<L, true>();

} // namespace detail

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
