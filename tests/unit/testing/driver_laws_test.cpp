#include <kvilt/testing/laws/driver.hpp>

#include <doctest/doctest.h>

#include "../../../examples/extending/memory_driver.hpp"
#include <thread>

using namespace kvilt;
using namespace kvilt::testing;

namespace {

enum class Bug {
    none,
    forgets_deadlines,
    reads_latest,
    ends_pages_early,
    ignores_absence,
    ignores_ranges,
    ignores_range_erases,
    keeps_expired,
    checks_then_writes,
    checks_ranges_then_writes,
    erases_one_by_one,
};

struct BuggyDriver : MemoryDriver {
    struct Options {
        Bug bug = Bug::none;
        MemoryDriver::Options real{};
    };
    static Result<std::unique_ptr<BuggyDriver>> open(const Options& options) {
        return std::make_unique<BuggyDriver>(options);
    }
    explicit BuggyDriver(const Options& options) : MemoryDriver(options.real), bug(options.bug) {}

    Result<std::vector<remote::ext::Entry>> get_many(std::span<const Bytes> keys, Snapshot* at) {
        return MemoryDriver::get_many(keys, bug == Bug::reads_latest ? nullptr : at);
    }
    Result<remote::ext::Page> scan_page(const remote::ext::PageRequest& request, Snapshot& at) {
        auto page = MemoryDriver::scan_page(request, at);
        if (bug == Bug::ends_pages_early && request.reverse) page->more = false;
        return page;
    }
    Result<bool> commit(remote::ext::Guards guards, remote::ext::Mutations writes, Snapshot* at) {
        if (bug == Bug::forgets_deadlines)
            for (remote::ext::Mutation& write : writes.keys) write.deadline = no_deadline;
        if (bug == Bug::ignores_absence)
            std::erase_if(guards.keys,
                          [](const auto& one) { return one.wants == remote::ext::KeyGuard::Wants::absence; });
        if (bug == Bug::keeps_expired) guards.expired.clear();
        if (bug == Bug::ignores_ranges) guards.ranges.clear();
        if (bug == Bug::ignores_range_erases) writes.erased_ranges.clear();
        if (bug == Bug::checks_then_writes ? !guards.keys.empty() && guards.keys[0].deadline == no_deadline
                                           : bug == Bug::checks_ranges_then_writes && !guards.ranges.empty()) {
            if (!MemoryDriver::commit(std::exchange(guards, {}), {}, at).value()) return false;
            std::this_thread::sleep_for(2ms);
        }
        if (bug == Bug::erases_one_by_one && guards.keys.empty() && writes.keys.size() > 2 && !writes.keys[0].value) {
            MemoryDriver::commit({}, {{writes.keys.front()}}, at).value();
            writes.keys.erase(writes.keys.begin());
            std::this_thread::sleep_for(2ms);
        }
        return MemoryDriver::commit(guards, writes, at);
    }

    Bug bug;
};

} // namespace

TEST_CASE("the conformance suite for drivers finds planted bugs") {
    const auto verdict = [](Bug bug) { // it stops at the first anomaly, so the many races cost nothing
        return laws::check_driver<BuggyDriver>([=] { return BuggyDriver::Options{bug}; },
                                               {.races = bug == Bug::none ? 6U : 1'000U});
    };
    CHECK(verdict(Bug::none) == "");
    CHECK(verdict(Bug::forgets_deadlines) == "a deadline must be exact");
    CHECK(verdict(Bug::reads_latest) == "a snapshot must keep its values");
    CHECK(verdict(Bug::ends_pages_early).starts_with("reverse pages"));
    CHECK(verdict(Bug::ignores_absence).contains("key guard does not hold"));
    CHECK(verdict(Bug::ignores_ranges).contains("inserted key"));
    CHECK(verdict(Bug::ignores_range_erases).contains("exactly its range"));
    CHECK(verdict(Bug::keeps_expired).starts_with("expiry"));
    CHECK(verdict(Bug::erases_one_by_one).contains("interleaved"));
    for (const Bug race : {Bug::checks_then_writes, Bug::checks_ranges_then_writes}) {
        const std::string found = verdict(race);
        CHECK_MESSAGE((found.starts_with(race == Bug::checks_then_writes ? "write skew" : "phantom") ||
                       found.starts_with("lost update") || found.starts_with("commit order")),
                      found);
    }
}
