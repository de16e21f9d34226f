// Tests log::Buffered while its buffer holds everything that was committed.
#include <kvilt/log/buffered.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <doctest/doctest.h>

#include "../../stores.hpp"

using namespace kvilt;
using namespace kvilt::testing;
using kvilt::detail::LogOf;

TEST_CASE("a buffered log that has not written anything yet verifies and counts no bytes") {
    MemoryWorld world;
    world.files().create_directory("store").value();
    auto log = LogOf<log::Buffered>::open({.environment = world.environment(), .directory = "store"}, {}).value();
    log->rotate(64).value();
    const Record record{.key = "key", .sequence = 1, .cell = {.value = "value"}};
    const std::size_t bytes = LogRecord::bytes_for(record);
    LogRecord::write(log->begin(bytes), record);
    log->commit(FrameKind::records, bytes).value();
    CHECK(log->verify().value() == 0);

    log->sync().value();
    CHECK(log->verify().value() > bytes);
}

TEST_CASE("a buffered store that is destroyed without close() keeps its writes") {
    MemoryWorld world;
    const auto open = [&] { return test_stores::BufferedLog::open("store", {}, world.environment()).value(); };
    open().put("key", "value").value();
    CHECK(open().get("key").value() == "value");
}
