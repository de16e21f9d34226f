// The rules of schema evolution: builds the translation from an older type to a newer one.
// docs/formats/typed.md
#pragma once

#include <kvilt/detail/codec/alternatives.hpp>
#include <kvilt/detail/codec/schema_names.hpp>
#include <kvilt/detail/codec/schema_tree.hpp>
#include <kvilt/detail/codec/translation.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>
#include <cstdlib>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::codec {

// Every rule converts values as a C++ programmer would expect, and keeps them distinct, apart from times that are
// less than a microsecond apart. A change that no rule covers is an error that names the field.
class SchemaResolver {
    using Kind = SchemaNode::Kind;
    using Step = TranslationStep;
    using Position = Result<std::uint32_t>; // the index of a step in the translation

public:
    // `newer` must have its field defaults set.
    Result<Translation> resolve(const SchemaTree& older, const SchemaTree& newer) {
        return resolve(older.root(), newer.root());
    }
    Result<Translation> resolve(const SchemaPart& older, const SchemaPart& newer) {
        KVILT_TRY_ASSIGN(first, part(older, newer));
        return Translation(std::move(steps_), first);
    }

    struct Match {
        const SchemaNode* older;
        const SchemaNode* newer;
    };

    // Returns the structs and enums that correspond to each other, or none if the types are incompatible. Unlike
    // resolve(), it tolerates renamed fields everywhere.
    static detail::LeanVector<Match> match(const SchemaTree& older, const SchemaTree& newer) {
        detail::LeanVector<Match> matches;
        SchemaResolver resolver;
        resolver.matches_ = &matches;
        if (!resolver.part(older.root(), newer.root()).ok()) matches.clear();
        return matches;
    }

    // Whether the newer type lacks fields that the older one has.
    bool drops_fields() const noexcept { return drops_fields_; }

private:
    // The maximum nesting depth. Only a malicious schema reaches it, because resolving a recursive type stops as soon
    // as the same pair of structs comes up again.
    static constexpr std::size_t levels_max = 1'000;

    Position part(const SchemaPart& from, const SchemaPart& to) {
        if (levels_ == levels_max) return refuse("is nested too deeply");
        ++levels_;
        auto step = from.bytes_min() == 0 && from.text == to.text ? Position(add({})) : type(from, to);
        --levels_;
        if (matches_ != nullptr && from.text.starts_with("enum ") && to.text.starts_with("enum "))
            matches_->push_back({from.type, to.type});
        if (!step.ok() || !to.type->renumbering) return step;
        return add(
            {.kind = Step::Kind::renumber, .count = to.bytes_min(), .text = *to.type->renumbering, .parts = {*step}});
    }

    Position type(const SchemaPart& from, const SchemaPart& to) {
        const SchemaNode& old = *from.type;
        const SchemaNode& now = *to.type;
        if (now.kind == Kind::optional && old.kind != Kind::optional) return with_prefix("\1", from, now.parts[0]);
        if (now.kind == Kind::variant && old.kind != Kind::variant) return into_variant(from, to);
        if (is_bytes(old) && is_bytes(now) && !have_like_elements(old, now)) return add({.kind = Step::Kind::blob});
        if (is_number(old) && is_number(now)) return number(from, to);
        if (old.kind == Kind::array && now.kind == Kind::sequence) return array_to_sequence(from, to);
        if (old.kind != now.kind && !(old.kind == Kind::set && now.kind == Kind::sequence)) return mismatch(from, to);
        switch (old.kind) {
        case Kind::boolean:
        case Kind::character:
            return add({.kind = Step::Kind::copy, .count = 1});
        case Kind::duration:
        case Kind::time:
            return time(from, to);
        case Kind::user:
            return from.text == to.text ? Position(add({.kind = Step::Kind::blob})) : mismatch(from, to);
        case Kind::optional:
            return parts({.kind = Step::Kind::optional}, old, now);
        case Kind::sequence:
            return parts({.kind = Step::Kind::repeat, .count = old.parts[0].bytes_min()}, old, now);
        case Kind::set:
        case Kind::map:
            return with_keys(old, now);
        case Kind::variant:
            return variant(from, to);
        case Kind::array:
            return old.count == now.count ? array(old, now) : mismatch(from, to);
        case Kind::tuple:
            return old.parts.size() == now.parts.size() ? parts({}, old, now) : mismatch(from, to);
        case Kind::structure:
            return structure(from, to);
        default:
            return mismatch(from, to);
        }
    }

    // ---- numbers and containers

    static bool is_number(const SchemaNode& type) { return type.kind == Kind::integer || type.kind == Kind::real; }

    // Whether the type is a string or a sequence of bytes, which have the same encoding.
    static bool is_bytes(const SchemaNode& type) {
        if (type.kind == Kind::string) return true;
        if (type.kind != Kind::sequence) return false;
        const SchemaNode& element = *type.parts[0].type;
        return element.kind == Kind::character ||
               (element.kind == Kind::integer && element.bytes_min == 1 && !element.is_signed);
    }

    // Such sequences are resolved element by element, because their bytes may be enums.
    static bool have_like_elements(const SchemaNode& old, const SchemaNode& now) {
        return !old.parts.empty() && !now.parts.empty() && old.parts[0].type->kind == now.parts[0].type->kind;
    }

    static LibraryTicks ticks_of(const SchemaPart& count) {
        if (!count.text.starts_with('i') || !count.name.contains('/')) return LibraryTicks::none;
        const auto number_at = [&](std::size_t at) { return std::strtoll(count.name.data() + at, nullptr, 10); };
        return library_ticks(number_at(0), number_at(count.name.find('/') + 1), count.bytes_min()); // a colon follows
    }

    Position time(const SchemaPart& from, const SchemaPart& to) {
        const SchemaPart& old = from.type->parts[0];
        const SchemaPart& now = to.type->parts[0];
        const LibraryTicks source = ticks_of(old);
        const LibraryTicks target = ticks_of(now);
        if ((source == LibraryTicks::micro && target == LibraryTicks::nano) ||
            (source == LibraryTicks::nano && target == LibraryTicks::micro && !in_key_) ||
            (source == LibraryTicks::wide_days && target == LibraryTicks::narrow_days && old.name == now.name))
            return add({.kind = Step::Kind::ticks, .count = static_cast<std::uint64_t>(target)});
        return old.name == now.name ? part(old, now) : mismatch(from, to, " with a different unit");
    }

    static NumberFormat format_of(const SchemaNode& type) {
        return {static_cast<std::uint8_t>(type.bytes_min), type.is_signed, type.kind == Kind::real};
    }

    // Whether the new type can represent every value of the old type.
    static bool widens(NumberFormat old, NumberFormat now) {
        if (old.is_real) return now.is_real && now.bytes >= old.bytes;
        if (now.is_real) return old.bytes < now.bytes; // f32 holds all 16-bit integers, f64 all 32-bit ones
        return old.is_signed == now.is_signed ? now.bytes >= old.bytes : now.is_signed && now.bytes > old.bytes;
    }

    Position number(const SchemaPart& from, const SchemaPart& to) {
        const NumberFormat old = format_of(*from.type);
        const NumberFormat now = format_of(*to.type);
        if (!widens(old, now)) return mismatch(from, to, ", which cannot represent all of the old values");
        if (old == now) return add({.kind = Step::Kind::copy, .count = old.bytes});
        return add({.kind = Step::Kind::number, .from = old, .to = now});
    }

    // Fills a step by resolving the parts of two types pairwise. Both types must have the same number of parts.
    Position parts(Step step, const SchemaNode& old, const SchemaNode& now) {
        for (std::size_t n = 0; n < old.parts.size(); ++n) {
            KVILT_TRY_ASSIGN(next, part(old.parts[n], now.parts[n]));
            if (step.kind == Step::Kind::all)
                add_part(step, next);
            else
                step.parts.push_back(next);
        }
        return add(std::move(step));
    }

    // Distinct keys must stay distinct, so a key may gain fields but not lose any.
    Position with_keys(const SchemaNode& old, const SchemaNode& now) {
        Step step{.kind = Step::Kind::repeat};
        for (std::size_t n = 0; n < old.parts.size(); ++n) {
            const bool key = n == 0 && now.kind != Kind::sequence;
            const bool outside = std::exchange(in_key_, in_key_ || key);
            KVILT_TRY_ASSIGN(next, part(old.parts[n], now.parts[n]));
            in_key_ = outside;
            step.parts.push_back(next);
            step.count = sum_of_bytes(step.count, old.parts[n].bytes_min());
        }
        return add(std::move(step));
    }

    Position array(const SchemaNode& old, const SchemaNode& now) {
        KVILT_TRY_ASSIGN(element, part(old.parts[0], now.parts[0]));
        if (steps_[element].kind == Step::Kind::copy)
            return add({.kind = Step::Kind::copy, .count = product_of_bytes(steps_[element].count, old.count)});
        return add({.kind = Step::Kind::times, .count = old.count, .parts = {element}});
    }

    Position array_to_sequence(const SchemaPart& from, const SchemaPart& to) {
        if (from.type->parts[0].bytes_min() == 0) return mismatch(from, to);
        KVILT_TRY_ASSIGN(elements, array(*from.type, *to.type));
        Step step;
        std::string count;
        coding::append_varint(count, from.type->count);
        add_part(step, add({.kind = Step::Kind::text, .text = count}));
        add_part(step, elements);
        return add(std::move(step));
    }

    // ---- optionals and variants

    Position with_prefix(std::string text, const SchemaPart& from, const SchemaPart& to) {
        Step step;
        add_part(step, add({.kind = Step::Kind::text, .text = std::move(text)}));
        KVILT_TRY_ASSIGN(value, part(from, to));
        add_part(step, value);
        return add(std::move(step));
    }

    static detail::LeanVector<Alternative> alternatives_of(const SchemaPart& variant) {
        detail::LeanVector<Alternative> alternatives;
        for (const SchemaPart& one : variant.type->parts) alternatives.push_back({one.name, one.text});
        return alternatives;
    }

    Position into_variant(const SchemaPart& from, const SchemaPart& to) {
        const std::size_t place = AlternativeMatcher::find({{}, from.text}, alternatives_of(to));
        if (place == AlternativeMatcher::lost) return mismatch(from, to, " without this alternative");
        if (place == AlternativeMatcher::ambiguous) return mismatch(from, to, " with several matching alternatives");
        std::string index;
        coding::append_varint(index, place);
        return with_prefix(std::move(index), from, to.type->parts[place]);
    }

    Position variant(const SchemaPart& from, const SchemaPart& to) {
        const detail::LeanVector<SchemaPart>& old = from.type->parts;
        const detail::LeanVector<std::size_t> places =
            AlternativeMatcher::match(alternatives_of(from), alternatives_of(to));
        Step step{.kind = Step::Kind::choose};
        for (std::size_t n = 0; n < old.size(); ++n) {
            const std::string name = old[n].name.empty() ? type_name(old[n]) : "`" + std::string(old[n].name) + "`";
            if (places[n] == AlternativeMatcher::lost)
                return refuse("is a variant that has lost an alternative, " + name);
            if (places[n] == AlternativeMatcher::ambiguous)
                return refuse("is a variant in which several alternatives could match the old one at index " +
                              std::to_string(n) + ", " + name);
            KVILT_TRY_ASSIGN(next, part(old[n], to.type->parts[places[n]]));
            step.parts.push_back(next);
            step.order.push_back(static_cast<std::uint32_t>(places[n]));
        }
        return add(std::move(step));
    }

    // ---- structs

    // Resolves a pair of structs. In a recursive type the same pair is reached again, in which case the step that was
    // created for it the first time is reused.
    Position structure(const SchemaPart& from, const SchemaPart& to) {
        for (const StructStep& known : structs_)
            if (known.from == from.type && known.to == to.type && known.in_key == in_key_) return known.place;
        const auto place = static_cast<std::uint32_t>(steps_.size());
        structs_.push_back({from.type, to.type, in_key_, place});
        if (matches_ != nullptr) matches_->push_back({from.type, to.type});
        add({});
        KVILT_TRY_ASSIGN(step, members(from, to));
        steps_[place] = std::move(step);
        return place;
    }

    Result<Step> members(const SchemaPart& from, const SchemaPart& to) {
        const detail::LeanVector<SchemaPart>& old = from.type->parts;
        const detail::LeanVector<SchemaPart>& now = to.type->parts;
        const detail::LeanVector<std::size_t> places = places_of(old, now);
        const auto kept = [&](std::size_t place) { return place < now.size(); };
        const bool may_be_renamed = matches_ != nullptr && old.size() == now.size();
        if (!old.empty() && !may_be_renamed && std::none_of(places.begin(), places.end(), kept))
            return refuse("was a struct, but none of its fields remain, so it appears to be a different type");

        detail::LeanVector<std::size_t> kept_places;
        for (const std::size_t place : places)
            if (kept(place)) kept_places.push_back(place);
        const bool in_order = std::is_sorted(kept_places.begin(), kept_places.end());
        Step step{.kind = in_order ? Step::Kind::all : Step::Kind::reorder};
        for (std::size_t n = 0; n < now.size(); ++n) step.order.push_back(none);
        std::size_t next = 0; // the new fields before this one already have a step
        for (std::size_t n = 0; n < old.size(); ++n) {
            const std::size_t place = places[n];
            if (!kept(place)) {
                KVILT_TRY(drop(step, old[n]));
                continue;
            }
            if (in_order) add_defaults(step, *to.type, next, place);
            next = place + 1;
            path_.push_back(old[n].name);
            KVILT_TRY_ASSIGN(member, part(old[n], now[place]));
            path_.pop_back();
            step.order[place] = static_cast<std::uint32_t>(step.parts.size());
            add_part(step, member);
        }
        add_defaults(step, *to.type, in_order ? next : 0, now.size());
        return step;
    }

    // Returns each old field's position in the new struct, matched by name, or now.size() if it was removed.
    static detail::LeanVector<std::size_t> places_of(const detail::LeanVector<SchemaPart>& old,
                                                     const detail::LeanVector<SchemaPart>& now) {
        detail::LeanVector<std::size_t> places;
        for (const SchemaPart& member : old) {
            const auto found = std::find_if(now.begin(), now.end(), [&](auto& one) { return one.name == member.name; });
            places.push_back(static_cast<std::size_t>(found - now.begin()));
        }
        return places;
    }

    // Adds the defaults of the new fields in [first, end) that have no counterpart in the old struct.
    void add_defaults(Step& step, const SchemaNode& type, std::size_t first, std::size_t end) {
        for (std::size_t n = first; n < end; ++n) {
            if (step.order[n] != none) continue;
            step.order[n] = static_cast<std::uint32_t>(step.parts.size());
            const std::uint32_t value = add({.kind = Step::Kind::text, .text = type.defaults.at(n)});
            const bool is_lost = type.defaults[n].size() < type.parts[n].bytes_min();
            add_part(step, is_lost ? add({.kind = Step::Kind::renumber, .parts = {value}}) : value); // no pairs: fails
        }
    }

    Result<void> drop(Step& step, const SchemaPart& member) {
        if (matches_ != nullptr) return {};
        if (in_key_)
            return refuse("is a key or part of one, and has lost the field `" + std::string(member.name) +
                          "`: two keys could become equal");
        drops_fields_ = true;
        KVILT_TRY_ASSIGN(all, part(member, member));
        add_part(step, add({.kind = Step::Kind::drop, .parts = {all}}));
        return {};
    }

    // ---- steps and errors

    std::uint32_t add(Step step) {
        steps_.push_back(std::move(step));
        return static_cast<std::uint32_t>(steps_.size() - 1);
    }

    // Merges adjacent copy steps, and adjacent text steps, so that unchanged fields are cheap.
    void add_part(Step& step, std::uint32_t next) {
        if (step.kind == Step::Kind::all && !step.parts.empty()) {
            const Step& last = steps_[step.parts.back()];
            const Step& more = steps_[next];
            if (last.kind == more.kind && (last.kind == Step::Kind::copy || last.kind == Step::Kind::text)) {
                Step both{
                    .kind = last.kind, .count = sum_of_bytes(last.count, more.count), .text = last.text + more.text};
                step.parts.back() = add(std::move(both));
                return;
            }
        }
        step.parts.push_back(next);
    }

    Position mismatch(const SchemaPart& from, const SchemaPart& to, const char* why = "") const {
        return refuse("was " + type_name(from) + " and is now " + type_name(to) + why);
    }

    std::unexpected<Error> refuse(const std::string& what) const {
        std::string where = path_.empty() ? "the value" : "field `";
        for (const std::string_view& name : path_) where.append(name).append(&name == &path_.back() ? "`" : ".");
        return failure(Errc::incompatible, "resolve schemas", where + " " + what);
    }

    static constexpr std::uint32_t none = ~std::uint32_t{0};

    // The position in steps_ of the step that translates one struct into another.
    struct StructStep {
        const SchemaNode* from;
        const SchemaNode* to;
        bool in_key;
        std::uint32_t place;
    };

    detail::LeanVector<Step> steps_{};
    detail::LeanVector<StructStep> structs_{};
    detail::LeanVector<std::string_view> path_{};  // the fields that enclose the current part
    detail::LeanVector<Match>* matches_ = nullptr; // set only by match()
    std::size_t levels_ = 0;
    bool in_key_ = false;
    bool drops_fields_ = false;
};

} // namespace kvilt::inline KVILT_ABI::detail::codec
