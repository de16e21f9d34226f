// The conformance suite for a kvilt::remote::ext::Driver.
// docs/guides/drivers.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/remote/driver_store.hpp>
#include <kvilt/testing/detail/laws/driver_races.hpp>
#include <kvilt/testing/laws/cursor.hpp>

#include <algorithm>
#include <functional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws {

/// Configures check_driver().
struct DriverTest {
    /// How often to run each kind of race between two clients. More races find rarer anomalies.
    std::size_t races = 30;
};

namespace detail {

template <class D>
class DriverLaws : DriverPair<D> {
    using Pair = DriverPair<D>;
    using Pair::a, Pair::b, Pair::commit, Pair::find, Pair::put, Pair::unchanged;
    using Wants = remote::ext::KeyGuard::Wants;
    using Keys = std::vector<std::string>;

public:
    using Pair::Pair;

    void stores_bytes() {
        const Keys keys = cursor_test_keys();
        for (const std::string& key : keys) put(key, key);
        const auto entries = b.get_many(std::vector<Bytes>(keys.begin(), keys.end()), nullptr).value();
        insist(entries.size() == keys.size(), "get_many() must return what another client has written");
        for (const remote::ext::Entry& entry : entries)
            insist(entry.key == entry.value && entry.deadline == no_deadline, "an entry must stay as it was written");
        insist(b.get_many(std::vector<Bytes>{"absent", "missing"}, nullptr).value().empty(),
               "absent keys have no entry");

        const std::string longest = noise(a.limits().key_bytes_max);
        const std::string large = noise(std::min<std::size_t>(a.limits().value_bytes_max, 1_MiB));
        put(longest, large);
        insist(find(longest).value().value == large, "the longest key must be able to hold a large value");
        insist(commit({}, {{{longest}, {"never written"}}}) && !find(longest), "an erased key must be absent");
    }

    void keeps_deadlines() {
        const Deadline deadline = a.now() + 3'600'000'001;
        insist(commit({}, {{{"key", "value", deadline}}}), "a commit without guards must succeed");
        insist(find("key").value().deadline == deadline, "a deadline must be exact");
        insist(!commit({{{"key", Wants::value, 0, "value"}}}, {}), "a value guard must compare the deadline");
        insist(commit({{{"key", Wants::value, 0, "value", deadline}}}, {{{"key", "next", deadline, true}}}) &&
                   find("key").value().deadline == deadline,
               "a guarded put must be able to keep the deadline");
        put("key", "value");
        insist(find("key").value().deadline == no_deadline, "a put must replace the deadline");
    }

    void returns_pages() {
        const Keys keys = cursor_test_keys();
        for (const std::string& key : keys) put(key, "");
        for (const Range& range : {all(), from("A"), below("A"), kvilt::range("A", "Z"), prefix("absent")})
            for (const std::size_t size : {1U, 7U, 1'000U}) {
                Keys expected = keys;
                std::erase_if(expected, [&](const std::string& key) { return !range.contains(key); });
                typename D::Snapshot at;
                insist(list({range, false, size}, at) == expected, "pages must list a range in unsigned byte order");
                std::ranges::reverse(expected);
                insist(list({range, true, size}, at) == expected,
                       "reverse pages must list a range in descending order");
            }
    }

    void pins_snapshots() {
        put("changed", "old");
        put("erased", "old");
        typename D::Snapshot pinned[3];
        b.snapshot(pinned[0]).value();
        find("absent", &pinned[1]);
        b.scan_page({prefix("absent")}, pinned[2]).value();
        commit({}, {{{"changed", "new"}, {"erased"}, {"inserted", "new"}}});
        for (auto& at : pinned) {
            insist(find("changed", &at).value().value == "old", "a snapshot must keep its values");
            insist(list({all(), false, 10}, at) == Keys{"changed", "erased"}, "a snapshot must keep its keys");
        }
    }

    void guards_keys() {
        put("key", "value");
        const remote::ext::Entry old = find("key").value();
        put("key", "value");
        const remote::ext::KeyGuard broken[]{unchanged(old),
                                             {"key"},
                                             {"key", Wants::value, 0, "other"},
                                             {"missing", Wants::value, 0, ""},
                                             {"missing", Wants::version, old.version}};
        for (const remote::ext::KeyGuard& guard : broken)
            for (const remote::ext::Mutation& own :
                 {remote::ext::Mutation{guard.key, "new"}, {guard.key}, {"other", "new"}})
                insist(!commit({{guard}}, {{{"first", "new"}, own}}) && !find("first") &&
                           find("key").value().value == "value",
                       "a commit must write nothing if a key guard does not hold");

        const remote::ext::Entry current = find("key").value();
        insist(commit({{unchanged(current), {"key", Wants::value, 0, "value"}, {"missing"}}}, {{{"key"}}}) &&
                   !find("key") && !find("missing"),
               "a commit must succeed if its guards hold");
        put("key", "value");
        insist(!commit({{unchanged(current)}}, {}), "a key that is written again must not get an earlier version");
    }

    void guards_ranges() {
        const auto commits_after = [&](const remote::ext::Mutation& change) {
            commit({}, {{{"b", "old"}, {"c"}, {"d", "old"}}});
            typename D::Snapshot at;
            const remote::ext::Page page = a.scan_page({range("b", "e"), false, 10}, at).value();
            remote::ext::RangeGuard guard{range("b", "e")};
            for (const remote::ext::Entry& entry : page.entries) guard.entries.push_back(unchanged(entry));
            b.commit({}, {{change}}, nullptr).value();
            return a.commit({.ranges = {guard}}, {{{"result", ""}}}, &at).value();
        };
        insist(!commits_after({"c", "new"}), "a range guard must notice an inserted key");
        insist(!commits_after({"d", "old"}), "a range guard must notice a rewritten key");
        insist(!commits_after({"b"}), "a range guard must notice an erased key");
        insist(commits_after({"a", "new"}) && commits_after({"e", "new"}), "a range guard must ignore other keys");
    }

    void erases_ranges() {
        Keys keys;
        for (int n = 0; n < 1'000; ++n) keys.push_back(std::to_string(1'000 + n));
        remote::ext::Mutations fill;
        for (const std::string& key : keys) fill.keys.push_back({key, "value"});
        commit({}, fill);
        insist(!commit({{{"1000"}}}, {.erased_ranges = {all()}}), "a range erase must respect its guards");
        commit({{{"1500", Wants::value, 0, "value"}}}, {{{"2", ""}}, {range("1001", "1999"), from("3")}});
        typename D::Snapshot at;
        insist(list({all(), false, 10}, at) == Keys{"1000", "1999", "2"}, "a range erase must erase exactly its range");
    }

    void reports_changes()
        requires remote::ext::HasFeed<D>
    {
        put("before", "");
        typename D::Snapshot start;
        auto feed = b.subscribe({}, start).value();
        commit({}, {{{"after", "1"}, {"before"}}});
        put("last", "2");
        insist(list({all(), false, 10}, start) == Keys{"before"}, "a feed must start at its snapshot");
        const std::string end = feed.current_end().value();
        const remote::ext::FeedCommit first = feed.next({}).value().value();
        insist(first.changes.size() == 2 && !feed.has_reached(end), "a feed must deliver one whole commit at a time");
        typename D::Snapshot middle;
        auto resumed = b.subscribe(first.position, middle).value();
        insist(resumed.next({}).value().value().changes.at(0).value == "2", "a feed must resume after a position");
        insist(!resumed.next({}).value() && resumed.has_reached(end), "a feed must end with the last commit");
    }

private:
    // Incompressible bytes.
    static std::string noise(std::size_t size) {
        std::string bytes(size, 'a');
        for (std::size_t n = 1; n < size; ++n) bytes[n] = static_cast<char>(mix(n));
        return bytes;
    }

    Keys list(remote::ext::PageRequest request, typename D::Snapshot& at) {
        Keys keys;
        while (!request.range.empty()) {
            const remote::ext::Page page = b.scan_page(request, at).value();
            insist(page.entries.size() <= request.entries_max, "a page must not exceed entries_max");
            insist(!page.more || !page.entries.empty(), "only the last page may be empty");
            for (const remote::ext::Entry& entry : page.entries) {
                insist(request.range.contains(entry.key), "a page must stay within its range");
                keys.push_back(entry.key);
            }
            if (!page.more) break;
            if (request.reverse) request.range.to = keys.back();
            if (!request.reverse) request.range.from = keys.back() + '\0';
        }
        return keys;
    }
};

} // namespace detail

/// Checks that the driver `D` keeps the promises of remote::ext::Driver, and of remote::ext::HasFeed if it has a feed.
///
/// The checks cover reads, pages, snapshots, deadlines, every kind of guard and the store's cursors. Two clients then
/// race for lost updates, write skew, phantoms, half-applied commits, commits that become visible out of order, and
/// expiries with skewed clocks and late commits. The suite injects no faults, so test failovers and
/// Errc::outcome_unknown separately.
///
/// `new_store()` is called about ten times. Each time it must return options for a new, empty store, which two drivers
/// then open.
///
/// @return An empty string on success; otherwise the first broken promise, or the error of a call that failed.
template <remote::ext::Driver D>
std::string check_driver(const std::function<typename D::Options()>& new_store, const DriverTest& test = {}) {
    using Laws = detail::DriverLaws<D>;
    try {
        for (const auto law : {&Laws::stores_bytes, &Laws::keeps_deadlines, &Laws::returns_pages, &Laws::pins_snapshots,
                               &Laws::guards_keys, &Laws::guards_ranges, &Laws::erases_ranges})
            (Laws(new_store()).*law)();
        if constexpr (remote::ext::HasFeed<D>) Laws(new_store()).reports_changes();
        auto store = remote::DriverStore<D>::open(new_store()).value();
        if (std::string broken = check_scans(store, {.cursors = 8}); !broken.empty()) return broken;
        detail::DriverRaces<D>(new_store()).run(test.races);
        return {};
    } catch (const std::bad_optional_access&) {
        return "an entry or a commit that was written is missing";
    } catch (const std::exception& error) {
        return error.what();
    }
}

} // namespace kvilt::inline KVILT_ABI::testing::laws

#include <kvilt/detail/core/restore_macros.def>
