// Tests when files pinned by an open scan are deleted.
#include <kvilt/log/mapped.hpp>
#include <kvilt/memtable/art.hpp>
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include <optional>
#include <string>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

constexpr int keys = 5000;

template <class Threads>
using StoreOf = Store<memtable::Art<Threads>, log::Mapped, table::Lsm<>>;

template <class S>
void overwrite(S& store) {
    for (int key = 0; key < keys; ++key) store.put(std::to_string(key), std::string(100, 'v')).value();
}

std::size_t bytes_on_disk(MemoryWorld& world) {
    std::size_t bytes = 0;
    const auto names = world.files().list("store").value();
    for (const std::string& name : names) bytes += world.contents("store/" + name).value().size();
    return bytes;
}

} // namespace

TEST_CASE_TEMPLATE("files pinned by a scan are deleted when it ends even without further writes", Threads, threads::One,
                   threads::Many) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = StoreOf<Threads>::open("store", {}, world.environment()).value();
    overwrite(store);
    store.flush().value();
    store.compact().value();
    const std::size_t before = bytes_on_disk(world);
    overwrite(store); // so that the scan also needs the memtable
    std::optional scan(store.scan(all()));
    CHECK((*scan->begin()).first == "0");
    store.compact().value();
    CHECK(bytes_on_disk(world) > 2 * before);
    SUBCASE("destroyed") { scan.reset(); }
    SUBCASE("replaced") { *scan = store.scan(all()); }
    CHECK(bytes_on_disk(world) < before + before / 2);
}

TEST_CASE_TEMPLATE("an open scan pins only the files it sees regardless of later writes", Threads, threads::One,
                   threads::Many) {
    MemoryWorld world({.file_bytes_max = 64_MiB});
    auto store = StoreOf<Threads>::open("store", {.memtable = {.bytes_max = 256 << 10}}, world.environment()).value();
    overwrite(store);
    auto scan = store.scan(all());
    auto at = scan.begin();
    const auto bytes_after = [&](std::uint64_t rounds) {
        for (std::uint64_t round = 0; round < rounds; ++round) overwrite(store);
        store.compact().value();
        return bytes_on_disk(world);
    };
    const std::size_t early = bytes_after(4);
    CHECK(bytes_after(fewer_if_sanitized(16)) < early + early / 2);
    CHECK((*at).first == "0");
}
