// Bulk loads 100,000 entries into a map. The load is atomic: readers see either all of the entries or none of them.
#include <kvilt/bulk_load.hpp>
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <filesystem>

struct Town {
    std::string name;
    std::uint64_t people = 0;
};

// Stands in for reading the input from a file.
std::vector<Town> count_people() {
    std::vector<Town> towns;
    for (std::uint64_t n = 0; n < 100'000; ++n) towns.push_back({"town " + std::to_string(n), 10 * n});
    return towns;
}

int main() {
    std::filesystem::remove_all("atlas");
    auto atlas = kvilt::Database::open("atlas").value();
    const auto people = kvilt::Map<std::string, std::uint64_t>::open(atlas, "people").value();

    kvilt::BulkLoad census(atlas);
    for (const Town& town : count_people()) census.in(people).put(town.name, town.people);
    expect(!people.contains("town 7").value(), "nothing is visible before the commit");
    census.commit().value(); // all entries become visible at once, and they are durable
    expect(people.get("town 7").value() == 70, "the entries are visible after the commit");

    {
        kvilt::BulkLoad abandoned(atlas);
        abandoned.in(people).put("town 7", 0);
    }
    expect(people.get("town 7").value() == 70, "a load that is never committed has no effect");
}
