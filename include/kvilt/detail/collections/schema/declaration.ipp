// Implements Declaration and schema tags.
#pragma once

#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/collections/schema/declaration.hpp>
#include <kvilt/detail/collections/schema/row_fields.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

namespace kvilt::inline KVILT_ABI::detail::collections {

KVILT_DECL Declaration::Declaration(std::string_view collection_name, std::string_view collection_kind)
    : name(collection_name), kind(collection_kind) {}
KVILT_DECL Declaration::Declaration(const Declaration&) = default;
KVILT_DECL Declaration::Declaration(Declaration&&) noexcept = default;
KVILT_DECL Declaration::~Declaration() = default;

KVILT_DECL CatalogueIndex& Declaration::add_index(bool unique) {
    CatalogueIndex& index = indexes.emplace_back();
    index.unique = unique;
    return index;
}

KVILT_DECL detail::LeanVector<codec::EnumType>& Declaration::add_key(std::string_view index) {
    key_enums.emplace_back().index = index;
    return key_enums.back().enums;
}

KVILT_DECL void Declaration::add_migration(Conversion conversion, std::uint32_t number, std::uint32_t order) {
    is_misnumbered |= number <= migration || number > order;
    migration = conversion.number = number;
    conversion.order = order;
    if (conversion.convert || !conversion.edits.empty()) return conversions.push_back(std::move(conversion));
    conversions.clear();
    placeholder = number;
    placeholder_order = order;
}

KVILT_DECL std::string Declaration::signature() const {
    std::string text = type.text + '@' + std::to_string(migration);
    for (const CatalogueIndex& index : indexes) text.append(index.unique ? " unique " : " ").append(index.members);
    return text;
}

KVILT_DECL std::string Declaration::outline() const {
    std::string text = outline_of(kind, key, {type.text, migration});
    for (const Conversion& one : conversions) text += std::to_string(one.number) + ' ';
    return text;
}

KVILT_DECL std::string outline_of(const std::string& kind, const std::string& key, const CatalogueSchema& schema) {
    return kind + ' ' + key + ' ' + schema.shape + '@' + std::to_string(schema.migration) + ' ';
}

KVILT_DECL std::string Declaration::edited_path(std::string path, std::uint32_t applied) const {
    for (const Conversion& conversion : conversions) {
        if (conversion.number <= applied) continue;
        if (conversion.edits.empty() && field_paths(conversion.from.text).contains('.' + path) &&
            !field_paths(conversion.to.text).contains('.' + path))
            return {};
        for (const SchemaEdit& edit : conversion.edits) {
            if (!(path + '.').starts_with(edit.from + '.')) continue;
            if (edit.to.empty()) return {};
            path = edit.to + path.substr(edit.from.size());
        }
    }
    return path;
}

// The first migrations may have run as unnumbered functions, whose parameter types kvilt 0.22 and earlier recorded.
KVILT_DECL std::uint32_t Declaration::applied_to(const CatalogueEntry& entry, const CatalogueSchema& schema) const {
    std::uint32_t applied = schema.migration;
    if (schema.conversion == 0 || placeholder != 0) return applied;
    for (const Conversion& conversion : conversions) {
        if (!conversion.user.empty()) continue;
        const std::size_t taken = entry.find_schema(conversion.from.text, 0);
        if (taken == entry.schemas.size() || entry.schemas[taken].conversion >= schema.conversion) break;
        applied = conversion.number;
    }
    return applied;
}

KVILT_DECL bool Declaration::has_name(std::string_view wanted) const noexcept {
    for (const std::string& former : former_names)
        if (former == wanted) return true;
    return name == wanted;
}

KVILT_DECL bool Declaration::is_user_in(const CatalogueDefault& note) const noexcept {
    return has_name(note.shape) || matches_pattern(pattern, note.shape);
}

KVILT_DECL bool Declaration::declares(const CatalogueIndex& index) const {
    for (const CatalogueIndex& own : indexes)
        if (own.is_like(index)) return true;
    return false;
}

KVILT_DECL bool Declaration::lacks_code_for(const CatalogueIndex& index) const {
    return !declares(index) &&
           (index.members.contains('@') || index.members.contains("user(") || !is_tagged(type.text));
}

KVILT_DECL bool is_tagged(std::string_view shape) noexcept { return shape != "string" && !shape.starts_with("user("); }

KVILT_DECL std::uint32_t tag_of(std::string_view shape, std::uint32_t migration) {
    codec::SchemaHash hash;
    hash += shape;
    if (migration != 0) hash += std::string_view('@' + std::to_string(migration));
    return hash.value();
}

} // namespace kvilt::inline KVILT_ABI::detail::collections
