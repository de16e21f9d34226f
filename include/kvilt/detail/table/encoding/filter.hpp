// The contract between SSTables and their filters. The file format fixes the set of filters.
// See docs/formats/table.md.
#pragma once

#include <kvilt/core/bytes.hpp>

#include <concepts>
#include <cstdint>
#include <optional>
#include <string>

namespace kvilt::inline KVILT_ABI::filter::detail {

// Identifies the type of filter in an SSTable. The numeric values are part of the file format.
//
// A store that uses a different filter policy ignores the file's filter and searches its index instead.
enum class Kind : std::uint8_t {
    none = 0,         // The file has no filter.
    locator = 1,      // A Locator with 24-bit addresses, for up to 128 MiB of data.
    locator_wide = 2, // A Locator with 32-bit addresses, for up to 32 GiB of data.
    bloom = 3,        // A blocked Bloom filter.
};

// The number of enumerators in Kind.
inline constexpr std::uint8_t kinds = 4;

// A serialized filter, ready to be written to an SSTable.
struct BuiltFilter {
    Kind kind = Kind::none; // The format of `bytes`.
    std::string bytes{};    // The filter data. Its size is a multiple of 64 bytes.
};

// A filter for table::Lsm, which tells a lookup whether a key may be in an SSTable, and optionally where.
//
// A filter policy defines the constants `name` and `locates`, and two classes. `Builder` creates the filter while a
// file is being written:
//
// - `void add(std::uint64_t hash, std::uint64_t address)` is called once for each distinct key, with the key's hash
//   and the address of its entry in units of 8 bytes.
// - `BuiltFilter finish()` returns the serialized filter.
//
// `View` reads a serialized filter. The bytes are 64-byte aligned and outlive the view. Their checksum has been
// verified, but the view must still handle maliciously crafted data safely.
//
// - `static std::optional<View> open(Kind, Bytes)` returns nothing if the filter is of another kind or malformed.
// - `void prefetch(std::uint64_t hash) const` prefetches the memory that a lookup of `hash` will read.
// - `bool may_contain(std::uint64_t hash) const` returns false only if the key is definitely absent. It is required if
//   `locates` is false.
// - `bool find(std::uint64_t hash, Visit visit) const` calls `visit` with each candidate address until `visit` returns
//   true, and returns false if the key is not in the file. It is required if `locates` is true.
//
// A policy may also define `PagedView`, which lets reads::Cached read the filter piece by piece when it does not fit
// in the cache's budget. Without it, the whole filter stays in memory. A *line* is 64 bytes of the filter.
//
// - `static std::optional<PagedView> open(Kind, std::size_t bytes, const char* last_line)` is like `View::open`, but
//   receives only the filter's size and its last line, which does not outlive the call.
// - `bool may_contain(std::uint64_t hash, ReadLine read_line) const` returns false only if the key is definitely
//   absent. `read_line(n)` returns line `n`, which must lie within the filter and is valid until the next call. If it
//   returns null, the read has failed: `may_contain` must return at once, and its result is ignored.
template <class F>
concept FilterPolicy = requires(typename F::Builder& builder, const typename F::View& view, std::uint64_t hash) {
    { F::name } -> std::convertible_to<std::string_view>;
    { F::locates } -> std::convertible_to<bool>;
    builder.add(hash, hash);
    { builder.finish() } -> std::same_as<BuiltFilter>;
    { F::View::open(Kind::none, Bytes{}) } -> std::same_as<std::optional<typename F::View>>;
    view.prefetch(hash);
};

} // namespace kvilt::inline KVILT_ABI::filter::detail
