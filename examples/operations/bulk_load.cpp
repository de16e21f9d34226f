// Loads many pairs at once. Nobody ever sees a part of them.
#include <kvilt/bulk_load.hpp>
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <filesystem>

using Atlas = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Mapped, kvilt::table::Lsm<>>;

struct Town {
    std::string name;
    std::uint64_t people = 0;
};

// What a program would read from a file.
std::vector<Town> count_people() {
    std::vector<Town> towns;
    for (std::uint64_t n = 0; n < 100'000; ++n) towns.push_back({"town " + std::to_string(n), 10 * n});
    return towns;
}

int main() {
    std::filesystem::remove_all("atlas");
    auto atlas = Atlas::open("atlas").value();
    const auto people = kvilt::Map<std::string, std::uint64_t>::open(atlas, "people").value();

    kvilt::BulkLoad census(atlas);
    for (const Town& town : count_people()) census.in(people).put(town.name, town.people);
    expect(!people.contains("town 7").value(), "nothing is there before the commit");
    census.commit().value(); // now all towns are there, and survive power loss
    expect(people.get("town 7").value() == 70, "everything is there afterwards");

    {
        kvilt::BulkLoad abandoned(atlas);
        abandoned.in(people).put("town 7", 0);
    }
    expect(people.get("town 7").value() == 70, "without a commit nothing has happened");
}
