// Tests schema evolution by reading random values of older types as newer types and comparing the results with a model.
// KVILT_EVOLUTIONS sets the number of values; a million takes a few minutes.
#include <kvilt/detail/codec/schema_resolution.hpp>
#include <kvilt/detail/codec/value_type.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "evolution_model.hpp"

using namespace kvilt;
using model::Kind;
using model::Place;
using model::Type;
using model::Value;
using samples::Random;

namespace {

// For each struct around a type, whether there is a container between them: only then the type may be that struct.
using Around = std::vector<bool>;

Type number(Random& random) {
    if (random.below(4) == 0) return {.kind = Kind::real, .bytes = random.below(2) == 0 ? 4U : 8U, .is_signed = true};
    return {.kind = Kind::integer,
            .bytes = std::size_t{1} << random.below(4),
            .is_signed = random.below(2) == 0,
            .is_enum = random.below(4) == 0};
}

Type make_type(Random& random, std::size_t levels, const Around& around);

Value make_value(Random& random, const Place& type, std::size_t levels) {
    Value value;
    std::size_t count = type->parts.size();
    switch (type->kind) {
    case Kind::boolean:
    case Kind::character:
        return {random.below(2), {}, {}};
    case Kind::integer: {
        const std::uint64_t bits = random.below(3) == 0 ? random.next() : random.below(300);
        const std::size_t unused = 64 - 8 * type->bytes;
        if (type->is_signed)
            return {static_cast<std::uint64_t>(static_cast<std::int64_t>(bits << unused) >> unused), {}, {}};
        return {bits << unused >> unused, {}, {}};
    }
    case Kind::real: {
        const double some = static_cast<double>(random.below(1'000)) / 8 - 50;
        if (type->bytes == 8) return {std::bit_cast<std::uint64_t>(some), {}, {}};
        return {std::bit_cast<std::uint32_t>(static_cast<float>(some)), {}, {}};
    }
    case Kind::string:
    case Kind::user:
        return {0, random.one<std::string>(), {}};
    case Kind::variant:
        value.bits = random.below(count);
        value.parts.push_back(make_value(random, type.part(value.bits), levels + 1));
        return value;
    case Kind::optional:
        count = random.below(2);
        break;
    case Kind::sequence:
    case Kind::set:
    case Kind::map:
        count = levels > 8 ? 0 : random.below(4) * type->parts.size();
        break;
    case Kind::array:
        count = type->count;
        break;
    default:
        break;
    }
    for (std::size_t n = 0; n < count; ++n)
        value.parts.push_back(make_value(random, type.part(n % type->parts.size()), levels + 1));
    return value;
}

void add_member(Random& random, Type& type, std::size_t levels, Around around) {
    std::string name = "m" + std::to_string(random.below(12));
    if (std::find(type.names.begin(), type.names.end(), name) != type.names.end()) return;
    around.push_back(false);
    type.parts.push_back(make_type(random, levels, around));
    type.names.push_back(std::move(name));
}

Type make_type(Random& random, std::size_t levels, const Around& around) {
    const auto container = [&](Kind kind, std::size_t parts) {
        Type type{.kind = kind};
        while (type.parts.size() < parts)
            type.parts.push_back(make_type(random, levels - 1, Around(around.size(), true)));
        if (model::is_empty(type.parts[0])) type.parts[0] = number(random);
        return type;
    };
    const auto with_parts = [&](Type type, std::size_t parts) {
        while (type.parts.size() < parts) type.parts.push_back(make_type(random, levels - 1, around));
        return type;
    };
    if (!around.empty() && random.below(4) == 0)
        if (const std::size_t up = random.below(around.size()); around[around.size() - 1 - up])
            return {.kind = Kind::outer, .bytes = up + 1};
    switch (random.below(levels == 0 ? 8 : 18)) {
    case 0:
        return {.kind = Kind::boolean, .bytes = 1, .is_enum = random.below(4) == 0};
    case 1:
        return {.kind = Kind::character, .bytes = 1};
    case 2:
        return {.kind = Kind::user, .bytes = random.below(2)};
    case 3:
    case 4:
        return {.kind = Kind::string};
    case 8:
        return with_parts({.kind = Kind::optional}, 1);
    case 9:
    case 10:
        return container(Kind::sequence, 1);
    case 11:
        return container(Kind::set, 1);
    case 12:
        return container(Kind::map, 2);
    case 13: {
        Type type = with_parts({.kind = Kind::variant}, 1 + random.below(3));
        if (random.below(3) == 0) type.parts.push_back(type.parts[0]);
        return type;
    }
    case 14:
        return with_parts({.kind = Kind::array, .count = random.below(4)}, 1);
    case 15:
        return with_parts({.kind = Kind::tuple}, random.below(4));
    case 16:
    case 17: {
        Type type{.kind = Kind::structure};
        for (std::size_t n = random.below(5); n > 0; --n) add_member(random, type, levels - 1, around);
        return type;
    }
    default:
        return number(random);
    }
}

template <class T>
void shuffle(Random& random, Type& type, std::vector<T>& also) {
    for (std::size_t n = type.parts.size(); n > 1; --n) {
        const std::size_t other = random.below(n);
        std::swap(type.parts[n - 1], type.parts[other]);
        if (!also.empty()) std::swap(also[n - 1], also[other]);
    }
}

// What a programmer does to a type, mostly.
void change(Random& random, Type& type) {
    if (random.below(25) == 0) type = make_type(random, 1, {});
    if (random.below(12) == 0 && type.kind != Kind::outer) type = {.kind = Kind::optional, .parts = {type}};
    if (random.below(25) == 0) type = {.kind = Kind::variant, .parts = {{.kind = Kind::boolean, .bytes = 1}, type}};
    switch (type.kind) {
    case Kind::integer:
        type.bytes = std::min<std::size_t>(8, type.bytes * 2);
        type.is_signed = type.is_signed || random.below(2) == 0;
        if (random.below(5) == 0) type = {.kind = Kind::real, .bytes = 8, .is_signed = true};
        return;
    case Kind::real:
        type.bytes = 8;
        return;
    case Kind::string:
        if (random.below(2) == 0)
            type = {.kind = Kind::sequence, .parts = {{.kind = Kind::integer, .bytes = 1, .is_signed = false}}};
        return;
    case Kind::set:
    case Kind::array:
        if (random.below(2) == 0 && !model::is_empty(type.parts[0])) type.kind = Kind::sequence;
        return;
    case Kind::variant:
        if (random.below(3) == 0) type.parts[random.below(type.parts.size())] = make_type(random, 0, {});
        if (random.below(2) == 0)
            shuffle(random, type, type.names);
        else
            type.parts.push_back(make_type(random, 1, {}));
        return;
    case Kind::structure:
        if (random.below(3) == 0) shuffle(random, type, type.names);
        if (random.below(3) == 0 && !type.parts.empty()) {
            type.parts.pop_back();
            type.names.pop_back();
        }
        if (random.below(2) == 0) add_member(random, type, 1, {});
        return;
    default:
        return;
    }
}

void evolve(Random& random, Type& type) {
    for (Type& part : type.parts) evolve(random, part);
    if (random.below(5) == 0) change(random, type);
    const bool container = type.kind == Kind::sequence || type.kind == Kind::set || type.kind == Kind::map;
    if (container && model::is_empty(type.parts[0])) type.parts[0] = number(random);
}

// Also the defaults of the structs, in the order of their texts.
void describe(Random& random, Type& type, std::vector<const Type*> around,
              kvilt::detail::LeanVector<std::vector<std::string>>& defaults) {
    if (type.kind == Kind::structure) {
        type.defaults.clear();
        const Place place(type, around);
        const std::size_t at = defaults.size();
        defaults.emplace_back();
        for (std::size_t n = 0; n < type.parts.size(); ++n) {
            type.defaults.push_back(make_value(random, place.part(n), 7));
            model::encode(defaults[at].emplace_back(), place.part(n), type.defaults.back());
        }
        around.push_back(&type);
    }
    for (Type& part : type.parts) describe(random, part, around, defaults);
}

detail::codec::SchemaTree tree_of(const std::string& shape,
                                  kvilt::detail::LeanVector<std::vector<std::string>> defaults = {}) {
    auto tree = detail::codec::SchemaTree::parse(shape);
    REQUIRE_MESSAGE(tree.has_value(), shape);
    tree->set_defaults(std::move(defaults));
    return std::move(*tree);
}

std::string encoded(const Type& type, const Value& value) {
    std::string bytes;
    model::encode(bytes, Place(type), value);
    return bytes;
}

struct Counts {
    std::size_t values = 0;
    std::size_t allowed = 0;
    std::size_t refused = 0;
};

// Reads values of one generation of a type as another.
void compare(Random& random, const Type& old, const Type& now,
             const kvilt::detail::LeanVector<std::vector<std::string>>& defaults, Counts& counts) {
    CAPTURE(model::schema_text_of(old));
    CAPTURE(model::schema_text_of(now));
    const auto translation = detail::codec::SchemaResolver().resolve(tree_of(model::schema_text_of(old)),
                                                                     tree_of(model::schema_text_of(now), defaults));
    const bool allowed = model::Rules().allow(Place(old), Place(now));
    REQUIRE_MESSAGE(translation.has_value() == allowed, (allowed ? translation.error().message() : "was not refused"));
    ++(allowed ? counts.allowed : counts.refused);
    for (std::size_t n = 0; n < 20 && allowed; ++n, ++counts.values) {
        const Value value = make_value(random, Place(old), 0);
        const std::string bytes = encoded(old, value);
        std::string read;
        REQUIRE(translation->run(bytes, read));
        REQUIRE(read == encoded(now, model::convert(Place(old), Place(now), value)));
        if (bytes.empty()) continue;
        std::string damaged = bytes;
        damaged[random.below(damaged.size())] = static_cast<char>(random.next());
        (void)translation->run(damaged, read);
        CHECK_FALSE(translation->run(bytes + '\0', read));
        CHECK_FALSE(translation->run(Bytes(bytes).substr(0, bytes.size() - 1), read));
    }
}

} // namespace

TEST_CASE("random values of random types follow the schema evolution rules across any number of steps") {
    const std::size_t wanted = from_environment("KVILT_EVOLUTIONS", 20'000);
    Random random(samples::seed());
    Counts counts;
    while (counts.values < wanted) {
        std::vector<Type> generations;
        Type type = make_type(random, 4, {});
        if (random.below(10) != 0)
            while (type.kind != Kind::structure) type = make_type(random, 4, {});
        for (std::size_t steps = 1 + random.below(4); steps > 0; --steps) {
            generations.push_back(type);
            evolve(random, type);
        }
        kvilt::detail::LeanVector<std::vector<std::string>> defaults;
        describe(random, type, {}, defaults);
        for (const Type& old : generations) compare(random, old, type, defaults, counts);
    }
    MESSAGE(counts.values, " values; pairs of types: ", counts.allowed, " allowed, ", counts.refused, " refused");
    CHECK(counts.allowed > counts.refused);
}

namespace {

// What a value of one C++ type is as another, or the reason why it cannot be read.
template <class Now, class Old>
Result<Now> read_as(const Old& old) {
    const auto from = detail::codec::describe_value_type<Old>();
    const auto to = detail::codec::describe_value_type<Now>();
    KVILT_TRY_ASSIGN(translation,
                     detail::codec::SchemaResolver().resolve(tree_of(from.text), tree_of(to.text, to.defaults)));
    std::string stored;
    ValueCodec<Old>::append(stored, old);
    std::string upgraded;
    detail::coding::append(upgraded, ValueCodec<Now>::schema);
    REQUIRE(translation.run(Bytes(stored).substr(sizeof(std::uint32_t)), upgraded));
    return ValueCodec<Now>::decode(upgraded);
}

enum class ConsistencyLevel : std::uint8_t { low = 1, high = 2 };
struct Point {
    std::int32_t x = 0;
    std::int32_t y = 0;
    auto operator<=>(const Point&) const = default;
};
struct Point3 {
    std::int64_t z = 9;
    std::int64_t y = 0;
    std::int64_t x = 0;
    auto operator<=>(const Point3&) const = default;
};
struct OnlyX {
    std::int32_t x = 0;
    auto operator<=>(const OnlyX&) const = default;
};
struct Moved {
    std::int32_t left = 0;
};

} // namespace

TEST_CASE("the documented evolution rules hold for C++ types") {
    using Points = std::map<Point, std::string>;
    CHECK(read_as<Point3>(Point{1, 2}).value() == Point3{9, 2, 1});
    CHECK(read_as<OnlyX>(Point{1, 2}).value() == OnlyX{1});
    CHECK(read_as<std::int64_t>(std::int8_t{-5}).value() == -5);
    CHECK(read_as<std::int32_t>(std::uint16_t{65'535}).value() == 65'535);
    CHECK(read_as<float>(std::int16_t{-300}).value() == -300.0F);
    CHECK(read_as<double>(std::uint32_t{4'000'000'000}).value() == 4e9);
    CHECK(read_as<double>(-1.5F).value() == -1.5);
    CHECK(read_as<std::uint32_t>(ConsistencyLevel::high).value() == 2);
    CHECK(read_as<ConsistencyLevel>(std::uint8_t{1}).value() == ConsistencyLevel::low);
    CHECK(read_as<std::optional<std::int64_t>>(7).value() == 7);
    CHECK(read_as<std::optional<std::int64_t>>(std::optional<int>()).value() == std::nullopt);
    CHECK(read_as<std::variant<bool, std::vector<int>>>(std::vector<int>{3}).value().index() == 1);
    using Two = std::variant<int, bool>;
    CHECK(std::get<bool>(read_as<std::variant<bool, double, int>>(Two(true)).value()));
    CHECK(std::get<std::int64_t>(read_as<std::variant<std::int64_t, bool, char>>(Two(5)).value()) == 5);
    CHECK(read_as<std::map<Point3, std::string>>(Points{{{1, 2}, "a"}}).value().at({9, 2, 1}) == "a");
    CHECK(read_as<std::vector<int>>(std::set<int>{2, 1}).value() == std::vector{1, 2});
    CHECK(read_as<std::vector<int>>(std::array{2, 1}).value() == std::vector{2, 1});
    CHECK(read_as<std::vector<std::byte>>(std::vector<char>{'a'}).value().at(0) == std::byte{'a'});

    CHECK_FALSE(read_as<std::int32_t>(std::uint32_t{1}).ok());
    CHECK_FALSE(read_as<std::uint64_t>(std::int8_t{1}).ok());
    CHECK_FALSE(read_as<float>(std::int32_t{1}).ok());
    CHECK_FALSE(read_as<float>(1.0).ok());
    CHECK_FALSE(read_as<int>(true).ok());
    CHECK_FALSE(read_as<int>(std::optional<int>(1)).ok());
    CHECK_FALSE(read_as<std::set<int>>(std::vector<int>{1, 1}));
    CHECK_FALSE(read_as<std::variant<bool>>(Two(true)));
    CHECK_FALSE(read_as<std::map<OnlyX, std::string>>(Points{{{1, 2}, "a"}, {{1, 3}, "b"}}));
    CHECK(read_as<Moved>(Point{1, 2}).error().subject ==
          "the value was a struct, but none of its fields remain, so it appears to be a different type");
}

TEST_CASE("corrupt schemas and values are rejected or read safely") {
    Random random(samples::seed());
    std::size_t read = 0;
    for (std::size_t n = from_environment("KVILT_EVOLUTIONS", 20'000) / 10; n > 0; --n) {
        Type type = make_type(random, 4, {});
        kvilt::detail::LeanVector<std::vector<std::string>> defaults;
        describe(random, type, {}, defaults);
        std::string shape = model::schema_text_of(type);
        const std::string bytes = encoded(type, make_value(random, Place(type), 0));
        for (std::size_t changes = 1 + random.below(3); changes > 0; --changes) {
            const std::size_t at = random.below(shape.size());
            const std::size_t other = random.below(shape.size());
            if (random.below(2) == 0)
                shape[at] = "{}()|^:, 0189abisu"[random.below(18)];
            else
                shape.insert(at, shape.substr(other, random.below(12)));
        }
        const auto damaged = detail::codec::SchemaTree::parse(shape);
        if (!damaged) continue;
        ++read;
        std::string to;
        const auto same = detail::codec::SchemaResolver().resolve(*damaged, *damaged);
        if (same && same->run(bytes, to)) CHECK(to == bytes);
        const auto translation =
            detail::codec::SchemaResolver().resolve(*damaged, tree_of(model::schema_text_of(type), defaults));
        if (translation) (void)translation->run(bytes, to);
    }
    CHECK(read > 0);
}
