// A second copy of the catalogue in a file of its own, from which salvage restores what the store has lost.
// docs/decisions/0084-keep-the-catalogue-twice.md, docs/formats/maps.md
#pragma once

#include <kvilt/detail/backend/catalogue_place.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <cstdint>
#include <map>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The catalogue copy
//
// One catalogue entry gives meaning to any number of rows, so it must not be lost with a single block, frame or
// SSTable. The copy is a journal of catalogue keys and values, in which the last record of a key wins.
//
// Invariants:
//   1. The store is the authority. Only salvage acts on the copy, and only for keys that the store may have lost.
//   2. The first use of the catalogue after open() compares the whole copy with the store. From then on, every entry
//      that is read or written is recorded if it is new. The copy therefore needs no sync: after a power loss, or after
//      an older release has used the store, it is corrected before this process writes a row.
//   3. For an id sequence, the copy holds an upper bound, which is raised before an id above it is committed.
//   4. An I/O error never fails the caller. The next save() tries again.
//
// Thread-safe. Never calls into the store.
class CatalogueCopy {
public:
    // The `generation` of a value that is known to be current, whatever was recorded before.
    static constexpr std::uint64_t current = ~std::uint64_t{0};

    // The first call with a valid place loads the file, and returns the keys that it holds. Until then, all other
    // functions do nothing.
    KVILT_DECL std::optional<std::vector<std::string>> attach(const detail::CataloguePlace& place);

    // Records a value, unless this process has seen a later generation. An empty value means that the key is absent.
    // Returns true if this process had not seen the value yet.
    KVILT_DECL bool record(Bytes key, Bytes value, std::uint64_t generation = current);

    // Raises the bound of the sequence `key` to `id` or beyond, and returns the id_number() of the bound.
    KVILT_DECL std::uint64_t reserve(Bytes key, Bytes id);

    // Writes the changes that record() and reserve() have made.
    KVILT_DECL void save();

    // Maps the encoded ids of one table to integers, preserving their order.
    static std::uint64_t id_number(Bytes id) noexcept {
        std::uint64_t number = 0;
        for (const char byte : id) number = number << 8 | static_cast<unsigned char>(byte);
        return number;
    }

    // Returns the records that precede the first damaged one, oldest first. Safe on arbitrary input.
    KVILT_DECL static detail::LeanVector<std::pair<Bytes, Bytes>> decode(Bytes file);

private:
    static constexpr Bytes header{"kviltcat\1\0\0\0", 12};
    static constexpr std::size_t record_overhead = 16;

    struct Known {
        std::string value{};
        std::optional<std::uint64_t> generation{}; // empty if the value was only loaded from the file
    };

    KVILT_DECL static void encode(std::string& to, Bytes key, Bytes value);
    KVILT_DECL void set(Bytes key, Known& known, Bytes value);
    KVILT_DECL Result<void> load();
    KVILT_DECL Result<bool> append();
    KVILT_DECL Result<void> rewrite();

    std::mutex mutex_{}; // guards all other fields
    FileSystem* files_ = nullptr;
    detail::CallGate* gate_ = nullptr;
    std::string path_{};
    std::map<std::string, Known> known_{};
    std::string pending_{};        // encoded records that are not yet in the file
    std::uint64_t file_bytes_ = 0; // the length of the file's intact part, or 0 if it has none
    std::uint64_t live_bytes_ = 0; // the length of the records that are not superseded
};

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/catalogue_copy.ipp>
#endif
