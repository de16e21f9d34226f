// Change data capture (CDC): a shop process owns the store and streams its change feed over a socket to a cache in
// another process. The shop is killed repeatedly, and after each restart the feed resumes from the cache's position.
#include <kvilt/change_feed.hpp>
#include <kvilt/kvilt.hpp>

#include "../expect.hpp"
#include <csignal>
#include <filesystem>
#include <map>
#include <sys/socket.h>
#include <sys/wait.h>
#include <thread>
#include <unistd.h>

using namespace std::chrono_literals;

// Sends and receives strings between two processes.
class Connection {
public:
    explicit Connection(int socket) : socket_(socket) {}

    // Returns false if the peer has closed the connection.
    bool send(std::string_view text) {
        const std::uint64_t bytes = text.size();
        return ::send(socket_, &bytes, sizeof bytes, MSG_NOSIGNAL) == sizeof bytes &&
               (text.empty() || ::send(socket_, text.data(), bytes, MSG_NOSIGNAL) == static_cast<ssize_t>(bytes));
    }
    bool send(std::string_view word, std::string_view text) { return send(word) && send(text); }
    bool receive(std::string& text) {
        std::uint64_t bytes = 0;
        if (!read(&bytes, sizeof bytes)) return false;
        text.resize(bytes);
        return read(text.data(), bytes);
    }

private:
    bool read(void* to, std::size_t bytes) {
        return bytes == 0 || ::recv(socket_, to, bytes, MSG_WAITALL) == static_cast<ssize_t>(bytes);
    }

    int socket_;
};

// Sends each of the commit's changes, tagged with its kind, followed by the commit's position.
bool send(Connection& cache, const kvilt::Commit& commit) {
    for (const kvilt::Change& change : commit) {
        if (!cache.send(change.value ? "put" : change.erased_up_to ? "erase range" : "erase", change.key)) return false;
        if (change.value && !cache.send(*change.value)) return false;
        if (change.erased_up_to && !cache.send(*change.erased_up_to)) return false;
    }
    return cache.send("position", commit.position());
}

// The process that owns the store. It records sales and streams the changes to the cache.
[[noreturn]] void run_shop(Connection cache) {
    auto shop = kvilt::Database::open("shop", {.change_feed = true}).value();
    std::thread sales([&shop] {
        for (int n = 0;; ++n) {
            kvilt::Batch sale;
            sale.put("in stock/" + std::to_string(n % 50), std::to_string(n));
            sale.put("last sale", std::to_string(n));
            sale.put("sales/" + std::to_string(n), "one");
            if (n % 7 == 0) sale.erase("in stock/" + std::to_string(n * 3 % 50));
            shop.apply(sale).value();
            if (n % 200 == 199) shop.erase_range(kvilt::prefix("sales/")).value(); // drops old sales records
            if (n % 100 == 0) std::this_thread::sleep_for(1ms);
        }
    });
    std::string position;
    cache.receive(position);
    const auto copy = [&](const kvilt::Commit& commit) { send(cache, commit); };
    auto feed = kvilt::subscribe(shop, position);
    const auto start_over = [&] {
        cache.send("begin anew", "");
        feed = kvilt::copy_and_subscribe(shop, copy);
    };
    if (position.empty() || (!feed && feed.error() == kvilt::Errc::history_unavailable)) start_over();
    for (int commits = 0; commits < 1'000;) {
        const auto commit = feed.value().next(1s);
        if (!commit.ok() && commit.error() == kvilt::Errc::history_unavailable)
            start_over();
        else if (commit.value() && send(cache, *commit.value()))
            ++commits;
    }
    for (;;) std::raise(SIGKILL); // crash while the sales thread is still writing
}

// The cache, which lives in a process that has no access to the store.
class Cache {
public:
    // Receives changes until the shop disconnects. A commit is applied only once its position has arrived.
    void follow(Connection shop) {
        shop.send(position_);
        std::vector<Received> changes;
        for (std::string word, text; shop.receive(word) && shop.receive(text);) {
            if (word == "begin anew") {
                values_.clear();
                position_.clear();
            } else if (word == "put") {
                if (!shop.receive(changes.emplace_back(text).value.emplace())) return;
            } else if (word == "erase range") {
                if (!shop.receive(changes.emplace_back(text).erased_up_to.emplace())) return;
            } else if (word == "erase") {
                changes.emplace_back(text);
            } else {
                for (const Received& one : std::exchange(changes, {})) apply({one.key, one.value, one.erased_up_to});
                position_ = text;
            }
        }
    }

    void apply(const kvilt::Change& change) {
        const std::string key(change.key);
        if (change.value) {
            values_[key] = *change.value;
        } else if (change.erased_up_to) { // erase_range(): [key, end), where an empty `end` means no upper bound
            const std::string end(*change.erased_up_to);
            values_.erase(values_.lower_bound(key), end.empty() ? values_.end() : values_.lower_bound(end));
        } else {
            values_.erase(key);
        }
    }

    const auto& values() const { return values_; }
    const std::string& position() const { return position_; }

private:
    struct Received {
        std::string key;
        std::optional<std::string> value{};
        std::optional<std::string> erased_up_to{};
    };

    std::map<std::string, std::string> values_;
    std::string position_;
};

int main() {
    std::filesystem::remove_all("shop");
    Cache cache;
    for (int run = 0; run < 3; ++run) {
        int ends[2];
        expect(::socketpair(AF_UNIX, SOCK_STREAM, 0, ends) == 0, "the cache is connected to the shop");
        const pid_t child = ::fork(); // safe, because this process has no store open
        if (child == 0) {
            ::close(ends[0]);
            run_shop(Connection(ends[1]));
        }
        ::close(ends[1]);
        cache.follow(Connection(ends[0]));
        ::close(ends[0]);
        int status = 0;
        ::waitpid(child, &status, 0);
        expect(WIFSIGNALED(status) && WTERMSIG(status) == SIGKILL, "the shop was killed while writing");
    }

    // The shop was killed before it had sent all of its commits, so the cache catches up from its last position.
    auto shop = kvilt::Database::open("shop").value(); // the feed stays on
    auto feed = kvilt::subscribe(shop, cache.position()).value();
    while (const auto commit = feed.next().value())
        for (const kvilt::Change& change : *commit) cache.apply(change);
    std::size_t same = 0;
    for (const auto& [key, value] : shop.scan(kvilt::all())) same += cache.values().at(std::string(key)) == value;
    expect(same == cache.values().size() && same > 30, "the cache matches the store");
}
