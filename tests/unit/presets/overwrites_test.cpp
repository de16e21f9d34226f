// Runs the durable single-node presets on a small disk.
#include <kvilt/presets.hpp>

#include <doctest/doctest.h>

#include "../../overwrites.hpp"

TEST_CASE_TEMPLATE("random overwrites never fill the small disk of a preset", S, kvilt::presets::SimpleKv,
                   kvilt::presets::LevelDb, kvilt::presets::Bitcask) {
    overwrites::overwrite<S>(false);
}
