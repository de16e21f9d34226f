// The slot map: which server owns each hash slot. A standalone server owns them all. See the Redis Cluster
// Specification at redis.io.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/remote/redis/identity.hpp>
#include <kvilt/detail/remote/redis/server.hpp>
#include <kvilt/detail/remote/redis/server_error.hpp>

#include <algorithm>
#include <array>
#include <atomic>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

// Thread-safe. Servers are never forgotten, so pointers to them stay valid.
//
// The first server that responds defines the identity of the deployment.
//
// Invariants:
//   1. connect() returns a connection only after its server has matched that identity on that same connection.
//   2. A slot map is accepted only from a matching server.
//   3. Each matching server replaces the identity with its own, so the client tracks gradual membership changes.
//   4. Unless eviction is allowed, a connection is not verified if its server reports an eviction policy. This includes
//      replicas, because their connections stay in use after a promotion.
class Cluster {
public:
    Cluster(std::vector<Endpoint> endpoints, Access access, const Options& options)
        : access_(std::move(access)), endpoints_(std::move(endpoints)), check_(options.identity_check),
          allow_eviction_(options.allow_eviction) {}

    // Returns a verified connection. On error, no user command has been sent. Fails with Errc::unavailable if the
    // server is unreachable or unrelated to this store's servers, and with Errc::io if the server rejects the user or
    // presents an untrusted certificate. Fails with Errc::incompatible if the server evicts keys (invariant 4).
    Result<Lease> connect(Server& server, bool replica_reads, const TimeLimit& until) {
        KVILT_TRY_ASSIGN(connection, server.connect(replica_reads, until));
        if (!connection->is_verified()) [[unlikely]]
            KVILT_TRY(verify(*connection, server, until));
        return connection;
    }

    // Fails with Errc::invalid_option unless all reachable configured endpoints belong to one deployment. Call it after
    // the first refresh().
    Result<void> check_endpoints(const TimeLimit& until) {
        if (endpoints_.size() == 1 || check_ == IdentityCheck::off) return {};
        for (const Endpoint& endpoint : endpoints_) {
            std::unique_lock lock(mutex_);
            Server& one = server(endpoint);
            lock.unlock();
            const Result<Lease> connection = one.connect(false, until);
            if (!connection || (*connection)->is_verified()) continue;
            const Result<ServerReport> report = ServerProbe(**connection, endpoint, until).run();
            if (!report) continue;
            lock.lock();
            // Compare strictly: both servers are running now, so a restart cannot explain a difference in identity.
            if (!identity_->matches(report->identity, IdentityCheck::strict))
                return failure(Errc::invalid_option, "open store",
                               endpoint.text() + " is unrelated to another server in .endpoints: list the nodes of one "
                                                 "cluster, or one primary and its replicas");
            KVILT_TRY(check_eviction(*report, one));
            (*connection)->set_verified();
        }
        return {};
    }

    // Fails with Errc::incompatible if a member evicts keys. Members that do not respond are checked at their first
    // use.
    Result<void> check_members(const TimeLimit& until) {
        if (allow_eviction_) return {};
        std::unique_lock lock(mutex_);
        const std::vector<Server*> members = members_;
        lock.unlock();
        for (Server* const member : members) {
            if (until.passed()) break;
            const Result<Lease> connection = connect(*member, false, until);
            if (!connection && connection.error() == Errc::incompatible) return std::unexpected(connection.error());
        }
        return {};
    }

    // The primary of a slot, or a null pointer if the cluster has none.
    Server* primary_of(std::size_t slot) const noexcept { return primaries_[slot].load(std::memory_order_acquire); }

    // Picks one of a slot's replicas in round-robin order, or the primary if there are none.
    Server* replica_of(std::size_t slot) {
        Server* const primary = primary_of(slot);
        const std::lock_guard lock(mutex_);
        const auto found = replicas_.find(primary);
        if (found == replicas_.end() || found->second.empty()) return primary;
        return found->second[turn_++ % found->second.size()];
    }

    // Resolves an address from a reply sent by `from`. An empty host means the host of `from`.
    Server& server(Endpoint endpoint, const Server& from) {
        if (endpoint.host.empty()) endpoint.host = from.endpoint().host;
        const std::lock_guard lock(mutex_);
        return server(std::move(endpoint));
    }

    // Records a redirection for one slot. A refresh() should follow soon, because other slots may have moved too.
    void set_primary(std::size_t slot, Server& server) noexcept {
        primaries_[slot].store(&server, std::memory_order_release);
    }

    // False for a standalone server.
    bool has_slots() const noexcept { return has_slots_.load(std::memory_order_relaxed); }

    // Incremented by each refresh(). Read it before using the slot map, and pass it to refresh() if the map was stale.
    std::uint64_t version() const noexcept { return version_.load(std::memory_order_acquire); }

    // Fetches the current slot map, unless another thread has done so since version `seen`. Tries the server `first`
    // before the others. Fails with Errc::unavailable if no server has the map, or with Errc::io and EACCES if the
    // servers reject the user.
    Result<void> refresh(std::uint64_t seen, const TimeLimit& until, Server* first = nullptr) {
        const std::unique_lock lock(refreshing_, until.end());
        if (!lock.owns_lock())
            return failure(Errc::unavailable, "fetch slot map", "another thread is still waiting for it");
        if (version() != seen) return {};
        std::optional<Error> error;
        std::vector<Server*> candidates = refresh_candidates();
        if (first != nullptr) candidates.insert(candidates.begin(), first);
        for (Server* const candidate : candidates) {
            if (until.passed()) break;
            Result<void> asked = ask(*candidate, until);
            if (asked) {
                version_.fetch_add(1, std::memory_order_acq_rel);
                return {};
            }
            if (!error || asked.error() != Errc::unavailable) error = std::move(asked).error();
        }
        if (error) return std::unexpected(std::move(*error));
        return failure(Errc::unavailable, "fetch slot map", "no server responded", os::timed_out);
    }

    std::uint64_t connections() {
        const std::lock_guard lock(mutex_);
        std::uint64_t sum = 0;
        for (const auto& [name, server] : servers_) sum += server->connections();
        return sum;
    }

private:
    using Replicas = std::map<const Server*, std::vector<Server*>>;

    // Requires mutex_.
    Server& server(Endpoint endpoint) {
        std::unique_ptr<Server>& place = servers_[endpoint.text()];
        if (place == nullptr) place = std::make_unique<Server>(std::move(endpoint), access_);
        return *place;
    }

    // Known cluster members come first, rotated on each call because one of them may be partitioned and have a stale
    // map. The configured endpoints follow, because their names may resolve to new addresses.
    std::vector<Server*> refresh_candidates() {
        const std::lock_guard lock(mutex_);
        std::vector<Server*> candidates = members_;
        if (!candidates.empty())
            std::rotate(candidates.begin(),
                        candidates.begin() + static_cast<std::ptrdiff_t>(turn_++ % candidates.size()),
                        candidates.end());
        for (const Endpoint& endpoint : endpoints_) {
            Server* const one = &server(endpoint);
            if (std::find(candidates.begin(), candidates.end(), one) == candidates.end()) candidates.push_back(one);
        }
        return candidates;
    }

    // The volatile-* policies are refused too, because they drop locks and sessions before their TTLs have run out.
    Result<void> check_eviction(const ServerReport& report, const Server& server) const {
        if (allow_eviction_ || report.eviction_policy.empty() || report.eviction_policy == "noeviction") return {};
        return failure(Errc::incompatible, "connect",
                       server.endpoint().text() + " has maxmemory-policy " + report.eviction_policy +
                           ", so it drops keys when its memory is full: change the policy to noeviction, or set "
                           ".allow_eviction = true if the store is a cache");
    }

    // Closes the connection on failure, because a new one to the same address may reach another server.
    Result<ServerReport> verify(Connection& connection, const Server& server, const TimeLimit& until) {
        Result<ServerReport> report = probe(connection, server, until);
        if (!report) connection.abandon();
        return report;
    }

    Result<ServerReport> probe(Connection& connection, const Server& server, const TimeLimit& until) {
        KVILT_TRY_ASSIGN(report, ServerProbe(connection, server.endpoint(), until).run());
        const std::lock_guard lock(mutex_);
        if (identity_ && !identity_->matches(report.identity, check_))
            return failure(Errc::unavailable, "connect",
                           server.endpoint().text() + " is unrelated to the servers that this store was opened on: if "
                                                      "they were replaced on purpose, reopen the store");
        KVILT_TRY(check_eviction(report, server));
        identity_ = report.identity;
        connection.set_verified();
        return report;
    }

    Result<void> ask(Server& server, const TimeLimit& until) {
        constexpr std::chrono::milliseconds connect_max(500); // leaves time to ask another server if this one hangs
        KVILT_TRY_ASSIGN(connection, server.connect(false, until.at_most(connect_max)));
        KVILT_TRY_ASSIGN(report, verify(*connection, server, until));
        has_slots_.store(report.identity.is_cluster, std::memory_order_relaxed);
        if (!report.identity.is_cluster) report.slots = {{0, slot_count - 1, {{server.endpoint(), {}}}}};
        take_slots(report.slots, server);
        return {};
    }

    void take_slots(const std::vector<SlotRange>& ranges, const Server& from) {
        std::vector<Server*> primaries(slot_count);
        std::vector<Server*> members;
        Replicas replicas;
        for (const SlotRange& range : ranges) {
            std::vector<Server*> servers;
            for (const SlotRange::Node& node : range.nodes) servers.push_back(&server(node.endpoint, from));
            for (std::size_t slot = range.first; slot <= range.last; ++slot) primaries[slot] = servers[0];
            members.insert(members.end(), servers.begin(), servers.end());
            replicas[servers[0]].assign(servers.begin() + 1, servers.end());
        }
        std::sort(members.begin(), members.end(), std::less<>());
        members.erase(std::unique(members.begin(), members.end()), members.end());
        for (std::size_t slot = 0; slot < slot_count; ++slot)
            primaries_[slot].store(primaries[slot], std::memory_order_release);
        const std::lock_guard lock(mutex_);
        members_ = std::move(members);
        replicas_ = std::move(replicas);
    }

    const Access access_;
    const std::vector<Endpoint> endpoints_; // as configured
    const IdentityCheck check_;
    const bool allow_eviction_;
    std::array<std::atomic<Server*>, slot_count> primaries_{};
    std::atomic<std::uint64_t> version_{0};
    std::atomic<bool> has_slots_{true};
    std::timed_mutex refreshing_{}; // acquired before mutex_
    std::mutex mutex_{};            // guards the members below
    std::map<std::string, std::unique_ptr<Server>> servers_{};
    std::vector<Server*> members_{};
    Replicas replicas_{};
    std::optional<Identity> identity_{};
    std::size_t turn_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
