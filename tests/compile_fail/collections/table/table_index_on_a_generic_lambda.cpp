// expect: kvilt: the function of a computed key must take one parameter of an explicit type
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::string name;
};
constexpr auto initial = kvilt::computed<"initial", 1, [](const auto& user) { return user.name[0]; }>;
