// Tests the Redis client without a real server.
#include <kvilt/detail/remote/endpoint.hpp>
#include <kvilt/redis.hpp>

#include <doctest/doctest.h>

#include "../../from_environment.hpp"
#include "../server_process.hpp"
#include <atomic>
#include <functional>
#include <map>
#include <mutex>
#include <random>
#include <thread>

using namespace kvilt;
using namespace kvilt::ext;
using namespace kvilt::remote::redis;
using namespace kvilt::remote::redis::detail;
using namespace std::chrono_literals;

namespace {

// The key of a row of table 7, of which `partition` decides where it is.
std::string row_key(const std::string& partition, const std::string& rest) {
    std::string key = std::string(table_marker) + "\7" + partition;
    const std::size_t placed = key.size();
    key += rest;
    append_placed_bytes(key, placed);
    return key;
}

std::string random_text(std::mt19937_64& random, std::string_view bytes, std::size_t bytes_max) {
    std::string text;
    for (std::size_t n = random() % (bytes_max + 1); n > 0; --n) text += bytes[random() % bytes.size()];
    return text;
}

// Answers as a single server, and as the test says for all but the first questions of a client.
// An empty answer closes the connection.
class PretendedServer {
public:
    using Answer = std::function<std::string(const std::string& command)>;

    explicit PretendedServer(Answer answer) : answer_(std::move(answer)) {
        sockaddr_in address{};
        address.sin_family = AF_INET;
        address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
        socklen_t bytes = sizeof address;
        auto* const any = reinterpret_cast<sockaddr*>(&address);
        REQUIRE(::bind(listener_, any, bytes) == 0);
        REQUIRE(::listen(listener_, 8) == 0);
        REQUIRE(::getsockname(listener_, any, &bytes) == 0);
        endpoint = "127.0.0.1:" + std::to_string(ntohs(address.sin_port));
        acceptor_ = std::thread([this] {
            for (int client = 0; (client = ::accept(listener_, nullptr, nullptr)) != -1;)
                clients_.emplace_back([this, client] { serve(client); });
        });
    }
    // After the store.
    ~PretendedServer() {
        ::shutdown(listener_, SHUT_RDWR);
        acceptor_.join();
        for (std::thread& client : clients_) client.join();
        ::close(listener_);
    }

    std::string endpoint{};
    std::atomic<bool> trickles = false; // keeps sending bytes behind each answer
    std::atomic<bool> hangs_up = false; // closes each connection when it receives anything

private:
    void serve(int client) const {
        ReplyReader commands; // they look like replies
        char bytes[4096];
        for (ssize_t got = 0; (got = ::recv(client, bytes, sizeof bytes, 0)) > 0 && !hangs_up;) {
            commands.feed({bytes, static_cast<std::size_t>(got)});
            while (commands.next() == true) {
                const std::string& command = commands.reply().elements.at(0).text;
                const bool is_unknown = command == "CLUSTER" || command == "INFO" || command == "CONFIG";
                const std::string answer = is_unknown          ? "-ERR unknown command\r\n"
                                           : command == "ROLE" ? "*1\r\n$6\r\nmaster\r\n"
                                                               : answer_(command);
                if (answer.empty()) ::shutdown(client, SHUT_RDWR);
                (void)::send(client, answer.data(), answer.size(), MSG_NOSIGNAL);
                while (trickles && ::send(client, "x", 1, MSG_NOSIGNAL) == 1) std::this_thread::sleep_for(5ms);
            }
        }
        ::close(client);
    }

    const Answer answer_;
    const int listener_ = ::socket(AF_INET, SOCK_STREAM, 0);
    std::thread acceptor_{};
    std::vector<std::thread> clients_{};
};

} // namespace

TEST_CASE("a write that is on the primary's disk but on no replica is not acknowledged") {
    PretendedServer server([](const std::string& command) {
        return command == "WAITAOF" ? "*2\r\n:1\r\n:0\r\n" : command == "WAIT" ? ":0\r\n" : "+OK\r\n";
    });
    auto store = remote::Redis::open({.endpoints = {server.endpoint}, .replicas_min = 1}).value();
    const auto written = store.put("a", "1", {.sync = true});
    REQUIRE(!written);
    CHECK(written.error() == Errc::outcome_unknown);
}

TEST_CASE("a write has an unknown outcome when its confirmation is lost or malformed") {
    for (const std::string confirmation : {"", "+1\r\n"}) {
        PretendedServer server(
            [&](const std::string& command) { return command == "WAIT" ? confirmation : "+OK\r\n"; });
        auto store =
            remote::Redis::open({.endpoints = {server.endpoint}, .request_timeout = patience, .replicas_min = 1})
                .value();
        const Error error = store.put("a", "1").error();
        CHECK(error == Errc::outcome_unknown);
        CHECK(error.subject.contains("the connection was lost") == confirmation.empty());
    }
}

TEST_CASE("a copy waits for replicas to acknowledge its puts and erases") {
    std::atomic<bool> replicated = false;
    PretendedServer server([&](const std::string& command) {
        return command == "SET" ? "+OK\r\n" : command == "WAIT" && !replicated ? ":0\r\n" : ":1\r\n";
    });
    auto store =
        remote::Redis::open({.endpoints = {server.endpoint}, .request_timeout = patience, .replicas_min = 1}).value();
    auto& node = kvilt::detail::BackendAccess::backend(store);
    Batch writes[2];
    writes[0].put("a", "1");
    writes[1].erase("a");
    for (const Batch& batch : writes) CHECK(node.write_each(batch).error() == Errc::outcome_unknown);
    replicated = true;
    for (const Batch& batch : writes) CHECK(node.write_each(batch));
}

TEST_CASE("a store opens only if it knows its key layout") {
    // Each call of GET takes the next of `layouts`, and then finds nothing.
    const auto open = [](std::vector<std::string> layouts, const std::string& scan, const std::string& set,
                         const char* prefix = "shop") {
        std::atomic<std::size_t> gets = 0;
        PretendedServer server([&](const std::string& command) {
            if (command != "GET") return command == "SCAN" ? scan : set;
            const std::size_t n = gets++;
            return n < layouts.size() ? layouts[n] : "$-1\r\n";
        });
        const auto store =
            remote::Redis::open({.endpoints = {server.endpoint}, .prefix = prefix, .request_timeout = patience});
        return store ? Result<void>() : std::unexpected(store.error());
    };
    const std::string no_keys = "*2\r\n$1\r\n0\r\n*0\r\n";
    CHECK(open({}, no_keys, "+OK\r\n"));
    CHECK(open({"$6\r\nfuture\r\n"}, no_keys, "+OK\r\n").error() == Errc::incompatible);
    const Error unlisted = open({}, "-NOPERM no scan\r\n", "+OK\r\n").error();
    CHECK(unlisted.os_code == EACCES);
    CHECK(unlisted.subject.contains("set .key_layout"));
    CHECK(open({}, no_keys, "-ERR broken\r\n").error() == Errc::io);
    CHECK(!open({"-ERR broken\r\n"}, no_keys, "+OK\r\n", "shop/"));
    for (const char* refusal : {"-NOPERM no scan\r\n", "-ERR unknown command\r\n"})
        CHECK(open({}, refusal, "+OK\r\n", "shop/").error().subject.contains("set .key_layout"));
    CHECK(open({"$5\r\nplain\r\n"}, "-NOPERM no scan\r\n", "+OK\r\n", "shop/"));

    // The connection is lost while the layout is being recorded, so the client reads it back.
    CHECK(open({"$-1\r\n", "$10\r\nterminated\r\n"}, no_keys, ""));
    const Error unrecorded = open({}, no_keys, "").error();
    CHECK(unrecorded == Errc::unavailable);
    CHECK(unrecorded.subject.starts_with("cannot record the key layout"));
}

TEST_CASE("a failure to connect to Redis is reported as unavailable and names its cause") {
    PretendedServer server([](const std::string&) { return ""; });
    const auto fails_with = [](remote::Redis::Options options, const std::string& cause) {
        options.request_timeout = 100ms;
        return wait_until([&] { // on a busy machine, the time may run out at an earlier step
            const Error error = remote::Redis::open(options).error();
            return error == Errc::unavailable && error.message().contains(cause);
        });
    };
    CHECK(remote::Redis::open({.endpoints = {}}).error() == Errc::invalid_option);
    CHECK(fails_with({.endpoints = {"no..host:1"}}, "no..host:1: "));
    CHECK(fails_with({.endpoints = {server.endpoint}, .credentials = {.password = "hush"}}, server.endpoint));
    const remote::Redis::Options encrypted{.endpoints = {server.endpoint}, .tls = {.enabled = true}};
    CHECK(fails_with(encrypted, "the TLS handshake timed out"));
    server.hangs_up = true;
    CHECK(fails_with(encrypted, "TLS failed"));
}

TEST_CASE("a write that Redis cannot accept is rejected before it is sent") {
    std::atomic<int> writes = 0;
    PretendedServer server([&](const std::string& command) {
        if (command == "WAITAOF") return "-ERR unknown command\r\n";
        ++writes;
        return "+OK\r\n";
    });
    auto store =
        remote::Redis::open({.endpoints = {server.endpoint}, .request_timeout = patience, .value_bytes_max = 3})
            .value();
    CHECK(store.put("a", "1234").error().subject == "the value has 4 bytes; the limit is 3");
    CHECK(store.put("a", "1", {.sync = true}).error() == Errc::invalid_argument);
    CHECK(writes == 0);
    CHECK(store.put("a", "123"));
    CHECK(writes == 1);
}

TEST_CASE("clearing a tagged batch removes its writes") {
    remote::TaggedBatch batch("tag");
    batch.put("a", "1");
    batch.erase("b");
    CHECK(batch.count() == 2);
    batch.clear();
    CHECK(batch.empty());
}

TEST_CASE("a copy does not drop a TTL because the server was not ready to report it") {
    std::atomic<bool> ready = false;
    PretendedServer server([&](const std::string& command) {
        if (command == "GET") return "$1\r\n1\r\n";
        return ready.exchange(true) ? ":60000\r\n" : "-LOADING the dataset\r\n";
    });
    auto store = remote::Redis::open({.endpoints = {server.endpoint}}).value();
    const Bytes keys[] = {"a"};
    Deadline deadline = no_deadline;
    const auto use = [&](std::size_t, const Record& record) { deadline = DeadlineStamp::read(record.cell); };
    kvilt::detail::BackendAccess::backend(store).read_each(std::span<const Bytes>(keys), use).value();
    CHECK(deadline != no_deadline);
}

TEST_CASE("a reply of the wrong type is an error for every command and an unknown outcome for every write") {
    std::mutex mutex;
    std::string next;
    PretendedServer server([&](const std::string&) {
        const std::lock_guard lock(mutex);
        return next;
    });
    auto store = remote::Redis::open({.endpoints = {server.endpoint}, .request_timeout = 120s}).value();
    auto& node = kvilt::detail::BackendAccess::backend(store);
    remote::TaggedBatch batch("tag");
    batch.put("a", "1");
    const Bytes keys[] = {"a"};
    const auto code = [](const auto& result) {
        return result.ok() ? std::nullopt : std::optional(result.error().code);
    };
    struct Command {
        std::string fitting; // the names of the replies that it accepts
        Errc error;
        std::function<std::optional<Errc>()> call;
    };
    const Command commands[] = {
        {"text nil", Errc::corruption, [&] { return code(store.get("a")); }},
        {"text nil", Errc::corruption, [&] { return code(store.get_many({"a", "b"})); }},
        {"one seven", Errc::corruption, [&] { return code(store.ttl("a")); }},
        {"", Errc::corruption, [&] { return code(node.read_each(keys, [](std::size_t, const Record&) {})); }},
        {"", Errc::corruption, [&] { return code(node.for_each_key([](Bytes) { return Visit::more; })); }},
        {"ok", Errc::outcome_unknown, [&] { return code(store.put("a", "1")); }},
        {"ok nil", Errc::outcome_unknown, [&] { return code(store.put_if_absent("a", "1")); }},
        {"one", Errc::outcome_unknown, [&] { return code(store.erase("a")); }},
        {"one", Errc::outcome_unknown, [&] { return code(store.compare_and_set("a", "1", "2")); }},
        {"one", Errc::outcome_unknown, [&] { return code(store.apply(batch)); }},
    };
    const std::map<std::string, std::string> replies{
        {"text", "$2\r\nOK\r\n"}, {"nil", "$-1\r\n"},  {"ok", "+OK\r\n"},    {"queued", "+QUEUED\r\n"},
        {"one", ":1\r\n"},        {"seven", ":7\r\n"}, {"minus", ":-3\r\n"}, {"array", "*2\r\n:1\r\n:1\r\n"}};
    const auto answer_with = [&](const std::string& reply) {
        const std::lock_guard lock(mutex);
        next = reply;
    };
    for (const auto& [name, reply] : replies) {
        answer_with(reply);
        for (const Command& command : commands) {
            INFO("reply " << name << " to command " << &command - commands);
            CHECK(command.call() == (command.fitting.contains(name) ? std::nullopt : std::optional(command.error)));
        }
    }
    answer_with("-NOSCRIPT no such script\r\n");
    for (const Command& command : commands) CHECK(command.call() == Errc::io);

    answer_with("$1\r\na\r\n$7\r\nsurplus\r\n");
    CHECK(store.get("a").value() == "a");
    CHECK(store.get("a").value() == "a");
}

TEST_CASE("an endless reply does not block a call forever") {
    PretendedServer server([&](const std::string&) {
        server.trickles = true;
        return "$100000000\r\n";
    });
    auto store =
        until_answered([&] { return remote::Redis::open({.endpoints = {server.endpoint}, .request_timeout = 300ms}); });
    CHECK(store.put("a", "1").error() == Errc::outcome_unknown);
    CHECK(store.get("a").error() == Errc::unavailable);
}

TEST_CASE("an oversized reply is rejected early and uses memory only for the bytes received") {
    const std::string refused[] = {"*1000000\r\n*1000000\r\n", "*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n*1\r\n", "$1001\r\n",
                                   "*2\r\n$600\r\n" + std::string(600, 'x') + "\r\n$600\r\n",
                                   "+" + std::string(ReplyReader::line_bytes_max, 'x')};
    for (const std::string& text : refused) {
        ReplyReader reader(1'000);
        REQUIRE(reader.feed(text));
        CHECK(!reader.next());
    }
    ReplyReader reader;
    REQUIRE(reader.feed("*1000000\r\n:1\r\n"));
    CHECK(reader.next() == false);
    CHECK(reader.reply().elements.capacity() < 10);
}

TEST_CASE("malformed slot maps and redirections are rejected") {
    const auto slots = [](const std::string& text) {
        ReplyReader reader;
        REQUIRE((reader.feed(text) && reader.next() == true));
        return parse_slots(reader.reply());
    };
    const auto entry = [](int first, int last, int port) {
        return "*3\r\n:" + std::to_string(first) + "\r\n:" + std::to_string(last) +
               "\r\n*2\r\n$1\r\nh\r\n:" + std::to_string(port) + "\r\n";
    };
    CHECK(slots("*2\r\n" + entry(0, 5, 1) + entry(6, 16'383, 2)).value().at(1).nodes.at(0).endpoint.text() == "h:2");
    CHECK(!slots("*2\r\n" + entry(0, 5, 1) + entry(5, 6, 2)));
    for (const std::string& wrong : {entry(-1, 5, 1), entry(6, 5, 1), entry(0, 16'384, 1), entry(0, 5, 70'000)})
        CHECK(!slots("*1\r\n" + wrong));
    CHECK(!slots("*1\r\n*3\r\n:0\r\n:5\r\n*1\r\n$1\r\nh\r\n")); // a node without a port
    const auto target = [](const char* text) { return parse_redirection({.type = Reply::Type::error, .text = text}); };
    CHECK(target("MOVED 1 ::1:6379") == remote::detail::Endpoint{"::1", "6379"});
    for (const char* wrong : {"MOVED", "MOVED 1 host", "ASK 1 host:0", "ASK 1 host:12x"}) CHECK(!target(wrong));
}

TEST_CASE("a reply parses the same however the network fragments it") {
    const std::string text = "*3\r\n:-7\r\n$5\r\na\r\nbc\r\n*2\r\n$-1\r\n+fine\r\n";
    for (std::size_t cut = 1; cut < text.size(); ++cut) {
        ReplyReader reader;
        REQUIRE(reader.feed(Bytes(text).substr(0, cut)));
        REQUIRE(reader.next() == false);
        REQUIRE(reader.feed(Bytes(text).substr(cut)));
        REQUIRE(reader.next() == true);
        const Reply& reply = reader.reply();
        REQUIRE(reply.type == Reply::Type::array);
        REQUIRE(reply.elements.size() == 3);
        CHECK(reply.elements[0].integer == -7);
        CHECK(reply.elements[1].text == "a\r\nbc");
        CHECK(reply.elements[2].elements[0].type == Reply::Type::nil);
        CHECK(reply.elements[2].elements[1].text == "fine");
    }
}

TEST_CASE("a reply inherits no state from the previous reply") {
    ReplyReader reader; // WAITAOF says that the write is on the primary's disk, and then WAIT that no replica has it
    REQUIRE(reader.feed("*2\r\n:1\r\n:0\r\n:0\r\n"));
    REQUIRE(reader.next() == true);
    CHECK(reader.reply().elements.size() == 2);
    REQUIRE(reader.next() == true);
    CHECK(reader.reply().integer == 0);
    CHECK(reader.reply().elements.empty());
}

TEST_CASE("replies that no Redis server would send are rejected without using memory") {
    for (const char* text : {"*2000000000\r\n", "*2000000\r\n", "HTTP/1.1 400 Bad Request\r\n", "$x\r\n"}) {
        ReplyReader reader;
        REQUIRE(reader.feed(text));
        CHECK(!reader.next());
    }
    const std::uint64_t seed = test_seed();
    CAPTURE(seed);
    std::mt19937_64 random(seed);
    for (int n = 0; n < 20'000; ++n) {
        ReplyReader reader;
        for (int part = 0; part < 3; ++part) {
            const std::string text = random_text(random, "$*:+-0123\r\n\n\r,#_%~>(=", 20);
            if (!reader.feed(text)) break;
            std::optional<bool> next = reader.next();
            while (next && *next) next = reader.next();
            if (!next) break;
        }
    }
}

TEST_CASE("rows with the same partition key share a slot and distinct keys get distinct names") {
    const std::uint64_t seed = test_seed();
    CAPTURE(seed);
    std::mt19937_64 random(seed);
    std::map<std::string, std::string> key_of_name;
    for (int n = 0; n < 20'000; ++n) {
        const std::string partition = random_text(random, "{}\\)(a", 4);
        const std::string key = row_key(partition, random_text(random, "{}\\)(a", 4));
        const std::string name = name_of("shop/", key);
        REQUIRE(key_of_name.emplace(name, key).first->second == key);
        REQUIRE(key_of("shop/", name) == key);
        REQUIRE(slot_of(name) == slot_of(name_of("shop/", row_key(partition, "x"))));
    }
    CHECK(name_of("shop/", "{ann}.cart") == "shop/{ann}.cart");
    CHECK(name_of("shop/", map_catalogue_key) == "shop/" + std::string(map_catalogue_key));
    CHECK(!key_of("shop/", "shops"));
}

TEST_CASE("an endpoint has a host and a port") {
    using remote::detail::Endpoint;
    CHECK(Endpoint::parse("db.example.org:6379").value() == Endpoint{"db.example.org", "6379"});
    CHECK(Endpoint::parse("[::1]:6379").value() == Endpoint{"::1", "6379"});
    CHECK(Endpoint::parse("[::1]:6379").value().text() == "[::1]:6379");
    CHECK(Endpoint::split(":6379") == Endpoint{"", "6379"}); // in answers of servers
    for (const char* text : {"", "db", "db:", ":6379", "db:http", "db:123456", "redis://db:6379"})
        CHECK(Endpoint::parse(text).error() == Errc::invalid_option);
}

TEST_CASE("no error message contains the arguments of a command") {
    const Reply reply{.type = Reply::Type::error,
                      .text = "ERR unknown command 'AUTH', with args beginning with: 'ann' 'hush' "};
    CHECK(server_failure("put", reply).error().message() == "put: input/output error: ERR unknown command 'AUTH'");
}
