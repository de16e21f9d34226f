// Checks the driver in memory_driver.hpp with the conformance suite, and runs a Database with an index on it.
#include <kvilt/database.hpp>
#include <kvilt/remote/driver_store.hpp>
#include <kvilt/table.hpp>
#include <kvilt/testing/laws/driver.hpp>

#include "../expect.hpp"
#include "../extending/memory_driver.hpp"

struct User {
    int id = 0;
    std::string email{};
};
using Users = kvilt::Table<User, kvilt::PrimaryKey<&User::id>, kvilt::UniqueIndex<&User::email>>;

int main() {
    const std::string broken = kvilt::testing::laws::check_driver<MemoryDriver>([] { return MemoryDriver::Options(); });
    expect(broken.empty(), broken.empty() ? "the driver keeps its promises" : broken.c_str());

    using InMemory = kvilt::remote::DriverStore<MemoryDriver>;
    kvilt::Database db = InMemory::open().value();

    auto users = Users::open(db, "users").value();
    users.put({1, "ann@example.org"}).value();
    expect(users.put({2, "ann@example.org"}).error() == kvilt::Errc::exists, "its tables have unique indexes");
    expect(users.put({2, std::string(1'000, 'a')}).error() == kvilt::Errc::invalid_argument, "its limits are enforced");
}
