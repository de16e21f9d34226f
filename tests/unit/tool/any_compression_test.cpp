// kvilt the tool reads tables without knowing how they were compressed.
#include <kvilt/store.hpp>
#include <kvilt/table/lsm.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../../examples/tool/any_compression.hpp"

using namespace kvilt;

namespace {

template <class Compression>
using StoreWith = Store<memtable::Art<>, log::None, table::Lsm<Compression, reads::Cached>>;

template <class Compression>
void check_read() {
    constexpr int count = 1'000;
    const auto value = [](int n) { return std::string(100, static_cast<char>('a' + n % 26)); };
    MemoryWorld world;
    {
        auto written = StoreWith<Compression>::open("store", {}, world.environment()).value();
        for (int n = 0; n < count; ++n) written.put("key" + std::to_string(n), value(n)).value();
        written.flush().value();
        CHECK(written.stats().table_bytes < count * 100 / 2); // or this test shows nothing
        written.close().value();
    }
    const auto store = StoreWith<tool::AnyCompression>::open("store", {.read_only = true}, world.environment()).value();
    for (int n = 0; n < count; ++n) REQUIRE(store.get("key" + std::to_string(n)).value() == value(n));
    CHECK(store.verify().value() > 0);
}

} // namespace

TEST_CASE("tables with any compression are read") {
#ifdef KVILT_TOOL_LZ4
    check_read<compression::Lz4>();
#endif
#ifdef KVILT_TOOL_ZSTD
    check_read<compression::Zstd>();
#endif
}
