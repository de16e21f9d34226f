#include <kvilt/ring/presets.hpp>

#include "openers.hpp"
kvilt::Result<kvilt::Database> open_mirrored(const std::string& dir) {
    auto s = kvilt::presets::Mirrored::open(dir + "/ring", {.partition = {.nodes = {{.directory = dir + "/disk0"},
                                                                                    {.directory = dir + "/disk1"},
                                                                                    {.directory = dir + "/disk2"}}}});
    if (!s) return s.error();
    return kvilt::Database(std::move(*s));
}
