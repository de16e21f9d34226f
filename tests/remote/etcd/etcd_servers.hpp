// An etcd cluster on loopback, for tests.
#pragma once

#include "../server_process.hpp"
#include "../server_request.hpp"
#include <optional>
#include <string>
#include <vector>

namespace kvilt {

struct EtcdServersOptions {
    std::size_t members = 3;
    bool tls = false;                 // clients must use TLS; see certificate()
    bool client_certificates = false; // and show the certificate, too
    std::string root_password{};      // of the user "root"; empty: nobody logs in
    std::uint64_t quota_bytes = 0;    // of the database; 0: etcd's default
    int heartbeat_ms = 100;
    int election_ms = 1000;
    uid_t first_user = 0; // of ServerProcesses::give_users()
};

// Members are numbered from 0. The constructor waits until they answer; it throws with the end of a log if they do not.
class EtcdServers {
public:
    using Options = EtcdServersOptions;

    // If not, it says that a test is skipped.
    static bool installed() { return is_installed("etcd"); }

    explicit EtcdServers(Options options = {}) : options_(std::move(options)) {
        processes_.give_users(options_.first_user);
        if (options_.tls) certificate_.emplace(processes_);
        for (std::size_t n = 0; n < options_.members; ++n) {
            const std::string host = server_host(n);
            members_.push_back({{host, free_port()}, {host, free_port()}, {host, free_port()}});
        }
        for (std::size_t n = 0; n < size(); ++n) start(n);
        wait_until_healthy();
        if (!options_.root_password.empty()) {
            etcdctl({"user", "add", "root:" + options_.root_password});
            etcdctl({"user", "grant-role", "root", "root"});
            etcdctl({"auth", "enable"});
        }
    }

    std::size_t size() const noexcept { return options_.members; }
    const ServerAddress& address(std::size_t n) const { return members_[n].clients; }
    std::vector<std::string> endpoints() const {
        std::vector<std::string> all;
        for (const Member& member : members_) all.push_back(member.clients.text());
        return all;
    }
    const ServerAddress& metrics(std::size_t n) const { return members_[n].metrics; }
    const TestCertificate& certificate() const { return *certificate_; }
    ServerProcesses& processes() noexcept { return processes_; }

    void set_quota(std::uint64_t bytes) { options_.quota_bytes = bytes; } // from the next start()
    void kill(std::size_t n) { processes_.kill(n); }
    void pause(std::size_t n) { processes_.pause(n); }
    void resume(std::size_t n) { processes_.resume(n); }
    // Starts a member that was killed, with its files. Does not wait for it.
    void start(std::size_t n) {
        const Member& member = members_[n];
        const std::string scheme = options_.tls ? "https://" : "http://";
        std::string cluster;
        for (std::size_t other = 0; other < size(); ++other)
            cluster += (other == 0 ? "m" : ",m") + std::to_string(other) + "=http://" + members_[other].peers.text();
        std::vector<std::string> command{"etcd",
                                         "--name=m" + std::to_string(n),
                                         "--data-dir=" + processes_.directory_of(n) + "/data",
                                         "--listen-client-urls=" + scheme + member.clients.text(),
                                         "--advertise-client-urls=" + scheme + member.clients.text(),
                                         "--listen-peer-urls=http://" + member.peers.text(),
                                         "--initial-advertise-peer-urls=http://" + member.peers.text(),
                                         "--initial-cluster=" + cluster,
                                         "--listen-metrics-urls=http://" + member.metrics.text(),
                                         "--heartbeat-interval=" + std::to_string(options_.heartbeat_ms),
                                         "--election-timeout=" + std::to_string(options_.election_ms),
                                         "--quota-backend-bytes=" + std::to_string(options_.quota_bytes),
                                         "--logger=zap"};
        if (options_.tls) {
            command.push_back("--cert-file=" + certificate_->certificate_file);
            command.push_back("--key-file=" + certificate_->key_file);
            if (options_.client_certificates) {
                command.push_back("--client-cert-auth");
                command.push_back("--trusted-ca-file=" + certificate_->certificate_file);
            }
        }
        processes_.start(n, std::move(command));
    }
    // Waits until the member knows a leader and can read what a majority has.
    void wait_until_healthy(std::size_t n) {
        processes_.wait_for(n, [&] { return is_healthy(n); });
    }
    void wait_until_healthy() {
        for (std::size_t n = 0; n < size(); ++n) wait_until_healthy(n);
    }

    bool is_healthy(std::size_t n) const {
        return http_get(members_[n].metrics, "/health").find("\"true\"") != std::string::npos;
    }
    // The member that says that it leads; none during an election. A leader that was cut off may still say so, too.
    std::optional<std::size_t> leader() const {
        for (std::size_t n = 0; n < size(); ++n)
            if (http_get(members_[n].metrics, "/metrics").find("\netcd_server_is_leader 1\n") != std::string::npos)
                return n;
        return std::nullopt;
    }

    std::size_t wait_for_leader() const {
        std::optional<std::size_t> found;
        if (!wait_until([&] { return (found = leader()).has_value(); })) throw std::runtime_error("no member leads");
        return *found;
    }

    // These two are for a cluster of one member. The restored cluster keeps its ID unless `token` is another one.
    void save_backup() { etcdctl({"snapshot", "save", processes_.directory() + "/backup"}); }
    void restore_backup(const std::string& token = "etcd-cluster") {
        kill(0);
        const std::string data = processes_.directory_of(0) + "/data";
        const std::string peers = "http://" + members_[0].peers.text();
        processes_.run({"rm", "-rf", data});
        etcdctl({"snapshot", "restore", processes_.directory() + "/backup", "--data-dir=" + data, "--name=m0",
                 "--initial-cluster=m0=" + peers, "--initial-advertise-peer-urls=" + peers,
                 "--initial-cluster-token=" + token});
        start(0);
        wait_until_healthy();
    }

    // Runs etcd's own client, before users are needed. Throws if it fails.
    void etcdctl(const std::vector<std::string>& arguments) {
        std::vector<std::string> command{"env", "ETCDCTL_API=3", "etcdctl", "--command-timeout=60s",
                                         "--dial-timeout=60s"};
        command.push_back(std::string("--endpoints=") + (options_.tls ? "https://" : "http://") + address(0).text());
        if (options_.tls) {
            command.push_back("--cacert=" + certificate_->certificate_file);
            command.push_back("--cert=" + certificate_->certificate_file);
            command.push_back("--key=" + certificate_->key_file);
        }
        command.insert(command.end(), arguments.begin(), arguments.end());
        processes_.run(command);
    }

private:
    struct Member {
        ServerAddress clients;
        ServerAddress peers;
        ServerAddress metrics;
    };

    Options options_;
    ServerProcesses processes_{};
    std::optional<TestCertificate> certificate_{};
    std::vector<Member> members_{};
};

} // namespace kvilt
