// A Redis Cluster on loopback, or a single Redis server, for tests.
#pragma once

#include "../server_process.hpp"
#include "../server_request.hpp"
#include <iterator>
#include <map>
#include <optional>
#include <sstream>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

struct RedisServersOptions {
    std::size_t masters = 3;
    std::size_t replicas = 1; // of each master
    bool cluster = true;      // false: servers that do not know each other
    bool tls = false;         // clients may use TLS, at tls_endpoints(); see certificate()
    std::string password{};   // of the user "default"; empty: nobody logs in
    // After so long without an answer a node has failed, and its replica takes over. This would also happen to a server
    // that waits for the processor, so only tests of failing servers have a short time.
    int node_timeout_ms = 60'000;
    std::vector<std::string> settings{}; // more lines of the configuration, such as "maxmemory 10mb"
    uid_t first_user = 0;                // of ServerProcesses::give_users()
};

// Nodes are numbered from 0: first the masters, then their replicas in the same order. The constructor waits until the
// cluster serves all slots and the replicas have their copies; it throws with the end of a log if that fails.
class RedisServers {
public:
    using Options = RedisServersOptions;

    // If not, it says that a test is skipped.
    static bool installed() { return is_installed("redis-server"); }

    explicit RedisServers(Options options = {}) : options_(std::move(options)) {
        processes_.give_users(options_.first_user);
        if (options_.tls) certificate_.emplace(processes_);
        for (std::size_t n = 0; n < options_.masters * (1 + options_.replicas); ++n) {
            const std::string host = server_host(n);
            nodes_.push_back({{host, free_port()}, options_.tls ? free_port() : std::uint16_t{0}, free_port()});
        }
        for (std::size_t n = 0; n < size(); ++n) start(n);
        for (std::size_t n = 0; n < size(); ++n)
            processes_.wait_for(n, [&] { return ask(n, "PING").starts_with("PONG"); });
        if (options_.cluster) form_cluster();
    }

    std::size_t size() const noexcept { return nodes_.size(); }
    const ServerAddress& address(std::size_t n) const { return nodes_[n].clients; }
    std::vector<std::string> endpoints() const {
        std::vector<std::string> all;
        for (const Node& node : nodes_) all.push_back(node.clients.text());
        return all;
    }
    std::vector<std::string> tls_endpoints() const {
        std::vector<std::string> all;
        for (const Node& node : nodes_) all.push_back(ServerAddress{node.clients.host, node.tls_port}.text());
        return all;
    }
    const TestCertificate& certificate() const { return *certificate_; }
    ServerProcesses& processes() noexcept { return processes_; }

    void kill(std::size_t n) { processes_.kill(n); }
    void pause(std::size_t n) { processes_.pause(n); }
    void resume(std::size_t n) { processes_.resume(n); }
    // Starts a node that was killed, with its files. Does not wait for it.
    void start(std::size_t n) {
        const Node& node = nodes_[n];
        std::vector<std::string> command{"redis-server",
                                         "--port",
                                         std::to_string(node.clients.port),
                                         "--bind",
                                         node.clients.host,
                                         "--dir",
                                         processes_.directory_of(n),
                                         "--protected-mode",
                                         "no",
                                         "--appendonly",
                                         "yes",
                                         "--appendfsync",
                                         "no",
                                         "--save",
                                         "",
                                         "--repl-diskless-sync-delay",
                                         "0",
                                         "--enable-debug-command",
                                         "yes"};
        const auto set = [&](const std::string& name, const std::string& value) {
            command.push_back("--" + name);
            command.push_back(value);
        };
        if (options_.cluster) {
            set("cluster-enabled", "yes");
            set("cluster-port", std::to_string(node.bus_port));
            // While they get to know each other, they ask each other more often, and none takes over.
            set("cluster-node-timeout", std::to_string(formed_ ? options_.node_timeout_ms : 1'000));
            set("cluster-replica-no-failover", formed_ ? "no" : "yes");
            set("bind-source-addr", node.clients.host);
        }
        if (options_.tls) {
            set("tls-port", std::to_string(node.tls_port));
            set("tls-cert-file", certificate_->certificate_file);
            set("tls-key-file", certificate_->key_file);
            set("tls-ca-cert-file", certificate_->certificate_file);
            set("tls-auth-clients", "no");
            if (options_.cluster) set("tls-cluster", "yes"); // so that clients are sent to the ports with TLS
        }
        if (!options_.password.empty()) {
            set("requirepass", options_.password);
            set("masterauth", options_.password);
        }
        for (const std::string& setting : options_.settings) {
            const std::size_t space = setting.find(' ');
            set(setting.substr(0, space), setting.substr(space + 1));
        }
        processes_.start(n, std::move(command));
    }

    // The answer to one command, which must be a string or a number; empty if the node does not answer.
    std::string ask(std::size_t n, const std::string& command) const {
        return redis_request(nodes_[n].clients, options_.password, command);
    }
    bool is_master(std::size_t n) const { return ask(n, "INFO replication").find("role:master") != std::string::npos; }
    std::vector<std::size_t> masters() const {
        std::vector<std::size_t> found;
        for (std::size_t n = 0; n < size(); ++n)
            if (is_master(n)) found.push_back(n);
        return found;
    }
    // Whether all nodes run, see a whole cluster, and each replica has a copy of its master.
    bool is_healthy() const {
        std::size_t masters = 0;
        for (std::size_t n = 0; n < size(); ++n) {
            if (ask(n, "CLUSTER INFO").find("cluster_state:ok") == std::string::npos) return false;
            const std::string nodes = ask(n, "CLUSTER NODES");
            if (nodes.find(",fail") != std::string::npos) return false; // "nofailover" is no failure
            const std::string role = ask(n, "INFO replication");
            if (role.find("role:master") != std::string::npos)
                masters += 1;
            else if (role.find("master_link_status:up") == std::string::npos)
                return false;
        }
        return masters == options_.masters;
    }
    void wait_until_healthy() {
        if (wait_until([&] { return is_healthy(); })) return;
        throw std::runtime_error("the cluster is not healthy; the end of a log:\n" + processes_.end_of_log(0));
    }

    // Who has the slots of a master: its address and epoch, which a failover changes. By the first slot.
    std::map<std::size_t, std::string> owners() const {
        std::map<std::size_t, std::string> owners;
        std::istringstream lines(ask(0, "CLUSTER NODES"));
        for (std::string line; std::getline(lines, line);) { // id address flags master ping pong epoch link slots
            std::istringstream words(line);
            std::vector<std::string> word{std::istream_iterator<std::string>(words), {}};
            if (word.size() > 8) owners[std::stoul(word[8])] = word[1] + " " + word[6];
        }
        return owners;
    }

    // Waits until each replica has all that its master has written before this call.
    void wait_for_copies() const {
        std::map<std::string, std::uint64_t> written; // by the port
        for (std::size_t n = 0; n < size(); ++n)
            written[std::to_string(address(n).port)] = std::stoull(replication(n, "master_repl_offset:"));
        for (std::size_t n = 0; n < size(); ++n) {
            const auto master = written.find(replication(n, "master_port:"));
            if (master == written.end()) continue;
            if (!wait_until([&] { return std::stoull(replication(n, "master_repl_offset:")) >= master->second; }))
                throw std::runtime_error("a replica does not follow");
        }
    }

private:
    // A value in the answer to INFO, or "0".
    std::string replication(std::size_t n, const std::string& name) const {
        const std::string answer = ask(n, "INFO replication");
        const std::size_t found = answer.find("\n" + name);
        if (found == std::string::npos) return "0";
        const std::size_t begin = found + 1 + name.size();
        return answer.substr(begin, answer.find('\r', begin) - begin);
    }

    struct Node {
        ServerAddress clients;
        std::uint16_t tls_port = 0;
        std::uint16_t bus_port = 0;
    };

    void tell(std::size_t n, const std::string& command) const {
        const std::string answer = ask(n, command);
        if (answer != "OK\r\n") throw std::runtime_error(command + ": " + answer);
    }

    void form_cluster() {
        for (std::size_t n = 0; n < size(); ++n) tell(n, "CLUSTER SET-CONFIG-EPOCH " + std::to_string(n + 1));
        for (std::size_t n = 0; n < options_.masters; ++n) {
            const std::size_t begin = 16'384 * n / options_.masters;
            const std::size_t end = 16'384 * (n + 1) / options_.masters;
            tell(n, "CLUSTER ADDSLOTSRANGE " + std::to_string(begin) + " " + std::to_string(end - 1));
        }
        std::vector<std::string> ids;
        for (std::size_t n = 0; n < size(); ++n) ids.push_back(ask(n, "CLUSTER MYID").substr(0, 40));
        // On a busy machine they may meet in vain.
        if (!wait_until([&] { return meet(ids); })) throw std::runtime_error("the nodes do not meet");
        for (std::size_t n = options_.masters; n < size(); ++n) {
            const std::string replicate = "CLUSTER REPLICATE " + ids[n % options_.masters];
            // The replica must have heard of its master first.
            if (!wait_until([&] { return ask(n, replicate) == "OK\r\n"; }))
                throw std::runtime_error(replicate + ": " + ask(n, replicate));
        }
        wait_until_healthy();
        formed_ = true;
        for (std::size_t n = 0; n < size(); ++n) {
            tell(n, "CONFIG SET cluster-node-timeout " + std::to_string(options_.node_timeout_ms));
            tell(n, "CONFIG SET cluster-replica-no-failover no");
        }
    }
    // Introduces the first node to those that it does not know. Returns whether it knows them all.
    bool meet(const std::vector<std::string>& ids) const {
        const std::string known = ask(0, "CLUSTER NODES");
        bool all = true;
        for (std::size_t n = 1; n < size(); ++n) {
            if (known.find(ids[n]) != std::string::npos) continue;
            const std::uint16_t port = options_.tls ? nodes_[n].tls_port : nodes_[n].clients.port;
            tell(0, "CLUSTER MEET " + nodes_[n].clients.host + " " + std::to_string(port) + " " +
                        std::to_string(nodes_[n].bus_port));
            all = false;
        }
        return all;
    }

    Options options_;
    ServerProcesses processes_{};
    std::optional<TestCertificate> certificate_{};
    std::vector<Node> nodes_{};
    bool formed_ = false;
};

} // namespace kvilt
