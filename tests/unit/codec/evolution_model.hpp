// Random types and values, and a model of the schema evolution rules in docs/formats/typed.md. The model works on
// in-memory values instead of bytes.
#pragma once

#include <kvilt/detail/codec/alternatives.hpp>

#include "samples.hpp"
#include <algorithm>
#include <bit>
#include <cstring>
#include <set>
#include <string>
#include <tuple>
#include <utility>
#include <vector>

namespace model {

using samples::Random;

enum class Kind {
    boolean,
    character,
    integer,
    real,
    string,
    user,
    optional,
    sequence,
    set,
    map,
    variant,
    array,
    tuple,
    structure,
    outer // a struct around this type, in which this type is in a container
};

struct Value {
    std::uint64_t bits = 0; // a number, the index of a variant, or whether an optional has a value
    std::string text{};
    std::vector<Value> parts{};
};

struct Type {
    Kind kind{};
    std::size_t bytes = 0; // of a number; "^2" for kind outer
    bool is_signed = false;
    bool is_enum = false;
    std::size_t count = 0; // of an array
    std::vector<Type> parts{};
    std::vector<std::string> names{};
    std::vector<Value> defaults{};
};

// A type with the structs around it.
class Place {
public:
    explicit Place(const Type& type, std::vector<const Type*> around = {})
        : written_(&type), type_(&type), around_(std::move(around)) {
        if (type.kind != Kind::outer) return;
        type_ = around_[around_.size() - type.bytes];
        around_.resize(around_.size() - type.bytes);
    }
    const Type* operator->() const { return type_; }
    const Type* type() const { return type_; }
    const Type& written() const { return *written_; } // perhaps an `outer`
    Place part(std::size_t n) const {
        std::vector<const Type*> around = around_;
        if (type_->kind == Kind::structure) around.push_back(type_);
        return Place(type_->parts[n], std::move(around));
    }

private:
    const Type* written_;
    const Type* type_;
    std::vector<const Type*> around_;
};

// ---- the format

inline std::string schema_text_of(const Type& type) {
    const auto all = [&](const char* begin, const char* behind, const char* end) {
        std::string text = begin;
        for (std::size_t n = 0; n < type.parts.size(); ++n)
            text += (type.names.empty() ? "" : type.names[n] + ":") + schema_text_of(type.parts[n]) + behind;
        return text + end;
    };
    const std::string digits = std::to_string(8 * type.bytes);
    const std::string is_enum = type.is_enum ? "enum " : "";
    switch (type.kind) {
    case Kind::boolean:
        return is_enum + "bool";
    case Kind::character:
        return is_enum + "char";
    case Kind::integer:
        return is_enum + (type.is_signed ? "i" : "u") + digits;
    case Kind::real:
        return "f" + digits;
    case Kind::string:
        return "string";
    case Kind::user:
        return "user(money (" + std::to_string(type.bytes) + "))";
    case Kind::optional:
        return all("optional(", "", ")");
    case Kind::sequence:
        return all("sequence(", "", ")");
    case Kind::set:
        return all("set(", "", ")");
    case Kind::map:
        return "map(" + schema_text_of(type.parts[0]) + " " + schema_text_of(type.parts[1]) + ")";
    case Kind::variant:
        return all("variant(", "|", ")");
    case Kind::array:
        return "array(" + schema_text_of(type.parts[0]) + " " + std::to_string(type.count) + ")";
    case Kind::tuple:
        return all("(", ",", ")");
    case Kind::structure:
        return all("{", ",", "}");
    case Kind::outer:
        return "^" + std::to_string(type.bytes);
    }
    return {};
}

inline void append_number(std::string& to, std::uint64_t number) {
    for (; number >= 128; number /= 128) to.push_back(static_cast<char>(number % 128 + 128));
    to.push_back(static_cast<char>(number));
}

inline void encode(std::string& to, const Place& type, const Value& value) {
    const auto part = [&](std::size_t n) { return type->parts.size() == 1 ? type.part(0) : type.part(n); };
    switch (type->kind) {
    case Kind::boolean:
    case Kind::character:
    case Kind::integer:
    case Kind::real:
        to.append(reinterpret_cast<const char*>(&value.bits), std::max<std::size_t>(1, type->bytes));
        return;
    case Kind::string:
    case Kind::user:
        append_number(to, value.text.size());
        to += value.text;
        return;
    case Kind::variant:
        append_number(to, value.bits);
        return encode(to, type.part(value.bits), value.parts[0]);
    case Kind::optional:
    case Kind::sequence:
    case Kind::set:
    case Kind::map:
        append_number(to, value.parts.size() / (type->kind == Kind::map ? 2 : 1));
        break;
    default:
        break;
    }
    for (std::size_t n = 0; n < value.parts.size(); ++n)
        encode(to, type->kind == Kind::map ? type.part(n % 2) : part(n), value.parts[n]);
}

// ---- the rules

inline bool is_number(const Place& type) { return type->kind == Kind::integer || type->kind == Kind::real; }
inline bool is_bytes(const Place& type) {
    if (type->kind != Kind::sequence) return type->kind == Kind::string;
    const Place element = type.part(0);
    return element->kind == Kind::character ||
           (element->kind == Kind::integer && element->bytes == 1 && !element->is_signed);
}
// Whether the type has one value only. A struct that contains itself has a container.
inline bool is_empty(const Type& type) {
    if (type.kind == Kind::array && type.count == 0) return true;
    return (type.kind == Kind::array || type.kind == Kind::tuple || type.kind == Kind::structure) &&
           std::all_of(type.parts.begin(), type.parts.end(), is_empty);
}

// The alternatives of a variant, which have no names here. `shapes` keeps their texts.
inline std::vector<kvilt::detail::codec::Alternative> alternatives_of(const Type& variant,
                                                                      std::vector<std::string>& shapes) {
    for (const Type& part : variant.parts) shapes.push_back(schema_text_of(part));
    std::vector<kvilt::detail::codec::Alternative> all;
    for (const std::string& shape : shapes) all.push_back({{}, shape});
    return all;
}

// The new alternative for each old one, or nothing if one is gone. alternatives_test.cpp checks the matcher itself.
inline std::vector<std::size_t> alternatives(const Type& old, const Type& now) {
    std::vector<std::string> before;
    std::vector<std::string> after;
    const auto places =
        kvilt::detail::codec::AlternativeMatcher::match(alternatives_of(old, before), alternatives_of(now, after));
    if (*std::max_element(places.begin(), places.end()) >= after.size()) return {};
    return {places.begin(), places.end()};
}

inline std::size_t place_of(const Type& now, const std::string& name) {
    return static_cast<std::size_t>(std::find(now.names.begin(), now.names.end(), name) - now.names.begin());
}

// The alternative with exactly this type, or the number of alternatives.
inline std::size_t alternative_for(const Place& old, const Type& now) {
    std::vector<std::string> shapes;
    const std::string shape = schema_text_of(old.written());
    return std::min(kvilt::detail::codec::AlternativeMatcher::find({{}, shape}, alternatives_of(now, shapes)),
                    now.parts.size());
}

// Whether values of one type can be read as those of another.
class Rules {
public:
    bool allow(const Place& old, const Place& now, bool key = false) {
        if (!asked_.emplace(old.type(), now.type(), key).second) return true; // the answer is being found
        if (is_empty(old.written()) && schema_text_of(old.written()) == schema_text_of(now.written())) return true;
        const auto all = [&] {
            if (old->parts.size() != now->parts.size()) return false;
            for (std::size_t n = 0; n < old->parts.size(); ++n)
                if (!allow(old.part(n), now.part(n), key)) return false;
            return true;
        };
        if (now->kind == Kind::optional && old->kind != Kind::optional) return allow(old, now.part(0), key);
        if (now->kind == Kind::variant && old->kind != Kind::variant) {
            const std::size_t place = alternative_for(old, *now.type());
            return place < now->parts.size() && allow(old, now.part(place), key);
        }
        if (is_bytes(old) && is_bytes(now)) return true;
        if (is_number(old) && is_number(now)) return widens(*old.type(), *now.type());
        if (old->kind == Kind::array && now->kind == Kind::sequence) return !is_empty(old->parts[0]) && all();
        if (old->kind == Kind::set && now->kind == Kind::sequence) return all();
        if (old->kind != now->kind) return false;
        if (old->kind == Kind::user) return old->bytes == now->bytes;
        if (old->kind == Kind::array) return old->count == now->count && all();
        if (old->kind == Kind::set) return allow(old.part(0), now.part(0), true);
        if (old->kind == Kind::map)
            return allow(old.part(0), now.part(0), true) && allow(old.part(1), now.part(1), key);
        if (old->kind == Kind::structure) return allow_members(old, now, key);
        if (old->kind != Kind::variant) return all();
        const std::vector<std::size_t> places = alternatives(*old.type(), *now.type());
        for (std::size_t n = 0; n < places.size(); ++n)
            if (!allow(old.part(n), now.part(places[n]), key)) return false;
        return !places.empty();
    }

private:
    static bool widens(const Type& old, const Type& now) {
        const auto digits = [](const Type& type) { // how many bits of a number it keeps
            if (type.kind == Kind::real) return type.bytes == 4 ? std::size_t{24} : std::size_t{53};
            return 8 * type.bytes - type.is_signed;
        };
        if (old.kind == Kind::real && now.kind != Kind::real) return false;
        return digits(old) <= digits(now) && (!old.is_signed || now.is_signed || now.kind == Kind::real);
    }
    bool allow_members(const Place& old, const Place& now, bool key) {
        std::size_t kept = 0;
        for (std::size_t n = 0; n < old->parts.size(); ++n) {
            const std::size_t place = place_of(*now.type(), old->names[n]);
            if (place == now->parts.size()) {
                if (key) return false;
                continue;
            }
            ++kept;
            if (!allow(old.part(n), now.part(place), key)) return false;
        }
        return kept > 0 || old->parts.empty();
    }

    std::set<std::tuple<const Type*, const Type*, bool>> asked_{};
};

inline Value convert(const Place& old, const Place& now, const Value& value) {
    Value made = value;
    if (now->kind == Kind::optional && old->kind != Kind::optional) return {1, {}, {convert(old, now.part(0), value)}};
    if (now->kind == Kind::variant && old->kind != Kind::variant) {
        const std::size_t place = alternative_for(old, *now.type());
        return {place, {}, {convert(old, now.part(place), value)}};
    }
    if (is_bytes(old) && is_bytes(now)) {
        if (old->kind == now->kind) return value;
        made = {};
        if (now->kind == Kind::string)
            for (const Value& byte : value.parts) made.text.push_back(static_cast<char>(byte.bits));
        else
            for (const char byte : value.text) made.parts.push_back({static_cast<std::uint8_t>(byte), {}, {}});
        return made;
    }
    if (is_number(old) && now->kind == Kind::real) {
        const double number = old->kind == Kind::real && old->bytes == 4
                                  ? std::bit_cast<float>(static_cast<std::uint32_t>(value.bits))
                              : old->kind == Kind::real ? std::bit_cast<double>(value.bits)
                              : old->is_signed          ? static_cast<double>(static_cast<std::int64_t>(value.bits))
                                                        : static_cast<double>(value.bits);
        if (now->bytes == 8 && old->bytes != 8) made.bits = std::bit_cast<std::uint64_t>(number);
        if (now->bytes == 4 && old->kind != Kind::real)
            made.bits = std::bit_cast<std::uint32_t>(static_cast<float>(number));
        return made;
    }
    if (old->kind == Kind::variant) {
        made.bits = alternatives(*old.type(), *now.type())[value.bits];
        made.parts[0] = convert(old.part(value.bits), now.part(made.bits), value.parts[0]);
    } else if (old->kind == Kind::structure) {
        made.parts = now->defaults;
        for (std::size_t n = 0; n < old->parts.size(); ++n)
            if (const std::size_t place = place_of(*now.type(), old->names[n]); place < now->parts.size())
                made.parts[place] = convert(old.part(n), now.part(place), value.parts[n]);
    } else {
        for (std::size_t n = 0; n < value.parts.size(); ++n) {
            const std::size_t part = old->kind == Kind::map ? n % 2 : old->kind == Kind::tuple ? n : 0;
            made.parts[n] = convert(old.part(part), now.part(part), value.parts[n]);
        }
    }
    return made;
}

} // namespace model
