// Tests plain structs at the limit of 64 fields.
#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/detail/codec/schema_tree.hpp>

#include <doctest/doctest.h>

#include <array>
#include <string>
#include <utility>

using namespace kvilt;

namespace {

struct Widest {
    int f0, f1, f2, f3, f4, f5, f6, f7, f8, f9, f10, f11, f12, f13, f14, f15;
    int f16, f17, f18, f19, f20, f21, f22, f23, f24, f25, f26, f27, f28, f29, f30, f31;
    int f32, f33, f34, f35, f36, f37, f38, f39, f40, f41, f42, f43, f44, f45, f46, f47;
    int f48, f49, f50, f51, f52, f53, f54, f55, f56, f57, f58, f59, f60, f61, f62;
    std::string last;
    bool operator==(const Widest&) const = default;
};

Widest numbered_widest() {
    return []<int... n>(std::integer_sequence<int, n...>) {
        return Widest{n..., "end"};
    }(std::make_integer_sequence<int, 63>());
}

// Structured bindings treat an array like a struct, and a std::tuple of that size would be slow to compile.
template <std::size_t count>
constexpr bool binds_in_order() {
    std::size_t numbers[count]{};
    for (std::size_t n = 0; n < count; ++n) numbers[n] = n;
    return detail::codec::Fields<count>::bind(numbers, [](auto... bound) {
        std::size_t next = 0;
        return ((bound == next++) && ...) && next == count;
    });
}

} // namespace

TEST_CASE("the fields are bound in order for every count") {
    CHECK([]<std::size_t... n>(std::index_sequence<n...>) {
        return (binds_in_order<n + 1>() && ...);
    }(std::make_index_sequence<64>()));
}

TEST_CASE("a plain struct with 64 fields is a value and a key") {
    std::string schema = "{";
    for (int n = 0; n < 63; ++n) schema += 'f' + std::to_string(n) + ":i32,";
    schema += "last:string,}";
    CHECK(detail::codec::schema_text_of<Widest>() == schema);
    CHECK(detail::codec::SchemaTree::parse(schema).has_value());

    std::string value, key;
    ValueCodec<Widest>::append(value, numbered_widest());
    KeyCodec<Widest>::append(key, numbered_widest());
    CHECK(ValueCodec<Widest>::decode(value).value() == numbered_widest());
    CHECK(KeyCodec<Widest>::decode(key).value() == numbered_widest());
}
