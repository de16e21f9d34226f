#include <kvilt/conflict/overwrite.hpp>
#include <kvilt/testing/laws/conflict.hpp>

#include <doctest/doctest.h>

using namespace kvilt;
using namespace kvilt::testing;
namespace {

// A wrong policy: it has no total order, but also no stamp that a join could use.
struct Undecided : conflict::Overwrite {
    static constexpr Capabilities provides{};
    static constexpr bool total_order = false;
};

} // namespace

TEST_CASE("Overwrite adds no bytes and has a total order") {
    CHECK(conflict::Overwrite::stamp_bytes == 0);
    CHECK(laws::check_conflict<conflict::Overwrite>() == "");
}

TEST_CASE("the laws reject a policy with neither stamps nor a total order") {
    CHECK(laws::check_conflict<Undecided>() ==
          "a policy without stamps cannot join cells, so total_order must be true");
}
