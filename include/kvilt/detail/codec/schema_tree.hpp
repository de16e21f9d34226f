// Parses the text of a schema, such as "{url:string,hits:i64,}". The input may be corrupt.
// docs/formats/typed.md
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/detail/codec/schema_writers.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>
#include <cstdint>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::codec {

struct SchemaNode;

// A struct field, a variant alternative, or the element type of a container.
struct SchemaPart {
    std::string_view name; // field or alternative name, or the tick period of a time; otherwise empty
    std::string_view text;
    const SchemaNode* type;

    // Returns the size of the shortest encoding, which is 0 only for a type with a single possible value. A back
    // reference ("^") counts as 1 byte. That is a safe minimum, because a recursive struct always includes a container,
    // and a container takes at least one byte.
    std::uint64_t bytes_min() const noexcept;
};

struct SchemaNode {
    // `integer` and `real` have a width. `set` and `map` have distinct keys.
    enum class Kind : std::uint8_t {
        boolean,
        character,
        integer,
        real,
        duration,
        time,
        string,
        user,
        optional,
        sequence,
        set,
        map,
        variant,
        array,
        tuple,
        structure
    };

    Kind kind{};
    bool is_signed = false;
    std::uint64_t count = 0; // the length of an array
    std::uint64_t bytes_min = 0;
    detail::LeanVector<SchemaPart> parts{};
    // The encoded default of each field: see value_type.hpp. If one is too short for its field, values that lack the
    // field cannot be translated.
    std::vector<std::string> defaults{};
    std::optional<std::string> renumbering{}; // for an enum: pairs of an old and a new number, encoded as this type
};

inline std::uint64_t SchemaPart::bytes_min() const noexcept { return text.starts_with('^') ? 1 : type->bytes_min; }

// Limits that guard against malicious input. Real types stay far below them.
inline constexpr std::size_t schema_levels_max = 64;
inline constexpr std::size_t schema_parts_max = 100'000;
inline constexpr std::size_t schema_fields_max = 256;

// Larger than any real value, yet small enough that adding two sizes cannot overflow.
inline constexpr std::uint64_t bytes_limit = std::uint64_t{1} << 62;
constexpr std::uint64_t sum_of_bytes(std::uint64_t a, std::uint64_t b) noexcept { return std::min(a + b, bytes_limit); }
constexpr std::uint64_t product_of_bytes(std::uint64_t bytes, std::uint64_t count) noexcept {
    return bytes == 0 || count <= bytes_limit / bytes ? bytes * count : bytes_limit;
}

// A parsed schema. A recursive struct makes the graph cyclic.
class SchemaTree {
public:
    // Fails with Errc::corruption if `text` is not a valid schema.
    static Result<SchemaTree> parse(std::string text);

    const SchemaPart& root() const noexcept { return root_; }
    // `node` must belong to this tree.
    SchemaNode& edit(const SchemaNode& node) noexcept { return const_cast<SchemaNode&>(node); }

    // Takes the field defaults of all structs, in the order in which the structs start in the text.
    void set_defaults(detail::LeanVector<std::vector<std::string>> defaults) {
        auto next = defaults.begin();
        for (const auto& node : nodes_)
            if (node->kind == SchemaNode::Kind::structure && next != defaults.end())
                node->defaults = std::move(*next++);
    }

    // Gives every field an empty default. This is enough if the tree is only compared with other trees and is never
    // used to translate a value.
    void set_empty_defaults() {
        for (const auto& node : nodes_) node->defaults.resize(node->parts.size());
    }

private:
    friend class SchemaParser;

    std::unique_ptr<const std::string> text_{}; // the nodes point into it
    detail::LeanVector<std::unique_ptr<SchemaNode>> nodes_{};
    SchemaPart root_{};
};

class SchemaParser {
    using Kind = SchemaNode::Kind;

public:
    explicit SchemaParser(SchemaTree& tree) : tree_(tree), rest_(*tree.text_) {}

    bool parse() { return part({}, tree_.root_) && rest_.empty(); }
    std::size_t position() const noexcept { return tree_.text_->size() - rest_.size(); }

private:
    struct Scalar {
        std::string_view text;
        Kind kind;
        bool is_signed;
        std::uint64_t bytes;
    };
    static constexpr Scalar scalars[] = {
        {"bool", Kind::boolean, false, 1}, {"char", Kind::character, false, 1}, {"i8", Kind::integer, true, 1},
        {"i16", Kind::integer, true, 2},   {"i32", Kind::integer, true, 4},     {"i64", Kind::integer, true, 8},
        {"u8", Kind::integer, false, 1},   {"u16", Kind::integer, false, 2},    {"u32", Kind::integer, false, 4},
        {"u64", Kind::integer, false, 8},  {"f32", Kind::real, true, 4},        {"f64", Kind::real, true, 8}};

    // A struct whose fields are being parsed.
    struct Open {
        const SchemaNode* type;
        std::size_t containers; // the number of enclosing containers
    };

    bool take(std::string_view text) {
        if (!rest_.starts_with(text)) return false;
        rest_.remove_prefix(text.size());
        return true;
    }

    bool part(std::string_view name, SchemaPart& to) {
        if (++levels_ > schema_levels_max || tree_.nodes_.size() >= schema_parts_max) return false;
        const char* const begin = rest_.data();
        to = {name, {}, take("^") ? outer_struct() : type()};
        if (to.type == nullptr) return false;
        to.text = {begin, static_cast<std::size_t>(rest_.data() - begin)};
        --levels_;
        return true;
    }

    const SchemaNode* type() {
        SchemaNode& node = *tree_.nodes_.emplace_back(std::make_unique<SchemaNode>());
        return read(node) ? &node : nullptr;
    }

    bool read(SchemaNode& node) {
        if (take("{")) return members(node);
        if (take("(")) return parts(node, Kind::tuple, ',');
        if (take("variant(")) return parts(node, Kind::variant, '|') && !node.parts.empty();
        if (take("optional(")) return elements(node, Kind::optional, 1) && take(")");
        if (take("sequence(")) return elements(node, Kind::sequence, 1) && take(")");
        if (take("set(")) return elements(node, Kind::set, 1) && take(")");
        if (take("map(")) return elements(node, Kind::map, 2) && take(")");
        if (take("array(")) return elements(node, Kind::array, 1) && take(" ") && array_size(node) && take(")");
        if (take("duration(")) return time(node, Kind::duration);
        if (take("time(")) return time(node, Kind::time);
        if (take("user(")) return user(node);
        if (take("string")) {
            node.kind = Kind::string;
            node.bytes_min = 1;
            return true;
        }
        const bool is_enum = take("enum ");
        for (const Scalar& scalar : scalars) {
            if ((is_enum && scalar.kind == Kind::real) || !take(scalar.text)) continue;
            node.kind = scalar.kind;
            node.is_signed = scalar.is_signed;
            node.bytes_min = scalar.bytes;
            return true;
        }
        return false;
    }

    // A struct can contain itself only through a container. Otherwise its values would be infinite.
    const SchemaNode* outer_struct() {
        const std::optional<std::uint64_t> levels = number();
        if (!levels || *levels == 0 || *levels > open_.size()) return nullptr;
        const Open& outer = open_[open_.size() - *levels];
        return containers_ > outer.containers ? outer.type : nullptr;
    }

    bool members(SchemaNode& node) {
        node.kind = Kind::structure;
        open_.push_back({&node, containers_});
        while (!take("}")) {
            const std::size_t end = rest_.find_first_of(":,(){}|^ ");
            if (end == 0 || end == rest_.npos || rest_[end] != ':') return false;
            const std::string_view name = rest_.substr(0, end);
            rest_.remove_prefix(end + 1);
            const auto has_name = [&](const SchemaPart& other) { return other.name == name; };
            if (node.parts.size() == schema_fields_max || std::any_of(node.parts.begin(), node.parts.end(), has_name))
                return false;
            SchemaPart member;
            if (!part(name, member) || !take(",")) return false;
            node.parts.push_back(member);
            node.bytes_min = sum_of_bytes(node.bytes_min, member.bytes_min());
        }
        open_.pop_back();
        return true;
    }

    bool parts(SchemaNode& node, Kind kind, char separator) {
        node.kind = kind;
        while (!take(")")) {
            SchemaPart next;
            if (!part(kind == Kind::variant ? alternative_name() : "", next) || !take({&separator, 1})) return false;
            node.parts.push_back(next);
            if (kind == Kind::tuple) node.bytes_min = sum_of_bytes(node.bytes_min, next.bytes_min());
        }
        if (kind == Kind::variant) node.bytes_min = 1;
        return true;
    }

    std::string_view alternative_name() {
        std::size_t end = 0;
        while (end < rest_.size() && reflection::is_name_character(rest_[end])) ++end;
        if (end == 0 || !rest_.substr(end).starts_with('=')) return {};
        const std::string_view name = rest_.substr(0, end);
        rest_.remove_prefix(end + 1);
        return name;
    }

    bool elements(SchemaNode& node, Kind kind, std::size_t count) {
        const bool container = kind == Kind::sequence || kind == Kind::set || kind == Kind::map;
        node.kind = kind;
        node.bytes_min = 1;
        containers_ += container;
        bool empty = true;
        for (std::size_t n = 0; n < count; ++n) {
            SchemaPart next;
            if ((n > 0 && !take(" ")) || !part({}, next)) return false;
            node.parts.push_back(next);
            if (next.bytes_min() > 0) empty = false;
        }
        containers_ -= container;
        return !container || !empty; // see read_count()
    }

    bool array_size(SchemaNode& node) {
        const std::optional<std::uint64_t> count = number();
        if (!count) return false;
        node.count = *count;
        const std::uint64_t bytes = node.parts[0].bytes_min();
        node.bytes_min = product_of_bytes(bytes, *count);
        return true;
    }

    bool time(SchemaNode& node, Kind kind) {
        const std::size_t end = std::min(rest_.find_first_not_of("0123456789/"), rest_.size());
        const std::string_view seconds = rest_.substr(0, end);
        rest_.remove_prefix(end);
        SchemaPart count;
        if (!take(":") || !part(seconds, count) || !take(")")) return false;
        node.kind = kind;
        node.bytes_min = count.type->bytes_min;
        node.parts.push_back(count);
        return count.type->kind == Kind::integer || count.type->kind == Kind::real;
    }

    // A codec's schema name is arbitrary text, except that its parentheses must be balanced.
    bool user(SchemaNode& node) {
        node.kind = Kind::user;
        node.bytes_min = 1;
        for (std::size_t open = 1; !rest_.empty();) {
            const char c = rest_.front();
            rest_.remove_prefix(1);
            open += c == '(';
            open -= c == ')';
            if (open == 0) return true;
        }
        return false;
    }

    std::optional<std::uint64_t> number() {
        constexpr std::size_t digits_max = 19; // prevents overflow
        const std::size_t digits = std::min(rest_.find_first_not_of("0123456789"), rest_.size());
        if (digits == 0 || digits > digits_max) return std::nullopt;
        std::uint64_t value = 0;
        for (const char digit : rest_.substr(0, digits)) value = 10 * value + static_cast<std::uint64_t>(digit - '0');
        rest_.remove_prefix(digits);
        return value;
    }

    SchemaTree& tree_;
    std::string_view rest_;
    detail::LeanVector<Open> open_{};
    std::size_t containers_ = 0;
    std::size_t levels_ = 0;
};

inline Result<SchemaTree> SchemaTree::parse(std::string text) {
    SchemaTree tree;
    tree.text_ = std::make_unique<const std::string>(std::move(text));
    SchemaParser parser(tree);
    if (parser.parse()) return tree;
    return failure(Errc::corruption, "read schema",
                   "the stored schema is corrupt at byte " + std::to_string(parser.position()) +
                       ", or is nested more than " + std::to_string(schema_levels_max) +
                       " levels deep: " + tree.text_->substr(0, 200));
}

} // namespace kvilt::inline KVILT_ABI::detail::codec
