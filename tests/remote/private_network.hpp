// A private network in which a test can cut connections between its servers without affecting other processes.
#pragma once

#include "server_process.hpp"
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <net/if.h>
#include <optional>
#include <sched.h>
#include <string>
#include <sys/ioctl.h>
#include <utility>
#include <vector>

namespace kvilt {

// Moves this process into a network namespace of its own, which only has loopback. Each server must run as the user
// `first_user` + its number, and have the address of server_host() with this number: so the firewall knows who sends,
// and to whom. Create it before all other threads, once. Without the rights for it (root, in many containers more) the
// process stays where it is, and can_cut() is false.
class PrivateNetwork {
public:
    static constexpr uid_t first_user = 64'000;

    PrivateNetwork() {
        if (::geteuid() != 0 || !is_installed("nft") || !is_installed("ip") || ::unshare(CLONE_NEWNET) != 0) {
            std::fprintf(stderr, "no network is cut: this needs root, nft, ip and unshare(CLONE_NEWNET)\n");
            return;
        }
        start_loopback();
        tools_.emplace();
        try {
            tools_->run({"nft", "add table ip cuts; add chain ip cuts out { type filter hook output priority 0; }"});
            // A server's connections begin at its own address, or answers to it could not be told from others.
            for (std::size_t n = 0; n < servers_max; ++n) {
                const std::string user = std::to_string(first_user + n);
                const std::string table = std::to_string(100 + n);
                tools_->run(
                    {"ip", "route", "add", "local", "127.0.0.0/8", "dev", "lo", "src", server_host(n), "table", table});
                tools_->run({"ip", "rule", "add", "pref", table, "uidrange", user + "-" + user, "lookup", table});
            }
            tools_->run({"ip", "rule", "add", "pref", "200", "lookup", "local"});
            tools_->run({"ip", "rule", "del", "pref", "0"});
            can_cut_ = true;
        } catch (const std::exception& error) {
            std::fprintf(stderr, "no network is cut: %s\n", error.what());
        }
    }

    bool can_cut() const noexcept { return can_cut_; }
    // For the options of the servers.
    uid_t user_of_servers() const noexcept { return can_cut_ ? first_user : 0; }

    static constexpr std::size_t clients = 1'000; // as the end of a link: all programs but the servers
    using Links = std::vector<std::pair<std::size_t, std::size_t>>; // from one server to another

    // From now on, what a server sends over these links is lost. Those that were cut before are whole again.
    void cut(const Links& links) {
        if (!can_cut_) return;
        std::string rules = "flush chain ip cuts out";
        for (const auto& [from, to] : links)
            rules += "; add rule ip cuts out meta skuid " + std::to_string(first_user + from) + " ip daddr " +
                     (to == clients ? "127.0.0.1" : server_host(to)) + " drop";
        tools_->run({"nft", rules});
    }

private:
    static constexpr std::size_t servers_max = 8;

    static void start_loopback() {
        const int socket = ::socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
        ifreq request{};
        std::strcpy(request.ifr_name, "lo");
        request.ifr_flags = IFF_UP;
        ::ioctl(socket, SIOCSIFFLAGS, &request);
        ::close(socket);
    }

    bool can_cut_ = false;
    std::optional<ServerProcesses> tools_{};
};

} // namespace kvilt
