// The races of the conformance suite for drivers: see check_driver().
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/remote/driver.hpp>
#include <kvilt/testing/detail/namespaces.hpp>

#include <future>
#include <latch>
#include <memory>
#include <optional>
#include <stdexcept>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws::detail {

inline void insist(bool holds, const char* promise) {
    if (!holds) throw std::runtime_error(promise);
}

// Two clients of one store. The helpers write through the first and read through the second.
template <class D>
class DriverPair {
    std::unique_ptr<D> first_;
    std::unique_ptr<D> second_;

public:
    explicit DriverPair(const typename D::Options& options)
        : first_(D::open(options).value()), second_(D::open(options).value()) {}

protected:
    bool commit(const remote::ext::Guards& guards, const remote::ext::Mutations& writes) {
        return a.commit(guards, writes, nullptr).value();
    }
    void put(Bytes key, Bytes value) { insist(commit({}, {{{key, value}}}), "a commit without guards must succeed"); }
    std::optional<remote::ext::Entry> find(Bytes key, typename D::Snapshot* at = nullptr) {
        std::vector<remote::ext::Entry> entries = b.get_many({&key, 1}, at).value();
        return entries.empty() ? std::nullopt : std::optional(std::move(entries.front()));
    }
    static remote::ext::KeyGuard unchanged(const remote::ext::Entry& entry) {
        return {entry.key, remote::ext::KeyGuard::Wants::version, entry.version, {}, entry.deadline};
    }

    D& a = *first_;
    D& b = *second_;
};

template <class D>
class DriverRaces : DriverPair<D> {
    using Pair = DriverPair<D>;
    using Pair::a, Pair::b, Pair::commit, Pair::find, Pair::put, Pair::unchanged;

public:
    using Pair::Pair;

    void run(std::size_t races) {
        for (std::size_t n = 0; n < races; ++n) {
            skew_on_present_keys();
            skew_on_absent_keys();
            phantom();
            lost_update();
            blind_commits(n % 2 == 0);
            visible_in_order(n % 3);
            skewed_expiry(n % 4);
        }
    }

private:
    // Gives the next race keys of its own. They vary in length, and half of them look like the keys of a collection.
    void next_keys() {
        const std::uint64_t shape = mix(++races_);
        base_ = (shape % 2 == 0 ? "" : std::string(row_marker) + '\x01') + std::to_string(races_) + "/";
        base_.append(shape / 2 % 12, '.');
        x_ = base_ + "x";
        y_ = base_ + "y";
    }

    // Adds writes that make a commit take longer after its guards have been checked.
    remote::ext::Mutations slowly(remote::ext::Mutation write) const {
        remote::ext::Mutations writes{{write}};
        for (const std::string& key : padding_) writes.keys.push_back({key, ""});
        return writes;
    }

    // Calls both functions at about the same time. The second starts up to half a millisecond late.
    template <class First, class Second>
    std::pair<bool, bool> race(First first, Second second) {
        std::latch start(2);
        auto other = std::async(std::launch::async, [&] {
            start.arrive_and_wait();
            std::this_thread::sleep_for(std::chrono::microseconds(mix(races_, 1) % 2 * (mix(races_, 2) % 500)));
            return second();
        });
        start.arrive_and_wait();
        const bool result = first();
        return {result, other.get()};
    }

    void exactly_one(const remote::ext::Guards& of_a, Bytes key_of_a, const remote::ext::Guards& of_b, Bytes key_of_b,
                     const char* promise, typename D::Snapshot* at = nullptr) {
        const auto [first, second] =
            race([&] { return a.commit(of_a, slowly({key_of_a, "a"}), at).value(); },
                 [&] { return b.commit(of_b, {{{key_of_b, "b"}}}, at != nullptr ? at + 1 : nullptr).value(); });
        insist(!first || !second, promise);
        insist(first || second, "of two conflicting commits, one must succeed");
    }

    void skew_on_present_keys() {
        next_keys();
        commit({}, {{{x_, ""}, {y_, ""}}});
        const remote::ext::Entry x = find(x_).value();
        const remote::ext::Entry y = find(y_).value();
        exactly_one({{unchanged(y)}}, x_, {{unchanged(x)}}, y_,
                    "write skew: each commit changed the other's guarded key");
    }

    void skew_on_absent_keys() {
        next_keys();
        exactly_one({{{y_}}}, x_, {{{x_}}}, y_, "write skew: each commit inserted the other's guarded key");
    }

    void phantom() {
        next_keys();
        typename D::Snapshot at[2];
        a.snapshot(at[0]).value();
        b.snapshot(at[1]).value();
        const remote::ext::Guards empty{.ranges = {{prefix(base_)}}};
        exactly_one(empty, x_, empty, y_, "phantom: two commits inserted into a range that both had guarded", at);
    }

    void lost_update() {
        next_keys();
        put(x_, "");
        const remote::ext::Entry x = find(x_).value();
        exactly_one({{unchanged(x)}}, x_, {{unchanged(x)}}, x_, "lost update: two commits replaced the same version");
    }

    void blind_commits(bool as_range) {
        next_keys();
        remote::ext::Mutations erases;
        std::vector<std::string> between;
        for (char last = 'a'; last <= 'h'; ++last) between.push_back(x_ + last);
        erases.keys.push_back({x_});
        for (const std::string& key : between) erases.keys.push_back({key});
        erases.keys.push_back({y_});
        if (as_range) erases = {.erased_ranges = {prefix(base_)}};
        race([&] { return commit({}, erases); }, [&] { return b.commit({}, {{{x_, ""}, {y_, ""}}}, nullptr).value(); });
        insist(find(x_).has_value() == find(y_).has_value(), "two commits without guards were interleaved");
    }

    // If a commit has found `x` unchanged, it precedes the write of `x`, so whoever sees that write must see it too.
    void visible_in_order(std::size_t kind) {
        next_keys();
        if (kind == 0) put(x_, "");
        const std::optional<remote::ext::Entry> x = find(x_);
        typename D::Snapshot at;
        a.snapshot(at).value();
        remote::ext::Guards guards{{x ? unchanged(*x) : remote::ext::KeyGuard{x_}}};
        if (kind == 1) guards = {.ranges = {{prefix(x_)}}};
        const auto [committed, was_seen] =
            race([&] { return a.commit(guards, slowly({y_, ""}), &at).value(); },
                 [&] { return b.commit({}, {{{x_, "new"}}}, nullptr).value() && find(y_).has_value(); });
        insist(!committed || was_seen, "commit order: a commit became visible after a write that it had to precede");
    }

    // `x` is a row, and `y` its entry in a unique index. One client, for which they have not expired, erases or renews
    // both. The other, whose clock is ahead, takes over `y`. In half of the races, the first commit is late.
    void skewed_expiry(std::size_t kind) {
        next_keys();
        const Deadline deadline = a.now() + 3'600'000'000 + races_;
        commit({}, {{{x_, "a", deadline}, {y_, "a", deadline}}});
        const remote::ext::Entry x = find(x_).value();
        const remote::ext::Entry y = find(y_).value();
        const std::optional<Bytes> value = kind % 2 == 0 ? std::optional<Bytes>("a") : std::nullopt;
        remote::ext::Mutations both = slowly({y_, value});
        both.keys.insert(both.keys.begin(), {x_, value});
        const auto in_time = [&] { return commit({{unchanged(x)}}, both); };
        const auto take = [&] { return b.commit({{unchanged(y)}, {}, {deadline}}, {{{y_, "b"}}}, nullptr).value(); };
        const bool is_taken = kind < 2 ? race(in_time, take).second : take();
        if (kind >= 2) insist(is_taken && !in_time(), "expiry: a late commit used an entry whose expiry was final");
        const std::optional<remote::ext::Entry> owner = find(y_);
        insist(!is_taken || (!find(x_) && owner && owner->value == "b"),
               "expiry: all entries with a deadline must be gone once a commit has taken one of them for expired");
    }

    std::size_t races_ = 0;
    std::string base_{};
    std::string x_{};
    std::string y_{};
    const std::vector<std::string> padding_{"\xff\xff.0", "\xff\xff.1", "\xff\xff.2", "\xff\xff.3", "\xff\xff.4"};
};

} // namespace kvilt::inline KVILT_ABI::testing::laws::detail
