// expect: kvilt: this computed key refers to a copy of the row
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::string name;
};
std::string_view name_of(User user);

constexpr auto refused = kvilt::computed<"name", 1, name_of>;
