// Opens the directory of each durable preset as every other one.
#include <kvilt/database.hpp>
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include <map>
#include <string>

namespace other_type_tests {

using namespace kvilt;
using namespace kvilt::testing;

enum class Role : std::uint8_t { creator, visitor };

template <class S>
Result<S> open_as(const Environment& environment, const std::string& directory) {
    if constexpr (std::is_same_v<S, Database>)
        return S::open(directory, {.environment = &environment});
    else
        return S::open(directory, {}, environment);
}

// Returns the error of open(). Everything after that must succeed.
template <class S>
Result<void> use(const Environment& environment, const std::string& directory, Role role) {
    KVILT_TRY_ASSIGN(store, open_as<S>(environment, directory));
    for (const char* key : {"flushed", "logged"}) {
        if constexpr (S::template has<Capability::sstables>) store.flush().value();
        if (role == Role::creator) store.put(key, "1").value();
        CHECK(store.get(key).value() == "1");
        if (role == Role::visitor) store.put("visited", std::string(1000, 'v')).value(); // would be worth compressing
    }
    if constexpr (std::is_same_v<S, Database>) { // the type that has more features than the others
        if (role == Role::visitor) {
            Map<int, int>::open(store, "map").value().put(1, 1).value();
            Map<int, int>::open(store, "map", migration<1>([](int old) { return old + 1; })).value();
            drop_map(store, "map").value();
            store.compare_and_set("logged", "1", "1").value();
        }
    }
    if constexpr (!S::template has<Capability::replicated>)
        if (role == Role::visitor) store.compact().value();
    store.close().value();
    return {};
}

Result<void> use_with_ttl(const Environment& environment, const std::string& directory, Role role) {
    KVILT_TRY(use<Database>(environment, directory, role));
    if (role == Role::visitor) return {};
    return open_as<Database>(environment, directory).value().put("a", "1", {.expires_in = std::chrono::hours(1)});
}

std::map<std::string, std::string> files_below(MemoryWorld& world, const std::string& path) {
    const auto names = world.files().list(path);
    if (!names) return {{path, world.contents(path).value()}};
    std::map<std::string, std::string> files{{path, ""}};
    for (const std::string& name : *names) files.merge(files_below(world, path + "/" + name));
    return files;
}

TEST_CASE("another store type either leaves a store usable by its owner or is refused without a change") {
    using namespace kvilt::presets;
    const std::vector types{&use<Database>, &use_with_ttl,   &use<SimpleKv>, &use<LevelDb>, &use<Bitcask>,
                            &use<Dynamo>,   &use<Cassandra>, &use<DynamoDb>, &use<Riak>,    &use<RedisCluster>};
    for (std::size_t owner = 0; owner < types.size(); ++owner) {
        CAPTURE(owner);
        MemoryWorld world;
        types[owner](world.environment(), "store", Role::creator).value();
        for (std::size_t visitor = 0; visitor < types.size(); ++visitor)
            for (const std::string directory : {"store", "store/node-0"}) {
                if (!world.files().exists(directory).value()) continue;
                CAPTURE(visitor);
                CAPTURE(directory);
                const auto before = files_below(world, "store");
                if (const auto visited = types[visitor](world.environment(), directory, Role::visitor)) {
                    CHECK(types[owner](world.environment(), "store", Role::visitor));
                } else {
                    CHECK((visitor == owner ? directory != "store" : visited.error() == Errc::incompatible));
                    CHECK((files_below(world, "store") == before));
                }
            }
    }
}

TEST_CASE("a store type without TTLs is told which policy it lacks") {
    MemoryWorld world;
    use_with_ttl(world.environment(), "store", Role::creator).value();
    CHECK(open_as<presets::LevelDb>(world.environment(), "store").error().subject.contains("add conflict::Expiring"));
}

} // namespace other_type_tests
