// A collection as one program declares it, and the tags that tell the schemas of its rows apart.
// docs/formats/typed.md
#pragma once

#include <kvilt/detail/codec/value_type.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>

#include <functional>
#include <string>
#include <string_view>
#include <vector>

namespace kvilt::collections {

// A function of the user that turns an older type into a newer one.
struct Conversion {
    std::uint32_t number = 0; // of the migration; 0 for an unnumbered function
    typed::ShapeWithDefaults from;
    std::string to;
    std::function<Result<std::string>(Bytes value)> convert; // takes and returns what ValueCodec encodes
};

// A collection as one program declares it to open(). Its special members are out of line, so that a file which opens
// a collection instantiates none of these containers.
struct Declaration {
    KVILT_DECL Declaration(std::string_view collection_name, std::string_view collection_kind);
    KVILT_DECL Declaration(Declaration&&) noexcept;
    KVILT_DECL ~Declaration();

    KVILT_DECL CatalogueIndex& add_index(bool unique);

    std::string name;
    std::string kind;
    std::string key;
    typed::ShapeWithDefaults type;
    std::vector<CatalogueIndex> indexes; // without numbers
    std::uint32_t migration = 0;         // the highest number
    std::vector<Conversion> conversions;
    bool maintains_indexes = false; // the store can commit a row together with index entries
    bool is_shared = false;         // other processes may change the catalogue
    // Set if there are unnumbered functions, so that other programs do not compile it: see conversion.hpp.
    Result<void> (*assign_stages)(CatalogueEntry&, const Declaration&) = nullptr;

    // Equal for programs that write the same rows and index entries.
    KVILT_DECL std::string signature() const;
};

// Strings, and values with a codec of the user, are stored without a tag.
KVILT_DECL bool is_tagged(std::string_view shape) noexcept;

// The first four bytes of a row. They include the migration, so a row cannot pass one twice even if its type stays.
KVILT_DECL std::uint32_t tag_of(std::string_view shape, std::uint32_t migration = 0);

// Requires that `row` has a tag.
inline void set_tag(std::string& row, std::uint32_t tag) noexcept { coding::store(row.data(), tag); }

} // namespace kvilt::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/declaration.ipp>
#endif
