// A URL shortener with two typed maps in one store. One holds the links, whose hit counters are updated by several
// threads. The other is a queue of notifications for the owners of removed links. Both survive a process crash.
#include <kvilt/kvilt.hpp>

#include "../run_until_killed.hpp"
#include <filesystem>
#include <iostream>
#include <thread>

struct Link {
    std::string url;
    std::string owner;
    std::uint64_t hits = 0;
};

class Shortener {
public:
    explicit Shortener(kvilt::Database& shop)
        : shop_(shop), links_(kvilt::Map<std::string, Link>::open(shop, "links").value()),
          messages_(kvilt::Map<std::string, std::string>::open(shop, "messages").value()) {}

    // Returns false if the name is already taken.
    bool add(const std::string& name, const Link& link) { return links_.put_if_absent(name, link).value(); }

    std::optional<std::string> follow(const std::string& name) {
        std::string url;
        const auto count = [&](Link& link) { // runs atomically, so no hit is lost
            ++link.hits;
            url = link.url;
        };
        return links_.update(name, count).value() ? std::optional(url) : std::nullopt;
    }

    // Erases the link and queues the notification atomically, even if the process crashes.
    void remove(const std::string& name) {
        const std::optional<Link> link = links_.get(name).value();
        if (!link) return;
        kvilt::Batch batch;
        batch.in(links_).erase(name);
        batch.in(messages_).put(name, "dear " + link->owner + ", your link " + name + " is gone").value();
        shop_.apply(batch).value();
    }

    void send_messages() { // safe to call from several threads: each message is popped once
        while (const auto message = messages_.pop_first().value()) std::cout << message->second << '\n';
    }

    void print_beginning_with(const std::string& text) const {
        for (const auto& [name, link] : links_.query().prefix(text))
            std::cout << name << " leads to " << link.url << '\n';
    }

private:
    kvilt::Database& shop_;
    kvilt::Map<std::string, Link> links_;
    kvilt::Map<std::string, std::string> messages_;
};

void serve() {
    auto shop = kvilt::Database::open("shop").value();
    Shortener shortener(shop);
    shortener.add("docs", {"https://example.org/docs", "ann"});
    shortener.add("k3x", {"https://example.org/a/long/path", "bob"});
    expect(!shortener.add("docs", {"https://example.com", "bob"}), "a name can be taken only once");

    std::vector<std::thread> visitors;
    for (int n = 0; n < 4; ++n)
        visitors.emplace_back([&] {
            for (int visit = 0; visit < 250; ++visit) shortener.follow("docs");
        });
    for (std::thread& visitor : visitors) visitor.join();
    shortener.remove("k3x");
    expect(!shortener.follow("k3x"), "a removed link no longer resolves");
}

int main() {
    std::filesystem::remove_all("shop");
    run_until_killed(serve);

    auto shop = kvilt::Database::open("shop").value();
    Shortener shortener(shop);
    shortener.send_messages();
    shortener.print_beginning_with("d");
    const auto links = kvilt::Map<std::string, Link>::open(shop, "links").value();
    expect(links.get("docs").required().hits == 1000, "every visit was counted, and the count survived the crash");
    expect(!kvilt::Map<std::string, int>::open(shop, "links"), "opening the map with the wrong value type fails");
}
