// Maps each alternative of an old variant type to the matching alternative of the new type.
// docs/formats/typed.md
//
// A wrong match could silently turn a deposit into a withdrawal, so any doubtful case is an error. Structs, enums and
// types with a user-defined codec are identified by name. Numbers, strings and containers of them are identified by
// schema. Anything else, such as a vector of structs or a struct that kvilt 0.6 recorded without a name, must have
// exactly one candidate.
#pragma once

#include <kvilt/detail/codec/schema_writers.hpp>
#include <kvilt/detail/core/containers/lean_vector.hpp>

#include <algorithm>
#include <cstddef>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::codec {

// Returns the schema as kvilt 0.6 wrote it, without the `Name=` before each alternative.
inline std::string without_alternative_names(std::string_view shape) {
    std::string text;
    for (const char c : shape) {
        if (c != '=')
            text += c;
        else
            while (!text.empty() && reflection::is_name_character(text.back())) text.pop_back();
    }
    return text;
}

struct Alternative {
    std::string_view name; // empty if the type has no name
    std::string_view shape;
};

class AlternativeMatcher {
public:
    static constexpr std::size_t lost = ~std::size_t{0};
    static constexpr std::size_t ambiguous = lost - 1;

    // Returns each old alternative's index in the new variant, or `lost` or `ambiguous`. No index occurs twice.
    static detail::LeanVector<std::size_t> match(std::span<const Alternative> old, std::span<const Alternative> now) {
        return AlternativeMatcher(old, now).run();
    }

    // Like match(), for an old type that was not a variant, so its name is unknown. The type must be unchanged.
    static std::size_t find(const Alternative& old, std::span<const Alternative> now) {
        const AlternativeMatcher matcher({&old, 1}, now);
        std::size_t found = lost;
        std::size_t candidates = 0;
        for (std::size_t place = 0; place < now.size(); ++place) {
            const bool unchanged = matcher.is_unchanged(0, place);
            if (unchanged) found = place;
            candidates += unchanged || (!is_anonymous(old) && has_all_fields(now[place].shape, old.shape));
        }
        return found != lost && candidates > 1 ? ambiguous : found;
    }

private:
    AlternativeMatcher(std::span<const Alternative> old, std::span<const Alternative> now)
        : old_(old), now_(now), places_(old.size()) {}

    detail::LeanVector<std::size_t> run() {
        const bool same_size = old_.size() == now_.size();
        const bool unchanged = same_size && all([&](std::size_t n) { return is_unchanged(n, n); });
        for (std::size_t n = 0; n < old_.size(); ++n) places_[n] = unchanged ? n : by_identity(n);
        const detail::LeanVector<std::size_t> identified = places_;
        for (std::size_t n = 0; n < old_.size(); ++n)
            if (identified[n] == lost) places_[n] = by_elimination(n, identified);
        for (std::size_t& place : places_)
            if (place < ambiguous && std::count(places_.begin(), places_.end(), place) > 1) place = ambiguous;
        return std::move(places_);
    }

    template <class Holds>
    bool all(Holds holds) const {
        for (std::size_t n = 0; n < old_.size(); ++n)
            if (!holds(n)) return false;
        return true;
    }

    // Returns a name without its qualifiers.
    static std::string_view first_part(std::string_view name) { return name.substr(0, name.find('.')); }

    // Adding a name or qualifier that the old schema did not record does not count as a change.
    bool is_unchanged(std::size_t n, std::size_t place) const {
        if (n >= old_.size() || place >= now_.size()) return false;
        const Alternative& old = old_[n];
        const Alternative& now = now_[place];
        return (old.name.empty() || old.name == now.name || old.name == first_part(now.name)) &&
               (old.shape == now.shape || old.shape == without_alternative_names(now.shape));
    }

    // Whether the schema alone identifies the type.
    static bool is_anonymous(const Alternative& one) {
        return one.name.empty() && one.shape.find_first_of("{^") == one.shape.npos &&
               one.shape.find("enum ") == one.shape.npos && one.shape.find("user(") == one.shape.npos;
    }

    static bool is_same_type(const Alternative& a, const Alternative& b) {
        return a.name.empty() ? is_anonymous(a) && b.name.empty() && a.shape == b.shape : a.name == b.name;
    }

    // Returns the new position of old alternative `n`, or `lost`. A type that occurs more than once, as in variant<int,
    // int>, is matched only if all of its occurrences have kept their positions.
    std::size_t by_identity(std::size_t n) const {
        const auto places_in = [&](std::span<const Alternative> list) {
            detail::LeanVector<std::size_t> places;
            for (std::size_t place = 0; place < list.size(); ++place)
                if (is_same_type(old_[n], list[place])) places.push_back(place);
            return places;
        };
        const detail::LeanVector<std::size_t> before = places_in(old_);
        const detail::LeanVector<std::size_t> after = places_in(now_);
        if (after.empty()) return lost;
        if (before.size() == 1 && after.size() == 1) return after[0];
        return before == after && is_anonymous(old_[n]) ? n : lost;
    }

    std::size_t by_elimination(std::size_t n, const detail::LeanVector<std::size_t>& identified) const {
        const auto is_free = [&](std::size_t place) {
            return place < now_.size() && std::find(identified.begin(), identified.end(), place) == identified.end();
        };
        const Alternative& old = old_[n];
        if (is_anonymous(old)) {
            const auto same = [&](const Alternative& other) { return is_same_type(old, other); };
            if (std::any_of(now_.begin(), now_.end(), same)) return ambiguous;
            return is_free(n) ? n : lost;
        }
        std::size_t found = lost;
        for (std::size_t place = 0; place < now_.size(); ++place) {
            if (!is_free(place) || !could_be(n, place)) continue;
            if (found != lost) return ambiguous;
            found = place;
        }
        // If the candidate differs from the old alternative in both position and schema, it could just as well be a
        // newly added alternative, so reject it.
        return found == n || is_unchanged(n, found) ? found : lost;
    }

    bool could_be(std::size_t n, std::size_t place) const {
        const Alternative& old = old_[n];
        const Alternative& now = now_[place];
        if (!old.name.empty() && !now.name.empty() && !are_versions_of_one_name(old.name, now.name)) return false;
        if (is_unchanged(n, place)) return true;
        if (place == n) return keeps_a_field(now.shape, old.shape);
        if (is_anonymous(now) || is_unchanged(place, place)) return false;
        return has_all_fields(now.shape, old.shape);
    }

    // Whether two names look like versions of the same type, as Deposit, OldDeposit, DepositV1 and Deposit2 do. If both
    // names have qualifiers, the qualifiers are compared in the same way, except that numeric ones must match exactly.
    static bool are_versions_of_one_name(std::string_view a, std::string_view b) {
        const auto stem = [](std::string_view name) {
            const std::size_t digits_from = name.find_last_not_of("0123456789") + 1;
            if (digits_from != name.size()) {
                name = name.substr(0, digits_from);
                if (name.ends_with('V') || name.ends_with('v')) name.remove_suffix(1);
                if (name.ends_with('_')) name.remove_suffix(1);
            }
            for (const std::string_view age : {"Old", "New"})
                if (name.starts_with(age)) name.remove_prefix(age.size());
            return name;
        };
        const std::string_view first_a = first_part(a);
        const std::string_view first_b = first_part(b);
        if (first_a != first_b && (stem(first_a) != stem(first_b) || stem(first_a).empty())) return false;
        if (first_a == a || first_b == b) return true;
        return are_versions_of_one_name(a.substr(first_a.size() + 1), b.substr(first_b.size() + 1));
    }

    // Whether every field name in the schema `of`, at any depth, also occurs in the schema `shape`. If `of` has no
    // fields, returns whether the two schemas are of the same kind.
    static bool has_all_fields(std::string_view shape, std::string_view of) {
        const detail::LeanVector<std::string_view> wanted = fields_of(of);
        if (wanted.empty()) return shape.substr(0, 1) == of.substr(0, 1);
        const detail::LeanVector<std::string_view> fields = fields_of(shape);
        return std::all_of(wanted.begin(), wanted.end(), [&](std::string_view field) {
            return std::find(fields.begin(), fields.end(), field) != fields.end();
        });
    }

    static bool keeps_a_field(std::string_view shape, std::string_view of) {
        const detail::LeanVector<std::string_view> wanted = fields_of(of);
        const detail::LeanVector<std::string_view> fields = fields_of(shape);
        return wanted.empty() ||
               std::find_first_of(wanted.begin(), wanted.end(), fields.begin(), fields.end()) != wanted.end();
    }

    static detail::LeanVector<std::string_view> fields_of(std::string_view shape) {
        detail::LeanVector<std::string_view> fields;
        for (std::size_t at = 0, begin = 0; at < shape.size(); ++at) {
            if (shape[at] == ':') fields.push_back(shape.substr(begin, at - begin));
            if (!reflection::is_name_character(shape[at])) begin = at + 1;
        }
        return fields;
    }

    std::span<const Alternative> old_;
    std::span<const Alternative> now_;
    detail::LeanVector<std::size_t> places_;
};

} // namespace kvilt::inline KVILT_ABI::detail::codec
