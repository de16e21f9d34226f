// The policy that table::Lsm names, and the selection of its components.
#pragma once

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/table/bulk_run.hpp>
#include <kvilt/detail/table/expiring_retention.hpp>
#include <kvilt/detail/table/tables.hpp>
#include <kvilt/table/filter_locator.hpp>

#include <cstddef>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::table::detail {

// The table policy that table::Lsm expands to, with its four components in canonical order.
template <CompactionPolicy Compaction_, filter::detail::FilterPolicy Filter_, CompressionPolicy Compression_,
          sstable::ReadsPolicy Reads_>
struct LsmOf : BuiltIn {
    static_assert(!std::same_as<Compression_, compression::Selectable> || !std::same_as<Reads_, reads::Mapped>,
                  "kvilt: compression::Selectable needs a block cache. Remove reads::Mapped from table::Lsm.");

    using Compaction = Compaction_;
    using Filter = Filter_;
    using Compression = Compression_;
    using Reads = Reads_;
    using Options = table::Options;

    static constexpr Slot slot = Slot::table;
    static constexpr std::string_view name = "table::Lsm";

    // The identifier of the on-disk format. It does not depend on the components, because each file records its own
    // filter and compression, and compaction adapts the tree to a new strategy.
    static constexpr std::string_view format = "lsm/1";

    // Provides SSTables, plus compression and a block cache if the corresponding components are selected.
    static constexpr Capabilities provides =
        Capabilities{Capability::sstables} |
        (Compression::kind == compression::Kind::none ? Capabilities{} : Capabilities{Trait::compression}) |
        (std::same_as<Reads, reads::Mapped> ? Capabilities{} : Capabilities{Trait::block_cache});

    static Result<void> validate(const Options& options) {
        if (!std::same_as<Compression, compression::Selectable> && (options.compression || options.codecs != nullptr))
            return failure(Errc::invalid_option, "table options",
                           "compression and codecs need table::Lsm<compression::Selectable>");
        if (std::same_as<Reads, reads::Mapped> && options.map_files == false)
            return failure(Errc::invalid_option, "table options", "map_files = false needs table::Lsm<reads::Cached>");
        if (std::same_as<Reads, reads::Cached> && options.map_files == true)
            return failure(Errc::invalid_option, "table options", "map_files = true needs table::Lsm<reads::Mapped>");
        return check_options(options);
    }

    // The set of SSTables of one engine.
    template <ThreadsTag Threads>
    using Tables = detail::Tables<Compaction, Filter, Compression, Reads, Threads, Retention>;

    // The set of SSTables of an engine with TTLs, whose flushes and compactions treat expired records as tombstones.
    template <ThreadsTag Threads, class ReadPoints>
    using ExpiringTables =
        detail::Tables<Compaction, Filter, Compression, Reads, Threads, ExpiringRetention<ReadPoints>>;
};

template <class Part>
constexpr int lsm_places =
    CompactionPolicy<Part> + filter::detail::FilterPolicy<Part> + CompressionPolicy<Part> + sstable::ReadsPolicy<Part>;

// Selects the first type in Parts that satisfies `Is`, or Default if none does.
template <class Default, template <class> class Is, class... Parts>
struct Chosen {
    using type = Default;
};
template <class Default, template <class> class Is, class First, class... Rest>
struct Chosen<Default, Is, First, Rest...>
    : std::conditional_t<Is<First>::value, std::type_identity<First>, Chosen<Default, Is, Rest...>> {};

template <class Part>
using IsCompaction = std::bool_constant<CompactionPolicy<Part>>;
template <class Part>
using IsFilter = std::bool_constant<filter::detail::FilterPolicy<Part>>;
template <class Part>
using IsCompression = std::bool_constant<CompressionPolicy<Part>>;
template <class Part>
using IsReads = std::bool_constant<sstable::ReadsPolicy<Part>>;

template <class... Parts>
struct LsmParts {
    static_assert(((lsm_places<Parts> == 1) && ...),
                  "kvilt: table::Lsm takes a compaction, a filter, a compression and a reads policy (compaction::Lazy, "
                  "filter::Bloom<10>, compression::Lz4, reads::Cached, ...); one of its arguments is none of these.");
    static_assert((IsCompaction<Parts>::value + ... + 0) <= 1 && (IsFilter<Parts>::value + ... + 0) <= 1 &&
                      (IsCompression<Parts>::value + ... + 0) <= 1 && (IsReads<Parts>::value + ... + 0) <= 1,
                  "kvilt: table::Lsm was given two arguments of the same kind; keep one of them.");

    using type = LsmOf<typename Chosen<compaction::Lazy, IsCompaction, Parts...>::type,
                       typename Chosen<filter::Locator, IsFilter, Parts...>::type,
                       typename Chosen<compression::None, IsCompression, Parts...>::type,
                       typename Chosen<reads::Cached, IsReads, Parts...>::type>;
};

template <ThreadsTag Threads, class Kept = Retention>
using DefaultDirectory = TableDirectory<filter::Locator, compression::None, reads::Cached, Threads, Kept>;
template <ThreadsTag Threads>
using DefaultReader = sstable::TableReader<filter::Locator, compression::None, reads::Cached, Threads>;

// The instantiations used by Lsm<>.
KVILT_PRECOMPILED(Tables<compaction::Lazy, filter::Locator, compression::None, reads::Cached, threads::One, Retention>);
KVILT_PRECOMPILED(
    Tables<compaction::Lazy, filter::Locator, compression::None, reads::Cached, threads::Many, Retention>);
KVILT_PRECOMPILED(CompactionJob<DefaultDirectory<threads::One>>);
KVILT_PRECOMPILED(CompactionJob<DefaultDirectory<threads::Many>>);
KVILT_PRECOMPILED(RunWriter<DefaultDirectory<threads::One>>);
KVILT_PRECOMPILED(RunWriter<DefaultDirectory<threads::Many>>);
KVILT_PRECOMPILED(OlderRuns<DefaultReader<threads::One>>);
KVILT_PRECOMPILED(OlderRuns<DefaultReader<threads::Many>>);
KVILT_PRECOMPILED(Version<DefaultReader<threads::One>>);
KVILT_PRECOMPILED(Version<DefaultReader<threads::Many>>);
KVILT_PRECOMPILED(RunCursor<DefaultReader<threads::One>>);
KVILT_PRECOMPILED(RunCursor<DefaultReader<threads::Many>>);

// The same with TTLs, as in the nodes of a ring.
using WithTtls = ExpiringRetention<kvilt::detail::ExpiringReadPoints>;
KVILT_PRECOMPILED(Tables<compaction::Lazy, filter::Locator, compression::None, reads::Cached, threads::One, WithTtls>);
KVILT_PRECOMPILED(Tables<compaction::Lazy, filter::Locator, compression::None, reads::Cached, threads::Many, WithTtls>);
KVILT_PRECOMPILED(CompactionJob<DefaultDirectory<threads::One, WithTtls>>);
KVILT_PRECOMPILED(CompactionJob<DefaultDirectory<threads::Many, WithTtls>>);
KVILT_PRECOMPILED(RunWriter<DefaultDirectory<threads::One, WithTtls>>);
KVILT_PRECOMPILED(RunWriter<DefaultDirectory<threads::Many, WithTtls>>);

} // namespace kvilt::inline KVILT_ABI::table::detail

KVILT_PRECOMPILED(kvilt::detail::sstable::TableReader<kvilt::filter::Locator, kvilt::compression::None,
                                                      kvilt::reads::Cached, kvilt::threads::One>);
KVILT_PRECOMPILED(kvilt::detail::sstable::TableReader<kvilt::filter::Locator, kvilt::compression::None,
                                                      kvilt::reads::Cached, kvilt::threads::Many>);
