// The signature of a declaration, and the tag of a schema.
#pragma once

#include <kvilt/detail/collections/schema/declaration.hpp>

namespace kvilt::collections {

KVILT_DECL std::string Declaration::signature() const {
    std::string text = type.text + '@' + std::to_string(migration);
    for (const CatalogueIndex& index : indexes) text.append(index.unique ? " unique " : " ").append(index.members);
    return text;
}

KVILT_DECL bool is_tagged(std::string_view shape) noexcept { return shape != "string" && !shape.starts_with("user("); }

KVILT_DECL std::uint32_t tag_of(std::string_view shape, std::uint32_t migration) {
    typed::SchemaHash hash;
    hash += shape;
    if (migration != 0) hash += std::string_view('@' + std::to_string(migration));
    return hash.value();
}

} // namespace kvilt::collections
