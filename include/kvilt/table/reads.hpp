// The ways to read SSTable blocks: from a memory mapping, through a block cache, or either, depending on the file.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/table/cache/block_cache.hpp>
#include <kvilt/detail/table/reads/cached_blocks.hpp>
#include <kvilt/detail/table/reads/mapped_blocks.hpp>
#include <kvilt/detail/table/reads/mixed_blocks.hpp>

#include <concepts>
#include <cstddef>
#include <string_view>

/// @cond
namespace kvilt::inline KVILT_ABI::detail::sstable {

// A placeholder for read policies that have no block cache.
struct NoCache {
    // Ignores the requested capacity.
    explicit NoCache(std::size_t = 0) noexcept {}
    // Returns statistics that are all zero.
    BlockCacheStats stats() const noexcept { return {}; }
};

// A way for table::Lsm to read blocks: reads::Mapped, reads::Cached or reads::Mixed.
template <class R>
concept ReadsPolicy = requires {
    { R::name } -> std::convertible_to<std::string_view>;
    { R::mapped } -> std::convertible_to<bool>;
    typename R::template Cache<threads::One>;
};

} // namespace kvilt::inline KVILT_ABI::detail::sstable
/// @endcond

namespace kvilt::inline KVILT_ABI::reads {

/// Memory-maps SSTables and reads them in place, relying on the kernel's page cache.
///
/// This is the fastest policy, but it trusts the disk. Each block's checksum is verified only when the block is first
/// read, or earlier by an idle background worker, so later damage can yield wrong bytes. If the disk fails to read a
/// page, the process receives `SIGBUS` instead of an error. Compression is not supported.
struct Mapped {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "reads::Mapped";
    /// Records are read directly from the mapping, without copying.
    static constexpr bool mapped = true;
    /// There is no block cache.
    template <ext::ThreadsTag Threads>
    using Cache = detail::sstable::NoCache;
    /// The internal reader for the blocks of one file.
    template <class Compression, ext::ThreadsTag Threads>
    using Blocks = detail::sstable::MappedBlocks;
};

/// Reads SSTable blocks with system calls and keeps them, verified and decompressed, in a block cache. The default.
///
/// table::Options::cache_bytes_max is shared by blocks, filters and indexes; only indexes exceed it. With SIEVE
/// eviction, a scan does not displace frequently read blocks. This policy supports compression, and it reports a
/// failed disk read as `Errc::io`. SSTables beyond the budget of File::keep_open() are read through a mapping, for
/// which that report needs Linux 5.14 or later.
struct Cached {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "reads::Cached";
    /// Records are read from copies of their blocks.
    static constexpr bool mapped = false;
    /// The block cache, which all SSTables of an engine share.
    template <ext::ThreadsTag Threads>
    using Cache = detail::sstable::BlockCache<Threads>;
    /// The internal reader for the blocks of one file.
    template <class Compression, ext::ThreadsTag Threads>
    using Blocks = detail::sstable::CachedBlocks<Compression, Threads>;
};

/// Works like reads::Cached, unless table::Options::map_files is true.
///
/// In that case it reads filters, indexes and uncompressed SSTables like reads::Mapped, and only the blocks of
/// compressed SSTables through the cache.
struct Mixed {
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "reads::Mixed";
    /// Files may be memory-mapped.
    static constexpr bool mapped = true;
    /// The cache of decompressed blocks, which all SSTables of an engine share.
    template <ext::ThreadsTag Threads>
    using Cache = detail::sstable::BlockCache<Threads>;
    /// The internal reader for the blocks of one file.
    template <class Compression, ext::ThreadsTag Threads>
    using Blocks = detail::sstable::MixedBlocks<Compression, Threads>;
};

} // namespace kvilt::inline KVILT_ABI::reads

#include <kvilt/detail/core/restore_macros.def>
