// Checks the README's claims about Cache and Durable. unit/presets/readme_test.cpp has its other stores.
#include "../../readme_claims.hpp"
#include "../../stores.hpp"
#include "../engine/one_thread.hpp"

namespace readme_local {

using namespace kvilt;
using Durable = test_stores::SharedWrittenTree;
using Cache = presets::Memcached;

TEST_CASE("the README's claims hold for Durable") {
    readme::check_any_durable_store(readme::open_store<Durable>);
    readme::check_transactional_store(readme::open_store<Durable>);
    readme::check_unreplicated_store(readme::open_store<Durable>);
}

TEST_CASE("a cache applies a batch completely or not at all") {
    for (const std::size_t bytes : {1_KiB, 100_KiB, 300_KiB, 600_KiB, 2_MiB}) {
        CAPTURE(bytes);
        Cache cache{{.memtable = {.bytes_max = 1_MiB}}};
        for (int n = 0; n < 1'000; ++n) cache.put(std::to_string(n), std::string(1'000, 'v')).value();
        Batch batch;
        for (const char* key : {"a", "b", "c"}) batch.put(key, std::string(bytes, 'v'));
        const bool is_applied = cache.apply(batch).has_value();
        for (const char* key : {"a", "b", "c"}) CHECK(cache.contains(key).value() == is_applied);
        if (bytes == 1_KiB || bytes == 2_MiB) CHECK(is_applied == (bytes == 1_KiB));
    }
}

#ifndef NDEBUG
TEST_CASE("a cache allows one thread at a time") {
    Cache cache;
    cache.put("a", "1").value();
    std::thread([&] { cache.put("b", "2").value(); }).join();
    CHECK(one_thread::is_stopped([&] { one_thread::overlap_a_read(cache, [&] { (void)cache.get("b"); }); }));
}
#endif

} // namespace readme_local
