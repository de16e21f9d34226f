// The two ways to read the blocks of table files: from a mapping, or through a cache.
#pragma once

#include <kvilt/core/threads.hpp>
#include <kvilt/detail/table/block_cache.hpp>
#include <kvilt/table/reads_cached.hpp>
#include <kvilt/table/reads_mapped.hpp>

#include <concepts>
#include <cstddef>
#include <string_view>

namespace kvilt::reads {

// The cache of policies that keep none.
struct NoCache {
    explicit NoCache(std::size_t = 0) noexcept {}
    table_file::BlockCacheStats stats() const noexcept { return {}; }
};

// Maps the files and reads them in place; the kernel's page cache is the only cache. A block is checked when it is
// first read, or earlier by an idle worker. If the device fails to read, the process gets a signal (SIGBUS) and not an
// error: use Cached where that matters. Does not allow compression.
struct Mapped {
    static constexpr std::string_view name = "reads::Mapped";
    static constexpr bool mapped = true;
    template <ThreadsTag Threads>
    using Cache = NoCache;
    template <class Compression, ThreadsTag Threads>
    using Blocks = table_file::MappedBlocks;
};

// Reads blocks with system calls, into a cache of limited size that holds checked and unpacked blocks.
struct Cached {
    static constexpr std::string_view name = "reads::Cached";
    static constexpr bool mapped = false;
    template <ThreadsTag Threads>
    using Cache = table_file::BlockCache<Threads>;
    template <class Compression, ThreadsTag Threads>
    using Blocks = table_file::CachedBlocks<Compression, Threads>;
};

// reads::Mapped or reads::Cached.
template <class R>
concept ReadsPolicy = requires {
    { R::name } -> std::convertible_to<std::string_view>;
    { R::mapped } -> std::convertible_to<bool>;
    typename R::template Cache<threads::One>;
};

} // namespace kvilt::reads
