// Runs a store and a change feed replica on separate machines. Both machines crash repeatedly, sometimes in the middle
// of a call, and the stores must agree at the end. KVILT_CAMPAIGN=50 gives a thousand crashes per test.
#include <kvilt/change_feed.hpp>
#include <kvilt/kvilt.hpp>

#include "../stores.hpp"
#include "../unit/env/temporary_directory.hpp"
#include "campaign.hpp"
#include <csignal>
#include <sys/wait.h>
#include <unistd.h>

using namespace kvilt;
using namespace kvilt::testing;
using namespace kvilt::test_stores;

namespace {

constexpr const char* position_key = "followed up to";

// One machine with a store. It fails at a call that is drawn by lot; what runs there until that is noticed has no
// effect on what follows.
template <class S>
class Machine {
public:
    Machine(typename S::Options options, std::uint64_t seed) : options_(std::move(options)), seed_(seed) {
        world_ = std::make_unique<MemoryWorld>(MemoryWorld::Options{.seed = seed, .file_bytes_max = 1_MiB});
        restart();
    }

    S& store() noexcept { return *store_; }
    bool failed() const noexcept { return after_ != nullptr; }
    // Whether it has lost power since the last call.
    bool lost_power() noexcept { return std::exchange(power_lost_, false); }
    void run_pending() { world_->run_pending(); }

    // Destroy everything that uses the store before. The machine may fail again while the store recovers.
    void restart() {
        do {
            store_.reset();
            if (after_) world_ = std::move(after_);
            fail_later();
            store_.emplace(S::open("store", options_, world_->environment()).value());
        } while (after_);
    }

private:
    void fail_later() {
        const std::uint64_t draw = mix(seed_, ++starts_);
        world_->on_call([this, draw, left = 1 + draw % 1000](const Call& call) mutable {
            if (call.done || left == 0 || --left != 0) return;
            const bool power = draw / 256 % 4 != 0;
            const CrashChoice choice = CrashChoice::seeded(draw, static_cast<unsigned>(draw / 1024 % 101));
            after_ = power ? world_->crash(choice) : world_->kill();
            power_lost_ |= power;
        });
    }

    typename S::Options options_;
    std::uint64_t seed_;
    std::uint64_t starts_ = 0;
    bool power_lost_ = false;
    std::unique_ptr<MemoryWorld> world_;
    std::unique_ptr<MemoryWorld> after_{}; // what the crash has left
    std::optional<S> store_{};
};

template <class S>
class FollowedStore {
public:
    // The copy follows once in `lag` steps.
    FollowedStore(const typename S::Options& options, std::uint64_t seed, std::uint64_t lag)
        : seed_(seed), lag_(lag), map_(options.partition), source_(options, mix(seed, 1)), copy_(options, mix(seed, 2)),
          history_(map_.nodes().size(), shard_of()),
          workload_(
              {.seed = seed, .value_bytes_max = 1500, .erases_ranges = sim::detail::StoreHarness<S>::erases_ranges},
              shard_of()) {}

    // Returns what is wrong, or an empty string.
    std::string run(unsigned crashes) {
        for (std::uint64_t n = 1; crashes_ < crashes; ++n) {
            const std::uint64_t draw = mix(seed_, n);
            if (draw % lag_ != 0)
                write();
            else
                follow(draw / lag_ % 32);
            std::string broken = violation_.empty() ? restart_failed() : violation_;
            if (!broken.empty())
                return broken + "; after " + std::to_string(crashes_) + " crashes, " + std::to_string(n) + " steps";
        }
        return {};
    }

    unsigned copies() const noexcept { return copies_; }
    std::uint64_t followed() const noexcept { return followed_; }

private:
    sim::detail::CommitHistory::ShardOf shard_of() const {
        return [this](Bytes key) { return std::size_t{map_.owner(map_.shard_of(key)).number}; };
    }

    void write() {
        using Kind = sim::detail::Action::Kind;
        const sim::detail::Action action = workload_.next();
        S& store = source_.store();
        switch (action.kind) {
        case Kind::write:
            history_.begin(action.batch);
            sim::detail::StoreHarness<S>::commit(store, action.batch, action.synced).value();
            if (source_.failed()) return; // nobody has seen the answer
            history_.acknowledge();
            if (action.synced) history_.mark_durable();
            break;
        case Kind::sync:
            store.sync().value();
            if (!source_.failed()) history_.mark_durable();
            break;
        case Kind::flush:
            if constexpr (Provides<std::remove_cvref_t<decltype(store)>, Capability::sstables>) store.flush().value();
            break;
        case Kind::compact:
            store.compact().value();
            break;
        default:
            source_.run_pending();
        }
    }

    // Takes a few commits. Without a position in the copy, or after a gap, it begins anew.
    void follow(std::uint64_t commits) {
        if (!feed_) {
            const auto position = copy_.store().get(position_key).value();
            auto feed = position ? kvilt::subscribe(source_.store(), *position) : copy_anew();
            if (!feed && feed.error() == Errc::history_unavailable) feed = copy_anew();
            if (source_.failed() || copy_.failed()) return;
            feed_.emplace(std::move(feed.value()));
        }
        for (; commits > 0; --commits) {
            auto commit = feed_->next();
            if (source_.failed()) return; // the answer has not arrived
            if (!commit.ok() && commit.error() == Errc::history_unavailable) return feed_.reset();
            if (!commit.value()) return;
            check_new(**commit);
            kvilt::apply(copy_.store(), **commit, position_key).value();
            ++followed_;
            if (copy_.failed()) return;
        }
        if (followed_ % 2 == 0) copy_.store().sync().value();
    }

    // No value is written twice, so the copy cannot have one already.
    void check_new(const Commit& commit) {
        if (commit.begin() == commit.end()) violation_ = "a commit is empty";
        for (const Change& change : commit)
            if (change.value && copy_.store().get(change.key).value() == *change.value)
                violation_ = "the feed shows old news at key " + std::string(change.key);
    }

    auto copy_anew() {
        ++copies_;
        Batch old;
        for (const auto& [key, value] : read(copy_.store(), true)) old.erase(key);
        copy_.store().apply(old).value();
        return copy_and_subscribe(source_.store(), [&](const Commit& commit) {
            return source_.failed() ? Result<void>() : kvilt::apply(copy_.store(), commit, position_key);
        });
    }

    sim::detail::Content read(const S& store, bool all_keys = false) const {
        sim::detail::Content content;
        for (const std::string& key : workload_.keys())
            if (auto value = store.get(key).value()) content.emplace(key, std::move(*value));
        if (all_keys) content.emplace(position_key, "");
        return content;
    }

    std::string restart_failed() {
        const bool source = source_.failed();
        const bool copy = copy_.failed();
        if (!source && !copy) return {};
        crashes_ += unsigned{source} + unsigned{copy};
        feed_.reset();
        sim::detail::CommitCounts commits;
        if (source) {
            source_.restart();
            const auto& least = source_.lost_power() ? history_.durable() : history_.acknowledged();
            const std::string broken = history_.check(read(source_.store()), least, history_.begun(), commits);
            if (!broken.empty()) return "the store: " + broken;
            history_.truncate_to(commits);
        }
        if (copy) copy_.restart();
        // Whatever the copy has, the store had it at some time and has not lost it since.
        if (!copy_.store().get(position_key).value()) return {}; // it is being copied
        const sim::detail::CommitCounts none(history_.begun().size(), 0);
        const std::string broken = history_.check(read(copy_.store()), none, history_.begun(), commits);
        if (!broken.empty()) return "the copy: " + broken;
        return crashes_ % 3 == 0 ? check_equal() : "";
    }

    std::string check_equal() {
        while (!source_.failed() && !copy_.failed()) {
            const std::uint64_t before = followed_;
            follow(100);
            if (feed_ && followed_ == before) break;
        }
        if (source_.failed() || copy_.failed()) return {}; // next time
        const std::string other = sim::detail::difference(read(source_.store()), read(copy_.store()));
        return other.empty() ? "" : "the copy differs: " + other;
    }

    using Feed = typename detail::CanSubscribe<S>::Feed;

    std::uint64_t seed_;
    std::uint64_t lag_;
    typename S::Composition::Partition::Map map_;
    Machine<S> source_;
    Machine<S> copy_;
    sim::detail::CommitHistory history_;
    sim::detail::Workload workload_;
    std::optional<Feed> feed_{};
    std::string violation_{};
    unsigned crashes_ = 0;
    unsigned copies_ = 0;
    std::uint64_t followed_ = 0;
};

constexpr log::HistoryOptions log_options{.segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB};
constexpr log::HistoryOptions short_history{
    .segment_bytes_min = 4_KiB, .segment_bytes_max = 16_KiB, .history_bytes_max = 1};

// `gaps`: whether the history is so short that the copy must begin anew now and then.
template <class S>
void crash_both(const typename S::Options& options, bool gaps) {
    constexpr unsigned crashes = 20;
    campaign::for_each_crash_seed([&](std::uint64_t seed) {
        FollowedStore<S> stores(options, seed, gaps ? 40 : 16);
        const std::string broken = stores.run(crashes);
        CHECK_MESSAGE(broken == "", broken << "\n" << campaign::replay(seed, 0));
        CHECK((gaps ? stores.copies() > 3 : stores.copies() <= 3)); // the first copy may be interrupted
        MESSAGE("seed " << seed << ": " << crashes << " crashes, " << stores.followed() << " commits followed, copied "
                        << stores.copies() << " times");
    });
}

// Writes to a store and lets a copy follow it, in one process, until that is killed.
template <class S>
[[noreturn]] void write_and_follow(const std::string& directory, const typename S::Options& options, std::uint64_t seed,
                                   int progress) {
    auto store = S::open(directory + "/store", options).value();
    auto copy = S::open(directory + "/copy", options).value();
    const auto write = [&](const Commit& commit) { return apply(copy, commit, position_key); };
    const auto position = copy.get(position_key).value();
    auto feed = position ? subscribe(store, *position) : copy_and_subscribe(store, write);
    for (std::uint64_t n = 0;; ++n) {
        Batch batch;
        for (std::uint64_t key = 0; key < 4; ++key)
            batch.put(std::to_string(mix(seed, 4 * n + key) % 50), std::to_string(mix(seed, n)));
        store.apply(batch).value();
        if (::write(progress, "+", 1) != 1) ::_exit(1);
        if (n % 3 == 0)
            while (const auto commit = feed.value().next().value()) write(*commit).value();
    }
}

using Shards = MergedShards<SharedFeedTree>;
using Cleaned = assemble<memtable::Art<>, log::WithHistory<log::Written>>;

} // namespace

TEST_CASE("a change feed replica converges after crashes on both sides: shards with SSTables") {
    crash_both<Shards>({.memtable = {.entries_max = 30}, .log = log_options, .partition = {.shards = 3}}, false);
}

TEST_CASE("a change feed replica converges after crashes on both sides: short history") {
    crash_both<SharedFeedTree>({.memtable = {.entries_max = 100}, .log = short_history}, true);
}

TEST_CASE("a change feed replica converges after crashes on both sides: cleaned log") {
    crash_both<Cleaned>({.log = log_options}, false);
}

TEST_CASE("a change feed replica converges after real processes are killed") {
    const TemporaryDirectory place;
    const std::string& directory = place.path();
    const Shards::Options options{.memtable = {.entries_max = 30}, .log = log_options, .partition = {.shards = 3}};
    std::uint64_t commits = 0;
    for (std::uint64_t round = 1; round <= 10 * from_environment("KVILT_CAMPAIGN", 1); ++round) {
        int ends[2];
        REQUIRE(::pipe(ends) == 0);
        const pid_t child = ::fork();
        if (child == 0) write_and_follow<Shards>(directory, options, round, ends[1]);
        char done = 0;
        for (std::uint64_t batches = 1 + mix(round) % 100; batches > 0; --batches)
            REQUIRE(::read(ends[0], &done, 1) == 1);
        REQUIRE(::kill(child, SIGKILL) == 0);
        int status = 0;
        REQUIRE(::waitpid(child, &status, 0) == child);
        REQUIRE(WIFSIGNALED(status));
        ::close(ends[0]);
        ::close(ends[1]);

        auto store = Shards::open(directory + "/store", options).value();
        auto copy = Shards::open(directory + "/copy", options).value();
        auto feed = subscribe(store, copy.get(position_key).value().value()).value();
        for (; const auto commit = feed.next().value(); ++commits) apply(copy, *commit, position_key).value();
        for (int key = 0; key < 50; ++key)
            REQUIRE(copy.get(std::to_string(key)).value() == store.get(std::to_string(key)).value());
    }
    CHECK(commits != 0);
}
