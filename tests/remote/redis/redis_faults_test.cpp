#include <kvilt/codec/key_codec.hpp>
#include <kvilt/codec/value_codec.hpp>
#include <kvilt/redis.hpp>

#include <doctest/doctest.h>

#include "redis_servers.hpp"
#include <atomic>
#include <set>
#include <thread>

using namespace kvilt;
using namespace std::chrono_literals;

namespace {

using Sessions = remote::Redis;

// For calls that have little time, because they are to fail.
Sessions open_hurried(const remote::Redis::Options& options) {
    return until_answered([&] { return Sessions::open(options); });
}

// Keys that are all in one slot, with numbers that threads increment.
class Counters {
public:
    static constexpr int keys = 16;
    static std::string key(int n) { return "{moving}" + std::to_string(n); }

    explicit Counters(Sessions& sessions) : sessions_(sessions) {
        for (int n = 0; n < keys; ++n) sessions_.put(key(n), 0).value();
        for (int thread = 0; thread < 3; ++thread) threads_.emplace_back([this, thread] { increment(thread); });
        threads_.emplace_back([this] { write_batches(); });
    }
    ~Counters() { stop(); }

    // All keys can be listed at any time: for <kvilt/copy.hpp>.
    void check_list() const {
        std::set<std::string> found;
        const auto list = [&](Bytes key) { return found.emplace(key), Visit::more; };
        detail::BackendAccess::backend(sessions_).for_each_key(list).value();
        CHECK(found.size() == keys + 2);
    }
    // Waits until the threads have made so many more increments.
    void wait_for(int more) const {
        const int before = increments;
        REQUIRE(wait_until([&] { return increments >= before + more; }));
    }
    void stop() {
        stopped_ = true;
        for (std::thread& thread : threads_) thread.join();
        threads_.clear();
    }

    std::uint64_t retries() const { return sessions_.stats().retries; }

    std::atomic<int> increments{0};
    std::atomic<int> errors{0};
    std::atomic<int> batches{0}; // the number in the last one

private:
    void increment(int thread) {
        for (int n = thread; !stopped_; ++n) {
            const auto present = sessions_.get<int>(key(n % keys));
            if (!present.ok() || !*present) {
                ++errors;
                continue;
            }
            const auto written = sessions_.compare_and_set(key(n % keys), **present, **present + 1);
            if (!written.ok()) ++errors;
            if (written.ok() && *written) ++increments;
        }
    }
    void write_batches() {
        for (int n = 1; !stopped_; ++n) {
            remote::TaggedBatch batch("moving");
            batch.put("first", n);
            batch.put("second", n);
            if (sessions_.apply(batch))
                batches = n;
            else
                ++errors;
        }
    }

    Sessions& sessions_;
    std::atomic<bool> stopped_{false};
    std::vector<std::thread> threads_{};
};

// As redis-cli --cluster reshard does it, but so slowly that clients see each state.
void move_slot(const RedisServers& servers, std::size_t from, std::size_t to, const Counters& counters) {
    const auto ask = [&](std::size_t server, const std::string& command) {
        const std::string answer = servers.ask(server, command);
        REQUIRE_MESSAGE(answer.starts_with("OK"), command, answer);
    };
    const std::string slot = std::to_string(remote::redis::detail::slot_of("{moving}"));
    const std::string from_id = servers.ask(from, "CLUSTER MYID").substr(0, 40);
    const std::string to_id = servers.ask(to, "CLUSTER MYID").substr(0, 40);
    ask(to, "CLUSTER SETSLOT " + slot + " IMPORTING " + from_id);
    ask(from, "CLUSTER SETSLOT " + slot + " MIGRATING " + to_id);
    const ServerAddress& address = servers.address(to);
    const auto migrate = [&](const std::string& key) {
        ask(from, "MIGRATE " + address.host + " " + std::to_string(address.port) + " " + key + " 0 10000");
        counters.wait_for(5);
    };
    const std::uint64_t retries = counters.retries();
    migrate("{moving}first"); // now a batch is on neither server
    REQUIRE(wait_until([&] { return counters.retries() > retries; }));
    for (int n = 0; n < Counters::keys; ++n) {
        migrate(Counters::key(n));
        if (n == Counters::keys / 2) counters.check_list();
    }
    migrate("{moving}second");
    const int before = counters.batches; // it has waited until all its keys were on one server
    REQUIRE(wait_until([&] { return counters.batches > before + 5; }));
    for (const std::size_t server : {to, from}) ask(server, "CLUSTER SETSLOT " + slot + " NODE " + to_id);
    counters.wait_for(100);
}

} // namespace

TEST_CASE("no call fails and no write is lost or duplicated while a slot migrates") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.replicas = 0});
    auto sessions = Sessions::open({.endpoints = servers.endpoints(), .request_timeout = patience}).value();
    Counters counters(sessions);
    counters.wait_for(100);
    const std::size_t first = remote::redis::detail::slot_of("{moving}") * 3 / remote::redis::detail::slot_count;
    move_slot(servers, first, (first + 1) % 3, counters);
    move_slot(servers, (first + 1) % 3, (first + 2) % 3, counters);
    counters.stop();
    CHECK(counters.errors == 0);
    int sum = 0;
    for (int n = 0; n < Counters::keys; ++n) sum += sessions.get<int>(Counters::key(n)).value().value();
    CHECK(sum == counters.increments);
    CHECK(sessions.get<int>("{moving}first").value() == counters.batches);
    CHECK(sessions.get<int>("{moving}second").value() == counters.batches);
    CHECK(sessions.stats().redirections > 0);
}

TEST_CASE("a replica takes over from a killed primary with every write it acknowledged") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.node_timeout_ms = 1'000});
    auto sessions =
        Sessions::open({.endpoints = {servers.address(0).text()}, .request_timeout = patience, .replicas_min = 1})
            .value();
    std::vector<int> confirmed(8);
    std::vector<std::thread> threads;
    std::atomic<bool> stopped{false};
    std::atomic<int> writes{0};
    std::atomic<int> surprises{0};
    for (std::size_t thread = 0; thread < confirmed.size(); ++thread)
        threads.emplace_back([&, thread] {
            for (int n = 1; !stopped; ++n) {
                const auto written = sessions.put(kvilt::key<std::size_t>(thread), n);
                if (written) {
                    confirmed[thread] = n;
                    ++writes;
                } else if (written.error() != Errc::outcome_unknown) {
                    ++surprises;
                }
            }
        });
    CHECK(wait_until([&] { return writes > 500; }));
    servers.kill(0);
    CHECK(wait_until([&] { return servers.is_master(3); }));
    // Its slots have no replica now, so writes there are not confirmed, but reads are answered.
    stopped = true;
    for (std::thread& thread : threads) thread.join();
    for (std::size_t thread = 0; thread < confirmed.size(); ++thread)
        CHECK(sessions.get<int>(kvilt::key<std::size_t>(thread)).value().value_or(0) >= confirmed[thread]);
    CHECK(surprises == 0);
}

TEST_CASE("an unanswered write has an unknown outcome and an unsent write is unavailable") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 1, .replicas = 0, .cluster = false});
    auto sessions = open_hurried({.endpoints = servers.endpoints(), .request_timeout = 300ms});
    until_answered([&] { return sessions.put("a", "1"); });
    servers.pause(0);
    CHECK(sessions.put("a", "2").error() == Errc::outcome_unknown);
    CHECK(sessions.get("a").error() == Errc::unavailable);
    servers.resume(0);
    until_answered([&] { return sessions.get("a"); });
    servers.kill(0);
    // The first time, the system may not have told yet that the connection is closed.
    CHECK(wait_until([&] { return sessions.put("a", "3").error() == Errc::unavailable; }));
    CHECK(sessions.get_many({"a", "b"}).error() == Errc::unavailable);
    servers.start(0);
    until_answered([&] { return sessions.put("a", "4"); });
}

TEST_CASE("with level::one a replica serves reads while its primary is unresponsive") {
    if (!RedisServers::installed()) return;
    RedisServers servers; // no replica takes over
    auto sessions = open_hurried({.endpoints = servers.endpoints(), .request_timeout = 1s, .replicas_min = 1});
    const std::string key = "{a}"; // in the slots of the last primary
    REQUIRE(remote::redis::detail::slot_of(key) * 3 / remote::redis::detail::slot_count == 2);
    until_answered([&] { return sessions.put(key, "1"); });
    servers.pause(2);
    // Servers tell of a new replica only after a while.
    CHECK(wait_until([&] { return sessions.get(key, level::one).value_or(std::nullopt) == "1"; }));
    CHECK(sessions.get(key).error() == Errc::unavailable);
    servers.resume(2);
}

TEST_CASE("the client supports passwords and TLS and no error leaks the password") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 3, .replicas = 0, .tls = true, .password = "hush"});
    remote::Redis::Options options{.endpoints = servers.tls_endpoints(),
                                   .credentials = {.password = "hush"},
                                   .tls = {.enabled = true, .ca_file = servers.certificate().certificate_file},
                                   .request_timeout = patience};
    auto sessions = Sessions::open(options).value();
    const std::string large(3'000'000, 'x');
    sessions.put("a", large).value();
    CHECK(sessions.get("a").value() == large);
    for (int n = 0; n < 20; ++n) sessions.put(kvilt::key<int>(n), "").value(); // on all servers

    for (std::size_t n = 0; n < servers.size(); ++n)
        CHECK(servers.ask(n, "ACL SETUSER ann on >whisper ~shop/* +@all").starts_with("OK"));
    options.credentials = {.user = "ann", .password = "whisper"};
    options.prefix = "shop/";
    auto shop = Sessions::open(options).value();
    shop.put("a", "1").value();
    CHECK(shop.compare_and_set("a", "1", "2").value());
    options.prefix = "bank/";
    CHECK(Sessions::open(options).value().put("a", "1").error().os_code == EACCES);

    options.credentials.password = "wrong secret";
    const auto refused = Sessions::open(options);
    REQUIRE(!refused);
    CHECK(refused.error() == Errc::io);
    CHECK(refused.error().os_code == EACCES);
    CHECK(refused.error().message().find("secret") == std::string::npos);
    options.credentials = {};
    CHECK(Sessions::open(options).error().os_code == EACCES);

    options.credentials.password = "hush";
    options.tls.server_name = "elsewhere.example.org";
    const auto other = Sessions::open(options);
    REQUIRE(!other);
    CHECK(other.error() == Errc::io);
    CHECK_MESSAGE(other.error().message().find("ostname mismatch") != std::string::npos, other.error().message());
    options.tls = {.enabled = true};
    CHECK(Sessions::open(options).error() == Errc::io); // nobody has signed the certificate
    options.tls.ca_file = "/nowhere";
    CHECK(Sessions::open(options).error() == Errc::invalid_option);
}

TEST_CASE("the client presents its certificate and replaces a TLS connection that the server has closed") {
    if (!RedisServers::installed()) return;
    RedisServers servers(
        {.masters = 1, .replicas = 0, .cluster = false, .tls = true, .settings = {"tls-auth-clients yes"}});
    const std::string& file = servers.certificate().certificate_file;
    remote::Redis::Options options{
        .endpoints = servers.tls_endpoints(), .tls = {.enabled = true, .ca_file = file}, .request_timeout = 300ms};
    CHECK(Sessions::open(options).error() == Errc::unavailable);
    options.tls.certificate_file = file;
    CHECK(Sessions::open(options).error() == Errc::invalid_option); // that file contains no key
    options.tls.key_file = servers.certificate().key_file;
    options.request_timeout = patience;
    auto sessions = Sessions::open(options).value();
    const std::string large(20'000'000, 'x'); // more than the socket buffers hold
    sessions.put("a", large).value();
    CHECK((sessions.get("a").value() == large));

    REQUIRE(!servers.ask(0, "CLIENT KILL TYPE normal").starts_with("0"));
    CHECK(sessions.put("a", "2"));
}

TEST_CASE("a server with too many clients is reported as unavailable rather than as a wrong password") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 1, .replicas = 0, .cluster = false, .password = "hush"});
    remote::Redis::Options options{
        .endpoints = servers.endpoints(), .credentials = {.password = "hush"}, .request_timeout = patience};
    CHECK(servers.ask(0, "CONFIG SET maxclients 1").starts_with("OK"));
    auto first = Sessions::open(options).value();
    options.request_timeout = 200ms;
    CHECK(Sessions::open(options).error() == Errc::unavailable);
    first.close().value();
    options.request_timeout = patience;
    CHECK(Sessions::open(options));
}

TEST_CASE("a stale error in OpenSSL's error queue does not close a connection") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 1, .replicas = 0, .cluster = false, .tls = true});
    auto sessions = open_hurried({.endpoints = servers.tls_endpoints(),
                                  .tls = {.enabled = true, .ca_file = servers.certificate().certificate_file},
                                  .request_timeout = 1s});
    CHECK(::BIO_new_file("/nowhere", "r") == nullptr);
    servers.pause(0);
    CHECK(sessions.put("a", "1").error().os_code == ETIMEDOUT); // so it has waited
    servers.resume(0);
}

TEST_CASE("server errors map to the error codes of a local store") {
    if (!RedisServers::installed()) return;
    RedisServers servers({.masters = 1,
                          .replicas = 0,
                          .cluster = false,
                          .settings = {"proto-max-bulk-len 1mb", "maxmemory 20mb", "maxmemory-policy noeviction"}});
    auto sessions =
        Sessions::open({.endpoints = servers.endpoints(), .prefix = "p:", .request_timeout = patience}).value();
    CHECK(sessions.put("a", std::string(30'000'000, 'x')).error() == Errc::invalid_argument);
    CHECK(sessions.put(std::string(100'000, 'x'), "a").error() == Errc::invalid_argument);
    const std::string large(1'000'000, 'x');
    int written = 0;
    auto last = sessions.put(kvilt::key<int>(0), large);
    while (last && ++written < 100) last = sessions.put(kvilt::key<int>(written), large);
    CHECK(last.error() == Errc::full);
    CHECK(sessions.compare_and_set(kvilt::key<int>(0), large, large + "x").error() == Errc::full);
    servers.ask(0, "FLUSHALL");
    servers.ask(0, "LPUSH p:list 1");
    CHECK(sessions.get("list").error() == Errc::incompatible);
    CHECK(sessions.compare_and_set("list", "1", "2").error() == Errc::incompatible);
    remote::TaggedBatch batch("{ann}");
    batch.put(".cart", "1");
    CHECK(sessions.apply(batch).error() == Errc::invalid_argument);
    remote::TaggedBatch with_sync("ann");
    with_sync.put(".cart", "1", {.sync = true});
    CHECK(sessions.apply(with_sync).error() == Errc::invalid_argument);
    servers.ask(0, "DEL p:list");
    const auto synced = sessions.put("a", "1", {.sync = true}); // Redis 7.0 cannot tell
    CHECK((synced || synced.error() == Errc::invalid_argument));
    CHECK(sessions.get("a").value().has_value() == synced.has_value());
    CHECK(Sessions::open({.request_timeout = 0s}).error() == Errc::invalid_option);
    CHECK(Sessions::open({.prefix = "{"}).error() == Errc::invalid_option);
    CHECK(Sessions::open({.endpoints = {"localhost"}}).error() == Errc::invalid_option);
}
