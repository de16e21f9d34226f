// Client threads that use a store while its servers fail, and record the responses.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/testing/detail/checkers/operations.hpp>
#include <kvilt/testing/detail/sim/random.hpp>

#include <atomic>
#include <chrono>
#include <cstdint>
#include <cstdlib>
#include <string>
#include <thread>
#include <utility>
#include <vector>

namespace faults {

using namespace kvilt;
using namespace kvilt::testing;
using sim::detail::Operation;
using Outcome = Operation::Outcome;

inline std::uint64_t now_us() {
    const auto now = std::chrono::steady_clock::now().time_since_epoch();
    return static_cast<std::uint64_t>(std::chrono::duration_cast<std::chrono::microseconds>(now).count());
}

// "17 rrr": a number, and bytes that follow from it, so that a mixed value is recognized.
inline std::string value_of(sim::detail::ValueId number) {
    std::string value = std::to_string(number) + " ";
    value.append(number % 16 == 0 ? 3'000 : number % 50, static_cast<char>('a' + number % 26));
    return value;
}

struct Counts {
    std::size_t operations = 0;
    std::size_t failed = 0;     // certainly without an effect
    std::size_t unanswered = 0; // writes that may have had one
    Counts& operator+=(const Counts& more) {
        operations += more.operations;
        failed += more.failed;
        unanswered += more.unanswered;
        return *this;
    }
    std::string text() const {
        return std::to_string(operations) + " operations, " + std::to_string(failed) + " failed, " +
               std::to_string(unanswered) + " without answer";
    }
};

// Eight threads read, write, erase, and compare and set some keys, which must be absent at first. Each uses one of the
// stores, which all have the same data. They begin at once and end in finish(). No value is written twice.
template <class Store>
class Clients {
public:
    Clients(std::vector<Store>& stores, std::vector<std::string> keys, std::uint64_t seed)
        : stores_(stores), keys_(std::move(keys)), clients_(threads) {
        for (std::uint32_t n = 0; n < threads; ++n) {
            clients_[n].random = sim::detail::DeterministicRandom(mix(seed, n));
            clients_[n].thread = std::thread([this, n] { use_store(n); });
        }
    }
    Clients(const Clients&) = delete;
    Clients& operator=(const Clients&) = delete;
    ~Clients() { stop(); }

    // Lets each thread finish its operation. Returns all operations of each key.
    sim::detail::Histories finish() {
        stop();
        sim::detail::Histories all;
        for (const Client& client : clients_)
            for (const auto& [key, operation] : client.operations) all[keys_[key]].push_back(operation);
        return all;
    }

    // After finish(): an error that no fault explains, or a value that nobody has written; empty if there was none.
    std::string surprise() const {
        for (const Client& client : clients_)
            if (!client.surprise.empty()) return client.surprise;
        return {};
    }
    Counts counts() const {
        Counts all;
        for (const Client& client : clients_) all += client.counts;
        return all;
    }

private:
    static constexpr std::uint32_t threads = 8;

    struct Client {
        sim::detail::DeterministicRandom random{0};
        std::vector<std::pair<std::size_t, Operation>> operations{}; // with the number of their key
        std::string surprise{};
        Counts counts{};
        std::thread thread{};
    };

    void stop() {
        done_ = true;
        for (Client& client : clients_)
            if (client.thread.joinable()) client.thread.join();
    }

    void use_store(std::uint32_t n) {
        Client& client = clients_[n];
        std::vector<sim::detail::ValueId> seen(keys_.size(),
                                               sim::detail::no_value); // what this thread knows of each key
        for (sim::detail::ValueId next = n + 1; !done_; next += threads) {
            const std::size_t key = client.random.below(keys_.size());
            const std::uint64_t draw = client.random.below(100);
            Operation operation{.client = n, .value = next, .expected = seen[key]};
            if (draw < 45)
                operation.kind = Operation::Kind::read;
            else if (draw < 70)
                operation.kind = Operation::Kind::write;
            else
                operation.kind = draw < 75 ? Operation::Kind::erase : Operation::Kind::compare_and_set;
            operation.start_us = now_us();
            operation.outcome = perform(client, keys_[key], operation);
            operation.end_us = now_us();
            if (operation.outcome == Outcome::ok && operation.swapped) seen[key] = operation.leaves();
            if (operation.outcome == Outcome::ok && !operation.swapped) seen[key] = sim::detail::no_value;
            client.counts += {1, operation.outcome == Outcome::failed, operation.outcome == Outcome::unknown};
            client.operations.emplace_back(key, operation);
            std::this_thread::sleep_for(std::chrono::microseconds(client.random.below(3'000)));
        }
    }

    Outcome perform(Client& client, const std::string& key, Operation& operation) {
        Store& store = stores_[operation.client % stores_.size()];
        switch (operation.kind) {
        case Operation::Kind::read: {
            operation.value = sim::detail::no_value;
            const auto found = store.get(key);
            if (found.ok() && *found) {
                operation.value = std::strtoull((*found)->c_str(), nullptr, 10);
                if (**found != value_of(operation.value)) client.surprise = "nobody has written " + **found;
            }
            return outcome_of(client, found);
        }
        case Operation::Kind::write:
            return outcome_of(client, store.put(key, value_of(operation.value)));
        case Operation::Kind::erase:
            return outcome_of(client, store.erase(key));
        default: {
            const std::string desired = value_of(operation.value);
            const auto swapped = operation.expected == sim::detail::no_value
                                     ? store.put_if_absent(key, desired)
                                     : store.compare_and_set(key, value_of(operation.expected), desired);
            operation.swapped = !swapped.ok() || *swapped;
            return outcome_of(client, swapped);
        }
        }
    }

    template <class T>
    static Outcome outcome_of(Client& client, const Result<T>& result) {
        if (result.ok()) return Outcome::ok;
        if (result.error() == Errc::outcome_unknown) return Outcome::unknown;
        if (result.error() != Errc::unavailable) client.surprise = result.error().message();
        return Outcome::failed;
    }

    std::vector<Store>& stores_;
    const std::vector<std::string> keys_;
    std::atomic<bool> done_ = false;
    std::vector<Client> clients_;
};

} // namespace faults
