// Two versions of a program share a table or map on etcd, as during a rolling update.
#include <kvilt/etcd.hpp>
#include <kvilt/map.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../../upgrade_stories.hpp"
#include "etcd_servers.hpp"

using namespace kvilt;

namespace {

class TwoProcesses {
public:
    using S = assemble<remote::Etcd>;
    static constexpr std::size_t processes = 2;

    TwoProcesses(const EtcdServers& servers, const std::string& name) {
        for (std::size_t n = 0; n < processes; ++n)
            stores_.push_back(
                S::open(
                    {.endpoints = servers.endpoints(), .prefix = name + "/", .call_time_max = std::chrono::seconds(60)})
                    .value());
    }

    S& store(std::size_t process) { return stores_[process]; }

    template <class Action>
    static bool crashes_during(std::mt19937_64&, Action action) {
        action();
        return false;
    }

private:
    std::vector<S> stores_{};
};

using stories::Users;
using stories::Version0;
using stories::Version1;

void older_writes_keep_new_fields(TwoProcesses world) {
    auto older = Map<int, Version0>::open(world.store(0), "users").value();
    Batch batch;
    batch.in(older).put(1, {1, "batch"}).value();
    auto newer = Map<int, Version1>::open(world.store(1), "users").value();
    newer.put(1, {1, "ann", 5, 0, 7}).value();
    older.put(1, {1, "put"}).value();
    CHECK(world.store(0).apply(batch).error() == Errc::conflict);
    CHECK(older.update(1, [](Version0& user) { user.cents = 6; }).value());
    CHECK(stories::overlay(*newer.get(1).value(), {}) == stories::Fields{"put", 6, 0, 7});

    CHECK(drop_map(world.store(1), "users").error() == Errc::locked);
    newer = Map<int, Version1>::open(world.store(1), "other").value();
    rename_map(world.store(1), "users", "people").value();
    older.put(2, {2, "bob"}).value();
    CHECK(drop_map(world.store(1), "people").value());
    CHECK(older.get(2).error() == Errc::not_found);
    CHECK(older.count().error() == Errc::not_found);
    CHECK(older.put(3, {3, "carl"}).error() == Errc::not_found);
}

void older_writes_maintain_new_indexes(TwoProcesses world) {
    auto older = Users<Version0>::open(world.store(0), "users").value();
    std::optional<Users<Version0, UniqueIndex<&Version0::name>, TwoProcesses::S>> newer;
    int runs = 0;
    transact(world.store(0), [&](Transaction<TwoProcesses::S>& t) {
        t.in(older).put({1, "ann"});
        if (++runs == 1) newer = Users<Version0, UniqueIndex<&Version0::name>>::open(world.store(1), "users").value();
    }).value();
    CHECK(runs == 2);
    older.put({2, "bob"}).value();
    CHECK(older.put({3, "bob"}).error() == Errc::exists);
    CHECK(newer->put({3, "ann"}).error() == Errc::exists);
    CHECK(newer->by<&Version0::name>("bob").count().value() == 1);
    CHECK(older.drop_index({"name"}).value());
    CHECK(newer->by<&Version0::name>("bob").count().error() == Errc::incompatible);
    CHECK(newer->verify().error() == Errc::incompatible);
}

} // namespace

TEST_CASE("two program versions sharing one etcd lose no field and corrupt no index") {
    if (!EtcdServers::installed()) return;
    const EtcdServers servers({.members = 1});
    older_writes_keep_new_fields({servers, "fields"});
    older_writes_maintain_new_indexes({servers, "indexes"});
    const std::uint64_t first = from_environment("KVILT_SEED", 0);
    const std::uint64_t count = from_environment("KVILT_STORIES", 4);
    stories::Totals totals;
    for (std::uint64_t seed = first; seed < first + count; ++seed) {
        TwoProcesses world(servers, std::to_string(seed));
        REQUIRE_MESSAGE(stories::Story(world, seed, totals).run() == "", "KVILT_SEED=", seed);
    }
    MESSAGE(totals.text());
}
