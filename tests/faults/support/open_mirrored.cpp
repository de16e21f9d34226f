#include <kvilt/ring/mirrored.hpp>

#include "openers.hpp"
kvilt::Result<kvilt::Database> open_mirrored(const std::string& dir) {
    const kvilt::NodeList disks{
        {.directory = dir + "/disk0"}, {.directory = dir + "/disk1"}, {.directory = dir + "/disk2"}};
    return kvilt::open_mirrored(dir + "/ring", {.partition = {.nodes = disks}});
}
