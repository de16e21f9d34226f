// Kills, pauses and partitions the servers of a cluster, one at a time.
#pragma once

#include <kvilt/testing/detail/sim/random.hpp>

#include "private_network.hpp"
#include <chrono>
#include <string>
#include <thread>
#include <vector>

namespace faults {

// Made once for the whole process, before anything that has threads.
inline kvilt::PrivateNetwork& network() {
    static kvilt::PrivateNetwork one;
    return one;
}

enum class Fault { kill, pause, kill_all, isolate, deafen, silence, cut_one_link, mute, count_ };

// The servers must run as the users of network().
template <class Servers>
class ServerFaults {
public:
    ServerFaults(Servers& servers, std::uint64_t seed) : servers_(servers), random_(seed) {}

    // Lets `victim` fail for some time, and waits until the cluster is whole again. Returns what it did.
    std::string inject(Fault fault, std::size_t victim) {
        const auto duration = std::chrono::milliseconds(random_.between(300, 2'500));
        const std::string text = name_of(fault) + std::to_string(victim) + " for " + std::to_string(duration.count());
        switch (fault) {
        case Fault::kill:
            servers_.kill(victim);
            std::this_thread::sleep_for(duration);
            servers_.start(victim);
            break;
        case Fault::pause:
            servers_.pause(victim);
            std::this_thread::sleep_for(duration);
            servers_.resume(victim);
            break;
        case Fault::kill_all:
            for (std::size_t n = 0; n < servers_.size(); ++n) servers_.kill(n);
            std::this_thread::sleep_for(duration / 4);
            for (std::size_t n = 0; n < servers_.size(); ++n) servers_.start(n);
            break;
        default:
            network().cut(links(fault, victim));
            std::this_thread::sleep_for(duration);
            network().cut({});
        }
        servers_.wait_until_healthy();
        return text + " ms";
    }

    // One of the faults that are possible here.
    Fault any_fault() {
        const auto count = static_cast<std::uint64_t>(network().can_cut() ? Fault::count_ : Fault::isolate);
        return static_cast<Fault>(random_.below(count));
    }
    std::size_t any_server() { return random_.below(servers_.size()); }

private:
    static std::string name_of(Fault fault) {
        constexpr const char* names[] = {"kill ",   "pause ",   "kill all and ",    "isolate ",
                                         "deafen ", "silence ", "cut one link of ", "lose all answers of "};
        return names[static_cast<std::size_t>(fault)];
    }

    kvilt::PrivateNetwork::Links links(Fault fault, std::size_t victim) const {
        if (fault == Fault::mute) return {{victim, kvilt::PrivateNetwork::clients}};
        kvilt::PrivateNetwork::Links links;
        for (std::size_t n = 0; n < servers_.size(); ++n) {
            if (n == victim || (fault == Fault::cut_one_link && n != (victim + 1) % servers_.size())) continue;
            if (fault != Fault::deafen) links.emplace_back(victim, n);
            if (fault != Fault::silence) links.emplace_back(n, victim);
        }
        return links;
    }

    Servers& servers_;
    kvilt::testing::sim::detail::DeterministicRandom random_;
};

} // namespace faults
