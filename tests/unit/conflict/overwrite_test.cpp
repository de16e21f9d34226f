#include <kvilt/conflict/overwrite.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
namespace {

// A wrong policy: it has no total order, but also no stamp that a join could use.
struct Undecided : conflict::Overwrite {
    static constexpr Capabilities provides{};
    static constexpr bool total_order = false;
};

} // namespace

TEST_CASE("Overwrite adds no bytes and has a total order") {
    CHECK(conflict::Overwrite::stamp_bytes == 0);
    CHECK(conflict::Overwrite::total_order);
}

TEST_CASE("a policy with neither stamps nor a total order is not a conflict policy") {
    CHECK(!ConflictPolicy<Undecided>);
}
