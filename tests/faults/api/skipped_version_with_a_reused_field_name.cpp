// Version 2 drops a field with a migration, as the guide describes. Version 3 adds a field of the same name and another
// type. Right: one version 3 opens both the stores that ran version 2 and those that skipped it. In 0.21.0: the latter
// are refused, and after the edit that the error advises, or a change to dropped(), the former are.
#include <kvilt/database.hpp>
#include <kvilt/kvilt.hpp>

#include "case.hpp"

struct Task1 {
    std::string title;
    std::string status;
};
struct Task2 {
    std::string title;
};
struct Task3 {
    std::string title;
    int status = 0;
};

int main(int argc, char** argv) {
    const std::filesystem::path directory = scratch(argc, argv);
    auto db = expect(kvilt::Database::open(directory), "a store");
    const auto drop = kvilt::migration<1>([](const Task2& task) { return task; });
    for (const char* name : {"stepwise", "skipping"})
        expect(kvilt::Map<int, Task1>::open(db, name), "version 1").put(1, {"a", "open"}).value();
    if (!kvilt::Map<int, Task2>::open(db, "stepwise", drop)) return 0;
    if (!kvilt::Map<int, Task3>::open(db, "stepwise", drop)) return 0;
    const auto opens_both = [&](const auto& migration) {
        return kvilt::Map<int, Task3>::open(db, "stepwise", migration).ok() &&
               kvilt::Map<int, Task3>::open(db, "skipping", migration).ok();
    };
    const auto advised = kvilt::migration<1>([](const Task1& task) { return Task2{task.title}; });
    expect(opens_both(drop) || opens_both(advised) || opens_both(kvilt::migration<1>(kvilt::dropped("status"))),
           "a migration 1 with which version 3 opens both stores", "a refusal of one store with each of three");
}
