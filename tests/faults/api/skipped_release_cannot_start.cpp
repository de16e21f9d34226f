// Release 2 of an app removes a flag, and release 3 adds an unrelated one. The developer's store accepts both steps
// without a migration. A user who skips release 2 must then be able to start release 3 as well.
// Refusing one of the developer's steps, so that the problem shows before the release, is a correct cure too.
#include <kvilt/database.hpp>
#include <kvilt/map.hpp>

#include "case.hpp"

struct Release1 {
    std::string name;
    bool beta_tester = false;
};
struct Release2 {
    std::string name;
};
struct Release3 {
    std::string name;
    bool dark_mode = false;
};
template <class Profile>
auto start(kvilt::Database& db) {
    return kvilt::Map<int, Profile>::open(db, "profiles");
}

int main(int argc, char** argv) {
    const auto directory = scratch(argc, argv);
    auto developer = expect(kvilt::Database::open(directory / "developer"), "a store");
    auto user = expect(kvilt::Database::open(directory / "user"), "a store");
    for (kvilt::Database* db : {&developer, &user})
        expect(expect(start<Release1>(*db), "a map").put(1, {"ann", true}), "a put");
    if (!start<Release2>(developer)) return 0;
    if (!start<Release3>(developer)) return 0;
    const auto profile = expect(expect(start<Release3>(user), "a start after skipping a release").get(1), "a profile");
    expect(profile->name == "ann" && !profile->dark_mode, "the old name and the new default", "other values");
}
