// Checks the capabilities that the ready-made stores claim, and the tables that show them.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>

#include <doctest/doctest.h>

#include "../../conformance/features.hpp"
#include "../../rings.hpp"
#include "../../stores.hpp"

namespace features_tests {

using namespace kvilt;
using conformance::features_of;

// Whether the README defines the alias `name` in the words of `type`.
bool readme_defines(const std::string& name, std::string type) {
    std::ifstream file(KVILT_SOURCE_DIR "/README.md");
    std::string readme;
    for (std::string line; std::getline(file, line);) readme += line.substr(0, line.find("//"));
    for (std::size_t at = 0; (at = readme.find("kvilt::", at)) != std::string::npos;) readme.erase(at, 7);
    std::erase(readme, ' ');
    std::erase(type, ' ');
    return readme.contains("using" + name + "=" + type + ";");
}

TEST_CASE("the tests use the very types that the README shows") {
#define CHECK_ALIAS(name, Tested, ...) CHECK((std::same_as<Tested, __VA_ARGS__> && readme_defines(name, #__VA_ARGS__)))
    CHECK_ALIAS("Cache", presets::Memcached, Store<memtable::Cache<>>);
    CHECK_ALIAS("Durable", test_stores::SharedWrittenTree,
                Store<memtable::Art<threads::Many>, log::Written, table::Lsm<>>);
    CHECK_ALIAS("Ring", documented::ReadmeRing,
                Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>, partition::Ring<>,
                      replication::Quorum<3, 2, 2>, conflict::VectorClock<>>);
#undef CHECK_ALIAS
}

TEST_CASE("the presets page lists the capabilities of each ready-made store") {
    conformance::check_presets_page({
        features_of<Database>("`Database`"),
        features_of<Store<>>("`Store<>`"),
        features_of<presets::Memcached>("README: `Cache`"),
        features_of<test_stores::SharedWrittenTree>("README: `Durable`"),
        features_of<documented::ReadmeRing>("README: `Ring`"),
        features_of<presets::SimpleKv>("`SimpleKv`"),
        features_of<presets::Memcached>("`Memcached`"),
        features_of<presets::Bitcask>("`Bitcask`"),
        features_of<presets::LevelDb>("`LevelDb`"),
        features_of<presets::Dynamo>("`Dynamo`"),
        features_of<presets::Cassandra>("`Cassandra`"),
        features_of<presets::Mirrored>("`Mirrored`"),
        features_of<presets::DynamoDb>("`DynamoDb`"),
        features_of<presets::Riak>("`Riak`"),
        features_of<presets::RedisCluster>("`RedisCluster`"),
    });
}

TEST_CASE("a wrong, missing or leftover row makes the presets page stale") {
    using conformance::with_features;
    const conformance::Features local{"`A`", Capability::scans};
    const conformance::Features other{"`B`", {}};
    const conformance::Features remote{"`remote::C`", Capability::expires};
    const std::string page = with_features(with_features("| Other | Calls |\n\n", {local, other}), {remote});
    CHECK(page.starts_with("| Other | Calls |\n\n"));
    CHECK(with_features(page, {local, other}) == page);
    CHECK(with_features(page, {remote}) == page);
    CHECK(with_features(page, {{"`A`", Capability::snapshots}, other}) != page);
    CHECK(with_features(page, {{"`A`", {Capability::scans, Capability::durable}}, other}) != page);
    CHECK(with_features(page, {local}) != page);
    CHECK(with_features(page, {local, other, {"`D`", {}}}) != page);
    CHECK(with_features(page, {{"`remote::C`", {}}}) != page);
}

TEST_CASE("describe ends with the capabilities of the store rather than those of its policies") {
    const auto last_line = [](const std::string& text) { return text.substr(text.find("together")); };
    CHECK(last_line(describe<Store<>>()).contains("transactions"));
    CHECK(describe<presets::Dynamo>().contains("snapshots")); // the memtable has them
    CHECK_FALSE(last_line(describe<presets::Dynamo>()).contains("snapshots"));
    CHECK_FALSE(last_line(describe<presets::Dynamo>()).contains("embedded"));
}

} // namespace features_tests
