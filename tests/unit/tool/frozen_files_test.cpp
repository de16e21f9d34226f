// Checks that the kvilt tool sees a prefix of whole commits while another program is writing.
#include <kvilt/codec/value_codec.hpp>

#include <doctest/doctest.h>

#include "../../../examples/tool/frozen_files.hpp"
#include "../../stores.hpp"
#include "../env/temporary_directory.hpp"
#include <atomic>
#include <chrono>
#include <thread>

using namespace kvilt;

namespace {

using Tree = test_stores::SharedTree;
using Log = test_stores::SharedExpiringLog;
constexpr int keys = 500;

std::string key_of(int number) { return std::to_string(1000 + number % keys); }

// Commit n writes n under one key and under "last".
template <class S>
int commits_in(const S& store) {
    const int last = store.template get<int>("last").value().value_or(-1);
    for (int number = std::max(0, last - keys + 1); number <= last; ++number)
        REQUIRE(store.template get<int>(key_of(number)).value() == number);
    return last + 1;
}

} // namespace

TEST_CASE_TEMPLATE("the tool sees a prefix of the commits while another program is writing", S, Tree, Log) {
    const TemporaryDirectory place;
    const std::string directory = place.path() + "/store";
    const typename S::Options options{.memtable = {.bytes_max = 64_KiB}, .log = {.segment_bytes_max = 64_KiB}};
    S store = S::open(directory, options).value();
    std::atomic<int> written = 0;
    std::atomic<bool> enough = false;
    std::jthread writer([&] {
        for (int number = 0; !enough; written = ++number) {
            Batch batch;
            batch.put(key_of(number), number);
            batch.put("last", number);
            batch.put("filler", std::string(100, 'x'));
            store.apply(batch).value();
            if (number % 100 == 0) std::this_thread::sleep_for(std::chrono::milliseconds(1)); // others need the machine
        }
    });
    int before = 0;
    for (int reads = 0; reads < 6; ++reads) {
        while (written <= before) std::this_thread::yield(); // however busy the machine is
        const int least = written;
        const auto frozen = tool::FrozenFiles::take(directory);
        if (!frozen) enough = true;
        REQUIRE_MESSAGE(frozen, (frozen ? "" : frozen.error().message()));
        const int found = commits_in(S::open((*frozen)->directory(), {.read_only = true}).value());
        CHECK(found >= least);
        CHECK(found >= before);
        before = found;
    }
    enough = true;
    writer.join();
    CHECK(commits_in(store) == written);
}
