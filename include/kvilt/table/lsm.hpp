// A log-structured merge tree: sorted runs on disk, which background compactions merge.
// docs/policies/table.md
#pragma once

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/table/tables.hpp>
#include <kvilt/env/posix.hpp> // where a store opens by default
#include <kvilt/table/filter_locator.hpp>

#include <cstddef>
#include <type_traits>

namespace kvilt::table {

// Users write Lsm<...>, which puts the parts in this order.
// Provides: tables; compression, if there is one; block_cache, with reads::Cached. Needs: nothing. A flush sorts the
// records of a memtable without order.
template <CompactionPolicy Compaction_, filter::FilterPolicy Filter_, compression::CompressionPolicy Compression_,
          reads::ReadsPolicy Reads_>
struct LsmOf {
    using Compaction = Compaction_;
    using Filter = Filter_;
    using Compression = Compression_;
    using Reads = Reads_;
    using Options = table::Options;

    static constexpr Slot slot = Slot::table;
    static constexpr std::string_view name = "table::Lsm";
    // The same for all parts: files say which filter and compression they have, and compactions change one shape into
    // another.
    static constexpr std::string_view format = "lsm/1";
    static constexpr Capabilities provides =
        Capabilities{Capability::tables} |
        (Compression::kind == compression::Kind::none ? Capabilities{} : Capabilities{Capability::compression}) |
        (Reads::mapped ? Capabilities{} : Capabilities{Capability::block_cache});
    static constexpr Capabilities needs{};
    static constexpr bool present = true;
    static Result<void> validate(const Options& options) { return check_options(options); }

    template <ThreadsTag Threads, class Retention = table::Retention>
    using Tables = table::Tables<Compaction, Filter, Compression, Reads, Threads, Retention>;
};

namespace detail {

template <class Part>
constexpr int lsm_places = CompactionPolicy<Part> + filter::FilterPolicy<Part> + compression::CompressionPolicy<Part> +
                           reads::ReadsPolicy<Part>;

// The first of Parts for which `Is` is true, or Default.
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

// A merge tree of any of compaction::{Lazy, Leveled, Tiered, Fluid}, filter::{Locator, Bloom, None},
// compression::{None, Lz4, Zstd} and reads::{Mapped, Cached}, in any order: all orders give the same type. The default
// is the first of each.
template <class... Parts>
using Lsm = typename detail::LsmParts<Parts...>::type;

namespace detail {
template <ThreadsTag Threads>
using DefaultDirectory = TableDirectory<filter::Locator, compression::None, reads::Mapped, Threads>;
template <ThreadsTag Threads>
using DefaultReader = table_file::TableReader<filter::Locator, compression::None, reads::Mapped, Threads>;
} // namespace detail

// The parts of Lsm<>.
KVILT_PRECOMPILED(Tables<compaction::Lazy, filter::Locator, compression::None, reads::Mapped, threads::One, Retention>);
KVILT_PRECOMPILED(
    Tables<compaction::Lazy, filter::Locator, compression::None, reads::Mapped, threads::Many, Retention>);
KVILT_PRECOMPILED(CompactionJob<detail::DefaultDirectory<threads::One>>);
KVILT_PRECOMPILED(CompactionJob<detail::DefaultDirectory<threads::Many>>);
KVILT_PRECOMPILED(RunWriter<detail::DefaultDirectory<threads::One>>);
KVILT_PRECOMPILED(RunWriter<detail::DefaultDirectory<threads::Many>>);
KVILT_PRECOMPILED(OlderRuns<detail::DefaultReader<threads::One>>);
KVILT_PRECOMPILED(OlderRuns<detail::DefaultReader<threads::Many>>);
KVILT_PRECOMPILED(Version<detail::DefaultReader<threads::One>>);
KVILT_PRECOMPILED(Version<detail::DefaultReader<threads::Many>>);
KVILT_PRECOMPILED(RunCursor<detail::DefaultReader<threads::One>>);
KVILT_PRECOMPILED(RunCursor<detail::DefaultReader<threads::Many>>);

} // namespace kvilt::table

KVILT_PRECOMPILED(kvilt::table_file::TableReader<kvilt::filter::Locator, kvilt::compression::None, kvilt::reads::Mapped,
                                                 kvilt::threads::One>);
KVILT_PRECOMPILED(kvilt::table_file::TableReader<kvilt::filter::Locator, kvilt::compression::None, kvilt::reads::Mapped,
                                                 kvilt::threads::Many>);
