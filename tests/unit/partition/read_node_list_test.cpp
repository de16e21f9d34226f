#include <kvilt/detail/partition/read_node_list.hpp>

#include <doctest/doctest.h>

using namespace kvilt;

TEST_CASE("a stored node list keeps its capacities exactly") {
    for (const double capacity : {2.0, 0.1, 1.0 / 3, 1234.5678, 1e22, 1.5e-7, 1.7976931348623157e308}) {
        const NodeList nodes{{.capacity = capacity, .rack = "e1"}, {.capacity = capacity}};
        const auto read = partition::detail::read_node_list(partition::detail::text_of(nodes));
        REQUIRE(read.has_value());
        CHECK((*read)[NodeId{0}].capacity == capacity);
        CHECK((*read)[NodeId{0}].rack == "e1");
    }
    for (const char* text : {"nodes/1:", "nodes/1:e", "nodes/1:1e99999999999999999999", "nodes/1:1.2.3"})
        CHECK(!partition::detail::read_node_list(text).has_value());
}
