// Checks the capabilities that the ready-made stores claim, and the tables that show them.
#include <kvilt/kvilt.hpp>
#include <kvilt/ring/presets.hpp>

#include <doctest/doctest.h>

#include "../../conformance/features.hpp"

namespace features_tests {

using namespace kvilt;
using conformance::features_of;

// Returns the row for an alias of the README, after checking that the README defines it in these words.
template <class S>
conformance::Features from_readme(const std::string& name, std::string type) {
    std::ifstream file(KVILT_SOURCE_DIR "/README.md");
    std::string readme;
    for (std::string line; std::getline(file, line);) readme += line.substr(0, line.find("//"));
    std::erase(readme, ' ');
    std::erase(type, ' ');
    CHECK_MESSAGE(readme.contains("using" + name + "=" + type + ";"), name);
    return features_of<S>("README: `" + name + "`");
}
#define FROM_README(name, ...) from_readme<__VA_ARGS__>(name, #__VA_ARGS__)

TEST_CASE("the presets page lists the capabilities of each ready-made store") {
    conformance::check_presets_page({
        features_of<Database>("`Database`"),
        features_of<Store<>>("`Store<>`"),
        FROM_README("Cache", Store<memtable::Cache<>>),
        FROM_README("Durable", Store<memtable::Art<threads::Many>, log::Mapped, table::Lsm<>>),
        FROM_README("Ring", Store<memtable::Art<threads::Many>, log::Written, table::Lsm<reads::Cached>,
                                  partition::Ring<>, replication::Quorum<3, 2, 2>, conflict::VectorClock<>>),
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
#undef FROM_README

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
