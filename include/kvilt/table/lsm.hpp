// The table policy for a log-structured merge (LSM) tree.
// See docs/policies/table.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/table/bulk_run.hpp>
#include <kvilt/detail/table/expiring_retention.hpp>
#include <kvilt/detail/table/tables.hpp>
#include <kvilt/env/system.hpp> // the default environment
#include <kvilt/table/filter_locator.hpp>

#include <cstddef>
#include <type_traits>

namespace kvilt::inline KVILT_ABI::table {

/// The table policy that table::Lsm expands to, with its four components in canonical order. Write `Lsm<...>` rather
/// than naming this type directly.
template <ext::CompactionPolicy Compaction_, filter::FilterPolicy Filter_, compression::CompressionPolicy Compression_,
          reads::ReadsPolicy Reads_>
struct LsmOf {
    static_assert(!std::same_as<Compression_, compression::Selectable> || !std::same_as<Reads_, reads::Mapped>,
                  "kvilt: compression::Selectable needs a block cache. Add reads::Mixed to table::Lsm.");

    using Compaction = Compaction_;   ///< The compaction strategy.
    using Filter = Filter_;           ///< The filter written to new SSTables.
    using Compression = Compression_; ///< The algorithm that compresses new blocks.
    using Reads = Reads_;             ///< The way blocks are read from disk.
    using Options = table::Options;   ///< The file, level, block and cache sizes.

    /// This policy fills the table slot.
    static constexpr Slot slot = Slot::table;
    /// The name of this policy in diagnostics.
    static constexpr std::string_view name = "table::Lsm";

    /// The identifier of the on-disk format. It does not depend on the components, because each file records its own
    /// filter and compression, and compaction adapts the tree to a new strategy.
    static constexpr std::string_view format = "lsm/1";

    /// Provides SSTables, plus compression and a block cache if the corresponding components are selected.
    static constexpr Capabilities provides =
        Capabilities{Capability::sstables} |
        (Compression::kind == compression::Kind::none ? Capabilities{} : Capabilities{ext::Trait::compression}) |
        (std::same_as<Reads, reads::Mapped> ? Capabilities{} : Capabilities{ext::Trait::block_cache});
    /// This policy stores data in SSTables.
    static constexpr bool present = true;

    /// Checks the options.
    /// @retval Errc::invalid_option An option is outside the range documented in table::Options, or does not apply to
    ///     the compression policy.
    static Result<void> validate(const Options& options) {
        if (!std::same_as<Compression, compression::Selectable> && (options.compression || options.codecs != nullptr))
            return failure(Errc::invalid_option, "table options",
                           "compression and codecs need table::Lsm<compression::Selectable, reads::Mixed>");
        return check_options(options);
    }

    /// The set of SSTables of one engine. TablePolicy describes its operations.
    template <ext::ThreadsTag Threads>
    using Tables = detail::Tables<Compaction, Filter, Compression, Reads, Threads, detail::Retention>;

    /// The set of SSTables of an engine with TTLs, whose flushes and compactions treat expired records as tombstones.
    template <ext::ThreadsTag Threads, class ReadPoints>
    using ExpiringTables =
        detail::Tables<Compaction, Filter, Compression, Reads, Threads, detail::ExpiringRetention<ReadPoints>>;
};

namespace detail {

template <class Part>
constexpr int lsm_places = CompactionPolicy<Part> + filter::FilterPolicy<Part> + compression::CompressionPolicy<Part> +
                           reads::ReadsPolicy<Part>;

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
using IsFilter = std::bool_constant<filter::FilterPolicy<Part>>;
template <class Part>
using IsCompression = std::bool_constant<compression::CompressionPolicy<Part>>;
template <class Part>
using IsReads = std::bool_constant<reads::ReadsPolicy<Part>>;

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
                       typename Chosen<reads::Mapped, IsReads, Parts...>::type>;
};

} // namespace detail

/// A log-structured merge (LSM) tree, for data sets that are larger than memory.
///
/// Full memtables are flushed to sorted files (SSTables), which background compactions then merge. The template takes
/// at most one argument from each row of this table, in any order; the order does not affect the resulting type.
///
/// | Component | Default | Alternatives |
/// | --- | --- | --- |
/// | Compaction | compaction::Lazy | compaction::Leveled, compaction::Tiered, compaction::Fluid |
/// | Filter | filter::Locator | filter::Bloom, filter::None |
/// | Compression | compression::None | compression::Lz4, compression::Zstd, compression::Selectable |
/// | Reads | reads::Mapped | reads::Cached, reads::Mixed; compression requires one of these |
///
/// You can reopen a store with different components, as long as it can still decompress the existing files.
template <class... Parts>
using Lsm = typename detail::LsmParts<Parts...>::type;

namespace detail {
template <ThreadsTag Threads>
using DefaultDirectory = TableDirectory<filter::Locator, compression::None, reads::Mapped, Threads>;
template <ThreadsTag Threads>
using DefaultReader = sstable::TableReader<filter::Locator, compression::None, reads::Mapped, Threads>;
} // namespace detail

// The instantiations used by Lsm<>.
KVILT_PRECOMPILED(detail::Tables<compaction::Lazy, filter::Locator, compression::None, reads::Mapped, threads::One,
                                 detail::Retention>);
KVILT_PRECOMPILED(detail::Tables<compaction::Lazy, filter::Locator, compression::None, reads::Mapped, threads::Many,
                                 detail::Retention>);
KVILT_PRECOMPILED(detail::CompactionJob<detail::DefaultDirectory<threads::One>>);
KVILT_PRECOMPILED(detail::CompactionJob<detail::DefaultDirectory<threads::Many>>);
KVILT_PRECOMPILED(detail::RunWriter<detail::DefaultDirectory<threads::One>>);
KVILT_PRECOMPILED(detail::RunWriter<detail::DefaultDirectory<threads::Many>>);
KVILT_PRECOMPILED(detail::OlderRuns<detail::DefaultReader<threads::One>>);
KVILT_PRECOMPILED(detail::OlderRuns<detail::DefaultReader<threads::Many>>);
KVILT_PRECOMPILED(detail::Version<detail::DefaultReader<threads::One>>);
KVILT_PRECOMPILED(detail::Version<detail::DefaultReader<threads::Many>>);
KVILT_PRECOMPILED(detail::RunCursor<detail::DefaultReader<threads::One>>);
KVILT_PRECOMPILED(detail::RunCursor<detail::DefaultReader<threads::Many>>);

} // namespace kvilt::inline KVILT_ABI::table

KVILT_PRECOMPILED(kvilt::detail::sstable::TableReader<kvilt::filter::Locator, kvilt::compression::None,
                                                      kvilt::reads::Mapped, kvilt::threads::One>);
KVILT_PRECOMPILED(kvilt::detail::sstable::TableReader<kvilt::filter::Locator, kvilt::compression::None,
                                                      kvilt::reads::Mapped, kvilt::threads::Many>);

#include <kvilt/detail/core/restore_macros.def>
