// Manipulates encoded rows using only their schemas, so that a program can preserve fields and indexes that its own
// types lack.
// docs/formats/typed.md
#pragma once

#include <kvilt/detail/codec/key_parts.hpp>
#include <kvilt/detail/codec/schema_resolution.hpp>
#include <kvilt/detail/collections/schema/catalogue_entry.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>
#include <bit>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// ---- schemas

enum class Fit : std::uint8_t { unreadable, lossy, lossless };

// Returns how well values of schema `from` can be read as `to` under the rules for compatible changes.
inline Fit fit_of(std::string_view from, std::string_view to) {
    if (from == to) return Fit::lossless;
    const auto older = codec::SchemaTree::parse(std::string(from));
    auto newer = codec::SchemaTree::parse(std::string(to));
    if (!older || !newer) return Fit::unreadable;
    newer->set_empty_defaults();
    codec::SchemaResolver resolver;
    if (!resolver.resolve(*older, *newer)) return Fit::unreadable;
    return resolver.drops_fields() ? Fit::lossy : Fit::lossless;
}

// Returns the schema under which a row stores the fields of a key. It differs from the key's schema for the types that
// change only the order of keys: see <kvilt/codec/descending.hpp> and its neighbours.
inline std::string stored_schema_text_of(std::string_view key_shape) {
    constexpr std::string_view descending = "user(kvilt descending ";
    std::string shape(key_shape);
    for (std::size_t at = 0; (at = shape.find(descending, at)) != std::string::npos;) {
        shape.erase(at, descending.size());
        std::size_t end = at;
        for (int depth = 0; end < shape.size() && (depth != 0 || shape[end] != ')'); ++end)
            depth += int{shape[end] == '('} - int{shape[end] == ')'};
        shape.erase(end, 1);
    }
    for (const char* text : {"user(kvilt case-insensitive)", "user(kvilt path)"})
        for (std::size_t at = 0; (at = shape.find(text, at)) != std::string::npos;)
            shape.replace(at, std::string_view(text).size(), "string");
    return shape;
}

inline void add_field_paths(std::set<std::string>& to, const codec::SchemaPart& part, const std::string& path) {
    if (part.text.starts_with('^')) return;
    for (const codec::SchemaPart& inner : part.type->parts) {
        const bool is_field = part.type->kind == codec::SchemaNode::Kind::structure;
        add_field_paths(to, inner, is_field ? *to.insert(path + "." + std::string(inner.name)).first : path);
    }
}

// Returns the paths of all fields in a schema, at any depth, such as ".address" and ".address.street".
inline std::set<std::string> field_paths(std::string_view shape) {
    std::set<std::string> paths;
    if (const auto tree = codec::SchemaTree::parse(std::string(shape))) add_field_paths(paths, tree->root(), "");
    return paths;
}

// A struct field at any depth of a schema.
struct NestedField {
    std::string path;       // "address.street", or "pair.1.street" inside a type with unnamed parts
    std::string_view shape; // points into the SchemaTree
    std::size_t owner;      // the default is SchemaWithDefaults::defaults[owner][position]
    std::size_t position;
};

// `structs` counts the structs that start before `part`.
inline void add_nested_fields(detail::LeanVector<NestedField>& to, const codec::SchemaPart& part,
                              const std::string& prefix, std::size_t& structs) {
    if (part.text.starts_with('^')) return;
    const detail::LeanVector<codec::SchemaPart>& parts = part.type->parts;
    const bool is_struct = part.type->kind == codec::SchemaNode::Kind::structure;
    const std::size_t owner = is_struct ? structs++ : 0;
    for (std::size_t n = 0; n < parts.size(); ++n) {
        const std::string path = prefix + (is_struct ? std::string(parts[n].name) : std::to_string(n));
        if (is_struct) to.push_back({path, parts[n].text, owner, n});
        add_nested_fields(to, parts[n], is_struct || parts.size() > 1 ? path + '.' : prefix, structs);
    }
}

inline detail::LeanVector<NestedField> nested_fields(const codec::SchemaTree& tree) {
    detail::LeanVector<NestedField> fields;
    std::size_t structs = 0;
    add_nested_fields(fields, tree.root(), "", structs);
    return fields;
}

// Re-encodes a field's value as another type. Fails if the types differ and the target contains a struct, because the
// result could depend on default values that only another program knows.
inline std::optional<std::string> translate_field(std::string_view from, Bytes value, std::string_view to) {
    if (from == to) return std::string(value);
    const auto older = codec::SchemaTree::parse(std::string(from));
    const auto newer = codec::SchemaTree::parse(std::string(to));
    if (!older || !newer || to.contains('{')) return std::nullopt;
    // Reject schemas with empty elements. Either schema may come from a corrupt catalogue, and translating a huge array
    // of empty elements would keep looping without consuming any input.
    if (from.contains("()") || from.contains(" 0)") || from.contains(" 00")) return std::nullopt;
    const auto translation = codec::SchemaResolver().resolve(*older, *newer);
    std::string translated;
    if (!translation || !translation->run(value, translated)) return std::nullopt;
    return translated;
}

// Returns the default that the catalogue has pinned for a field, encoded as `shape`. `path` is a NestedField::path.
inline std::optional<std::string> pinned_default(const CatalogueEntry& entry, std::uint32_t migration,
                                                 std::string_view path, std::string_view shape) {
    for (const CatalogueDefault& one : entry.defaults)
        if (one.migration == migration && one.field == path)
            if (auto value = translate_field(one.shape, one.value, shape)) return value;
    return std::nullopt;
}

// ---- values

// Walks over one encoded value, optionally re-encoding it as part of a key. Safe on arbitrary input.
class ValueWalker {
    using Kind = codec::SchemaNode::Kind;

public:
    // If `key` is given, walk() also fails for types that cannot be in a key or that have a user-defined codec.
    explicit ValueWalker(coding::Reader& from, std::string* key = nullptr) : from_(from), key_(key) {}

    bool walk(const codec::SchemaPart& part, std::size_t depth = 0) {
        constexpr std::size_t depth_max = 1'024;
        const codec::SchemaNode& type = *part.type;
        if (++depth > depth_max || !from_.ok()) return false;
        if (part.bytes_min() == 0) return true;
        switch (type.kind) {
        case Kind::boolean:
        case Kind::character:
        case Kind::integer:
        case Kind::real:
            return scalar(type);
        case Kind::string:
        case Kind::user: {
            const Bytes bytes = from_.length_prefixed();
            if (key_ != nullptr) codec::append_escaped(*key_, bytes);
            return from_.ok() && (key_ == nullptr || type.kind == Kind::string);
        }
        case Kind::optional: {
            const auto present = from_.fixed<std::uint8_t>();
            mark(present != 0);
            return from_.ok() && present <= 1 && (present == 0 || walk(type.parts[0], depth));
        }
        case Kind::variant: {
            const std::uint64_t index = from_.varint();
            return key_ == nullptr && index < type.parts.size() && walk(type.parts[index], depth);
        }
        case Kind::sequence:
        case Kind::set:
        case Kind::map:
            for (std::uint64_t count = from_.varint(); count > 0; --count) {
                mark(true);
                if (!all(type, depth)) return false;
            }
            mark(false);
            return from_.ok();
        case Kind::array:
            for (std::uint64_t count = type.count; count > 0; --count)
                if (!all(type, depth)) return false;
            return true;
        default:
            return all(type, depth);
        }
    }

private:
    bool all(const codec::SchemaNode& type, std::size_t depth) {
        for (const codec::SchemaPart& part : type.parts)
            if (!walk(part, depth)) return false;
        return true;
    }

    void mark(bool more) {
        if (key_ != nullptr) key_->push_back(more ? '\1' : '\0');
    }

    bool scalar(const codec::SchemaNode& type) {
        const Bytes bytes = from_.bytes(type.bytes_min);
        if (!from_.ok() || key_ == nullptr) return from_.ok();
        if (type.kind == Kind::real && bytes.size() == sizeof(float)) {
            codec::append_key_part(*key_, std::bit_cast<float>(coding::load<std::uint32_t>(bytes.data())));
        } else if (type.kind == Kind::real) {
            codec::append_key_part(*key_, std::bit_cast<double>(coding::load<std::uint64_t>(bytes.data())));
        } else {
            key_->push_back(static_cast<char>(bytes.back() ^ (type.is_signed ? '\x80' : '\0')));
            key_->append(bytes.rbegin() + 1, bytes.rend());
        }
        return true;
    }

    coding::Reader& from_;
    std::string* key_;
};

// An encoded value with its type. Both are borrowed.
struct Field {
    const codec::SchemaPart* part;
    Bytes value;
};

// Splits an encoded struct into its fields. Fails with Errc::corruption if `whole` is not a valid struct.
inline Result<detail::LeanVector<Field>> split_fields(const Field& whole) {
    detail::LeanVector<Field> fields;
    coding::Reader from(whole.value);
    bool valid = whole.part->type->kind == codec::SchemaNode::Kind::structure;
    for (const codec::SchemaPart& part : whole.part->type->parts) {
        const Bytes rest = from.rest();
        valid = valid && ValueWalker(from).walk(part);
        if (valid) fields.push_back({&part, rest.substr(0, rest.size() - from.rest().size())});
    }
    if (valid && from.done()) return fields;
    return failure(Errc::corruption, "decode row",
                   "the row is not a valid value of type " + std::string(whole.part->text));
}

inline const Field* find_field(const detail::LeanVector<Field>& fields, std::string_view name) noexcept {
    for (const Field& field : fields)
        if (field.part->name == name) return &field;
    return nullptr;
}

// Returns one field of a valid encoded struct, if it has that field. Unlike split_fields(), it does not allocate.
inline std::optional<Field> extract_field(const Field& whole, std::string_view name) {
    coding::Reader from(whole.value);
    for (const codec::SchemaPart& part : whole.part->type->parts) {
        const Bytes rest = from.rest();
        if (!ValueWalker(from).walk(part)) break;
        if (part.name == name) return Field{&part, rest.substr(0, rest.size() - from.rest().size())};
    }
    return std::nullopt;
}

// Merges a newly written value with any stored fields that the program does not know about.
class FieldMerger {
public:
    std::string shape{};
    std::string body{};

    // Merges one field. `stored` is its value in the store, `as_read` is that value as the program saw it, and
    // `written` is the program's new value. Fails with Errc::incompatible if the program changed a container whose
    // elements have unknown fields, because there is no way to tell which new element should get which of those fields.
    Result<void> merge(const Field& stored, Bytes as_read, const Field& written) {
        if (fit_of(stored.part->text, written.part->text) == Fit::lossless) return take(written);
        const auto is_struct = [](const Field& one) { return one.part->text.starts_with('{'); };
        const bool are_structs = is_struct(stored) && is_struct(written);
        // A struct is merged field by field even if it is unchanged. This stores any fields that the row lacked, so
        // that a later change to their defaults does not affect the row.
        if (as_read == written.value && (!are_structs || stored.part->text.contains('^'))) return take(stored);
        if (!are_structs) return cannot_keep(stored);
        KVILT_TRY_ASSIGN(old_fields, split_fields(stored));
        KVILT_TRY_ASSIGN(read_fields, split_fields({written.part, as_read}));
        KVILT_TRY_ASSIGN(new_fields, split_fields(written));
        shape += '{';
        for (const Field& old : old_fields) {
            const std::string_view name = old.part->name;
            const Field* const now = find_field(new_fields, name);
            shape.append(name).append(":");
            KVILT_TRY(now == nullptr ? take(old) : merge(old, find_field(read_fields, name)->value, *now));
            shape += ',';
        }
        for (const Field& now : new_fields) {
            if (find_field(old_fields, now.part->name) != nullptr) continue;
            shape.append(now.part->name).append(":");
            KVILT_TRY(take(now));
            shape += ',';
        }
        shape += '}';
        return {};
    }

private:
    Result<void> take(const Field& field) {
        // Reject a field whose schema refers back to an enclosing struct. In the merged schema, that reference would
        // point to a different type.
        if (field.part->text.contains('^') && !codec::SchemaTree::parse(std::string(field.part->text)))
            return cannot_keep(field);
        shape += field.part->text;
        body += field.value;
        return {};
    }

    static std::unexpected<Error> cannot_keep(const Field& field) {
        return failure(Errc::incompatible, "write row",
                       "this write would lose fields within " + std::string(field.part->text) +
                           " that the stored row has and this program's type lacks: use the newer program, or drop the "
                           "fields with a migration");
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
