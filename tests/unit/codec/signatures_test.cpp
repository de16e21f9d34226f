// The compile-time checks cover the compiler in use. These signatures are written in the form that MSVC uses.
#include <kvilt/detail/core/reflection/signatures.hpp>

#include <doctest/doctest.h>

#include <string>

using namespace kvilt::detail::reflection;

TEST_CASE("types and fields are found in MSVC's signatures") {
    CHECK(argument_in("auto __cdecl kvilt::detail::codec::spelling_of<struct bank::Deposit>(void)") == "bank::Deposit");
    CHECK(argument_in("auto __cdecl f<class std::vector<int,class std::allocator<int> > >(void)") ==
          "std::vector<int,class std::allocator<int> >");
    CHECK(field_name_in("auto __cdecl f<struct Item,&never_constructed<struct Item>->object->cents>(void)") == "cents");
    CHECK(field_name_in("auto __cdecl f<struct Item,&never_constructed<struct Item>.object.cents>(void)") == "cents");
}

TEST_CASE("enumerators are found in MSVC's signatures") {
    std::string_view list = values_in("const char *__cdecl f<`anonymous-namespace'::Role::guest,(enum Role)0x1,0x2,"
                                      "Outer<int,char>::Inner::admin>(void)");
    std::string names;
    while (!list.empty()) names.append(enumerator_in(take_value(list))).append(";");
    CHECK(names == "guest;;;admin;");
}

TEST_CASE("a signature of an unknown form yields no name") {
    for (const char* signature : {"", "f", "]", "=]", ">(void)", "f<T>()", "f<'>(void)", "f<`>(void)"}) {
        std::string_view list = values_in(signature);
        CHECK(enumerator_in(take_value(list)) == "");
        CHECK(list.empty());
    }
}
