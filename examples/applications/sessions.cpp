// A session store for a multithreaded web server. A TTL expires each session 30 minutes after its last request, so the
// program needs no cleanup code. The server is killed, and the sessions survive the restart.
#include <kvilt/kvilt.hpp>

#include "run_until_killed.hpp"
#include <filesystem>
#include <random>
#include <thread>
#include <vector>

using namespace std::chrono_literals;

using WebStore = kvilt::Store<kvilt::memtable::Art<kvilt::threads::Many>, kvilt::log::Mapped, kvilt::table::Lsm<>,
                              kvilt::partition::Single, kvilt::replication::None, kvilt::conflict::Expiring>;

struct Session {
    std::string user;
    std::uint64_t requests = 0;
};

class Sessions {
public:
    explicit Sessions(WebStore& store)
        : sessions_(kvilt::Map<std::string, Session>::open(store, "sessions").value()),
          failures_(kvilt::Map<std::string, int>::open(store, "failures").value()) {}

    // Returns the token of a new session. Three wrong passwords lock the user out for a short time.
    std::optional<std::string> log_in(const std::string& user, const std::string& password) {
        if (failures_.get(user).value().value_or(0) >= 3) return std::nullopt;
        if (password != "secret") {
            const bool first = failures_.put_if_absent(user, 1, {.expires_in = 200ms}).value();
            if (!first) failures_.update(user, [](int& count) { ++count; }).value(); // keeps the existing TTL
            return std::nullopt;
        }
        const std::string token = std::to_string(std::random_device()()) + std::to_string(std::random_device()());
        sessions_.put(token, {user}, {.expires_in = 30min}).value();
        return token;
    }

    // Each request renews the session's TTL. Returns false if the session has expired.
    bool serve(const std::string& token) {
        const auto count = [](Session& session) { ++session.requests; };
        return sessions_.update(token, count, {.expires_in = 30min}).value();
    }

    void log_out(const std::string& token) { sessions_.erase(token).value(); }

    auto all() const { return sessions_.scan(); }
    auto ttl(const std::string& token) const { return sessions_.ttl(token).value(); }

private:
    kvilt::Map<std::string, Session, WebStore> sessions_;
    kvilt::Map<std::string, int, WebStore> failures_;
};

void serve() {
    auto store = WebStore::open("web").value();
    Sessions sessions(store);
    std::vector<std::thread> threads;
    for (const char* user : {"ann", "bob", "carl", "dora"})
        threads.emplace_back([&sessions, user] {
            const std::string token = sessions.log_in(user, "secret").value();
            for (int request = 0; request < 250; ++request) sessions.serve(token);
        });
    for (std::thread& thread : threads) thread.join();
}

int main() {
    std::filesystem::remove_all("web");
    run_until_killed(serve);

    auto store = WebStore::open("web").value();
    Sessions sessions(store);
    std::vector<std::string> tokens;
    std::uint64_t requests = 0;
    for (const auto& [token, session] : sessions.all()) {
        tokens.push_back(token);
        requests += session.requests;
    }
    expect(tokens.size() == 4 && requests == 1'000, "the sessions survived the crash");
    expect(*sessions.ttl(tokens.front()) <= 30min, "their TTLs survived too");
    sessions.log_out(tokens.front());
    expect(!sessions.serve(tokens.front()), "logging out ends the session");

    for (int attempt = 0; attempt < 3; ++attempt) sessions.log_in("eve", "guess");
    expect(!sessions.log_in("eve", "secret"), "three wrong passwords lock the user out");
    std::this_thread::sleep_for(250ms);
    expect(sessions.log_in("eve", "secret").has_value(), "the lockout expires");
}
