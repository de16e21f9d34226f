// Puts and gets of small entries must not allocate in a ring either.
#include <doctest/doctest.h>

#include "../env/temporary_directory.hpp"
#include "../ring/ring.hpp"
#include "hot_path.hpp"

using namespace kvilt;

TEST_CASE("put and view on an in-process ring do not allocate; get allocates only its result") {
    const TemporaryDirectory directory;
    auto store =
        ring::Strict::open(directory / "ring", {.log = {.segment_bytes_min = 1_MiB}, .partition = {.nodes = 3}})
            .value();
    hot_path::count(store);
}
