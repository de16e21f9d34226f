// expect: kvilt: the name of a computed key must consist of letters
#include <kvilt/store.hpp>
#include <kvilt/table.hpp>

struct User {
    int id = 0;
    std::string name;
};
std::string fold(const User& user);
constexpr auto folded = kvilt::computed<"fold(name)", 1, fold>;
