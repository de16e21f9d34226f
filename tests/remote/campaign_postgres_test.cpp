// Four processes transfer money while their connections are cut, the primary is killed and its standby is promoted.
// KVILT_CAMPAIGN sets the number of runs, KVILT_TRANSFERS their length, and KVILT_SEED the first seed.
#include <kvilt/map.hpp>
#include <kvilt/postgres.hpp>
#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "../from_environment.hpp"
#include "postgres/faulty_proxy.hpp"
#include "postgres/postgres_servers.hpp"
#include <random>
#include <sys/mman.h>
#include <sys/prctl.h>

using namespace kvilt;
using namespace kvilt::ext;
using remote::Postgres;

namespace {

enum class Bug { none, standby_lags, commits_leave_no_trace };

constexpr int clients = 4;
constexpr int accounts = 8;
constexpr std::size_t transfers_max = 1 << 20;

enum class Outcome : std::uint8_t { unknown, acknowledged, failed };

// Shared by all processes.
struct Journal {
    std::atomic<int> connected;
    std::atomic<std::size_t> begun;
    std::atomic<std::size_t> acknowledged;
    std::atomic<bool> ends;
    Outcome outcomes[transfers_max];
};

struct Transfer {
    explicit Transfer(std::size_t id)
        : from(static_cast<int>(mix(id, 1) % accounts)), to(static_cast<int>(mix(id, 2) % accounts)),
          cents(static_cast<int>(1 + mix(id, 3) % 100)) {}
    int from;
    int to;
    int cents;
};

struct Bank {
    explicit Bank(const std::string& uri) : store(Postgres::open({.uri = uri, .request_timeout = patience}).value()) {}

    Result<void> transfer(std::size_t id) {
        const Transfer one(id);
        return transact(store, [&](auto& t) -> Result<void> {
            KVILT_TRY(t.in(balances).update(one.from, [&](int& cents) { cents -= one.cents; }));
            KVILT_TRY(t.in(balances).update(one.to, [&](int& cents) { cents += one.cents; }));
            KVILT_TRY_ASSIGN(before, t.in(applied).get(id));
            return t.in(applied).put(id, before.value_or(0) + 1);
        });
    }

    Postgres store;
    Map<int, int, Postgres> balances = Map<int, int>::open(store, "balances").value();
    Map<std::size_t, int, Postgres> applied = Map<std::size_t, int>::open(store, "applied").value(); // how often
};

class Run {
public:
    Run(std::uint64_t seed, Bug bug) : bug_(bug), random_(seed), servers_({true, bug != Bug::standby_lags}) {}
    ~Run() { ::munmap(journal_, sizeof(Journal)); }

    // Returns the first violation, or an empty string.
    std::string play(std::size_t transfers) {
        prepare();
        std::vector<pid_t> children;
        for (int n = 0; n < clients; ++n) children.push_back(start_client());
        for (FaultyProxy& proxy : proxies_) proxy.start();
        bool progresses = wait_until([&] { return journal_->connected == clients; }) && wait_for(clients * 4);
        if (bug_ == Bug::standby_lags) servers_.kill(1);
        for (FaultyProxy& proxy : proxies_) proxy.set_filter(cut_at_random());
        progresses = progresses && wait_for(journal_->acknowledged + transfers / 2 + random_() % (transfers / 4));
        servers_.kill(0);
        if (bug_ == Bug::standby_lags) servers_.start(1);
        servers_.promote(1);
        progresses = progresses && wait_for(journal_->acknowledged + transfers / 2);
        journal_->ends = true;
        for (const pid_t child : children) {
            int status = 1;
            progresses = ::waitpid(child, &status, 0) == child && status == 0 && progresses;
        }
        return progresses ? verdict() : "the clients have stopped";
    }

    std::string summary() const {
        const auto count = [&](Outcome one) {
            return std::to_string(std::count(outcomes(), outcomes() + begun(), one));
        };
        return count(Outcome::acknowledged) + " acknowledged, " + count(Outcome::failed) + " failed, " +
               count(Outcome::unknown) + " unknown, " + std::to_string(proxies_[0].faults() + proxies_[1].faults()) +
               " connections cut";
    }

private:
    const Outcome* outcomes() const { return journal_->outcomes; }
    std::size_t begun() const { return journal_->begun; }

    void prepare() {
        Bank bank(servers_.uri(0));
        for (int n = 0; n < accounts; ++n) bank.balances.put(n, 0).value();
        if (bug_ == Bug::commits_leave_no_trace) // as in a client that simply sends a commit again
            servers_.sql("CREATE FUNCTION forget() RETURNS trigger LANGUAGE plpgsql AS "
                         "$$BEGIN IF new.n % 2 = 0 THEN new.n = old.n; END IF; RETURN new; END$$;"
                         "CREATE TRIGGER forget BEFORE UPDATE ON kvilt$commits FOR EACH ROW EXECUTE FUNCTION forget()");
        const std::string written = servers_.sql("SELECT pg_current_wal_lsn()");
        wait_until([&] { return servers_.sql("SELECT pg_last_wal_replay_lsn() >= '" + written + "'", 1) == "t"; });
    }

    pid_t start_client() {
        const pid_t child = ::fork();
        if (child != 0) return child;
        ::prctl(PR_SET_PDEATHSIG, SIGKILL);
        try {
            Bank bank(PostgresServers::uri_of({proxies_[0].address(), proxies_[1].address()}));
            ++journal_->connected;
            while (!journal_->ends && begun() < transfers_max - clients) {
                const std::size_t id = journal_->begun++;
                const Result<void> done = bank.transfer(id);
                if (done || done.error() != Errc::outcome_unknown)
                    journal_->outcomes[id] = done ? Outcome::acknowledged : Outcome::failed;
                if (!done && done.error() != Errc::outcome_unknown && done.error() != Errc::unavailable) done.value();
                journal_->acknowledged += done.has_value();
            }
            ::_exit(0);
        } catch (const std::exception& error) {
            std::fprintf(stderr, "a client failed: %s\n", error.what());
            ::_exit(1);
        }
    }

    // Loses the reply to one commit in 40, and one in 300 of all other messages.
    FaultyProxy::Filter cut_at_random() {
        return [random = std::mt19937_64(random_())](bool to_server, std::string& bytes) mutable {
            const bool acknowledges = !to_server && bytes.contains("CALL");
            return random() % (acknowledges ? 40 : 300) == 0 ? FaultyProxy::Fate::cut : FaultyProxy::Fate::pass;
        };
    }

    bool wait_for(std::size_t acknowledged) const {
        while (journal_->acknowledged < acknowledged)
            if (!wait_until([&, before = journal_->acknowledged.load()] { return journal_->acknowledged > before; }))
                return false;
        return true;
    }

    std::string verdict() const {
        const Bank bank(servers_.uri(1));
        std::vector<int> times(begun());
        for (const auto& [id, count] : bank.applied.scan())
            if ((times.at(id) = count) > 1) return "transfer " + std::to_string(id) + " was applied twice";
        std::vector<int> expected(accounts);
        for (std::size_t id = 0; id < begun(); ++id) {
            const std::string name = "transfer " + std::to_string(id);
            if (times[id] == 0 && outcomes()[id] == Outcome::acknowledged) return name + " was lost";
            if (times[id] == 1 && outcomes()[id] == Outcome::failed) return name + " failed, but was applied";
            const Transfer one(id);
            expected[static_cast<std::size_t>(one.from)] -= times[id] * one.cents;
            expected[static_cast<std::size_t>(one.to)] += times[id] * one.cents;
        }
        std::vector<int> found;
        for (const auto& [account, cents] : bank.balances.scan()) found.push_back(cents);
        return found == expected ? "" : "the balances do not match the transfers";
    }

    const Bug bug_;
    std::mt19937_64 random_;
    PostgresServers servers_;
    FaultyProxy proxies_[2]{FaultyProxy(servers_.address(0)), FaultyProxy(servers_.address(1))};
    Journal* const journal_ = static_cast<Journal*>(
        ::mmap(nullptr, sizeof(Journal), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0));
};

} // namespace

TEST_CASE("no transfer is lost or applied twice while connections are cut and PostgreSQL fails over") {
    if (!PostgresServers::installed()) return;
    for (std::uint64_t seed = test_seed(); seed < test_seed() + from_environment("KVILT_CAMPAIGN", 1); ++seed) {
        Run run(seed, Bug::none);
        REQUIRE_MESSAGE(run.play(from_environment("KVILT_TRANSFERS", 600)) == "", "KVILT_SEED=", seed);
        MESSAGE(run.summary());
    }
}

TEST_CASE("the checker of transfers on PostgreSQL finds lost and repeated commits") {
    if (!PostgresServers::installed()) return;
    const std::string lagging = Run(test_seed(), Bug::standby_lags).play(100);
    CHECK_MESSAGE(lagging.ends_with("was lost"), lagging);
    const std::string forgetful = Run(test_seed(), Bug::commits_leave_no_trace).play(800);
    CHECK_MESSAGE(forgetful.ends_with("was applied twice"), forgetful);
}
