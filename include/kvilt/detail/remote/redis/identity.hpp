// Identifies a server, so that the client notices when an unrelated server has taken over an address.
// docs/decisions/0057-verify-server-identity.md
#pragma once

#include <kvilt/detail/remote/redis/connection.hpp>
#include <kvilt/detail/remote/redis/reply_type.hpp>
#include <kvilt/remote/redis_options.hpp>

#include <algorithm>
#include <initializer_list>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

// The facts that identify a Redis deployment. Redis has no ID for a whole cluster or for a data set.
struct Identity {
    bool is_cluster = false;
    // Sorted. In a cluster, these are the IDs of all nodes, which survive restarts. For a standalone server, they are
    // the run ID and the replication IDs, which a promoted replica shares with its old primary. Empty if the user lacks
    // permission to read them.
    std::vector<std::string> ids{};
    // For a standalone server: its data directory or, failing that, the paths of its executable and config file.
    std::string installation{};

    // Returns whether a server with the identity `other` serves the same data.
    bool matches(const Identity& other, IdentityCheck check) const {
        if (check == IdentityCheck::off) return true;
        if (is_cluster != other.is_cluster) return false;
        const auto is_known = [&](const std::string& id) { return std::binary_search(ids.begin(), ids.end(), id); };
        if (ids.empty() || std::any_of(other.ids.begin(), other.ids.end(), is_known)) return true;
        return !is_cluster && check == IdentityCheck::standard && installation == other.installation;
    }
};

// A server's description of itself.
struct ServerReport {
    Identity identity{};
    std::vector<SlotRange> slots{}; // empty for a standalone server
    std::string eviction_policy{};  // empty if the server does not reveal it
};

// Obtains the ServerReport for one connection. It only reads, and works without the ACL category `@dangerous`.
class ServerProbe {
public:
    ServerProbe(Connection& connection, const Endpoint& endpoint, const TimeLimit& until)
        : connection_(connection), reply_(connection.reply()), endpoint_(endpoint), until_(until) {}

    // Costs three round trips in a cluster, and up to five for a standalone server. Fails with Errc::unavailable if the
    // server does not respond, has no slots yet, or is a replica outside a cluster. Fails with Errc::io and EACCES if
    // the user lacks a required permission.
    Result<ServerReport> run() {
        KVILT_TRY(ask({"CLUSTER", "SLOTS"}));
        ServerReport report;
        if (reply_.is_error()) {
            KVILT_TRY(check_is_single_primary());
            KVILT_TRY(identify_single_server(report));
        } else {
            KVILT_TRY(identify_cluster(report));
        }
        std::vector<std::string>& ids = report.identity.ids;
        // A replication ID of zeros means that there is none.
        std::erase_if(ids, [](const std::string& id) { return id.find_first_not_of('0') == std::string::npos; });
        std::sort(ids.begin(), ids.end());
        ids.erase(std::unique(ids.begin(), ids.end()), ids.end());
        return report;
    }

private:
    static constexpr const char* operation = "identify server";

    Result<void> identify_cluster(ServerReport& report) {
        auto slots = parse_slots(reply_);
        if (!slots) return unavailable(" sent a malformed slot map");
        if (slots->empty()) return unavailable(" has no slots assigned yet");
        report.slots = std::move(*slots);
        // Ask for the node list too, because the slot map omits nodes without slots, and replicas that have not
        // replicated anything yet.
        KVILT_TRY(ask({"CLUSTER", "NODES"}));
        report.identity = {.is_cluster = true, .ids = parse_node_ids(reply_)};
        for (const SlotRange& range : report.slots)
            for (const SlotRange::Node& node : range.nodes) report.identity.ids.push_back(node.id);
        KVILT_TRY(ask({"INFO", "memory"})); // hosted servers often disable CONFIG
        report.eviction_policy = field_of(reply_, "maxmemory_policy");
        return {};
    }

    // Called with the error that CLUSTER SLOTS has returned.
    Result<void> check_is_single_primary() {
        const auto no_slots = server_failure(operation, reply_);
        const bool denied = reply_.is_error("NOPERM");
        if (!denied && !reply_.is_error("ERR")) return no_slots;
        // Try ROLE first, and fall back to HELLO. ROLE requires the ACL category @dangerous, whereas any user may call
        // HELLO, but some proxies do not implement it.
        KVILT_TRY(ask({"ROLE"}));
        std::string role = reply_.elements.empty() ? "" : reply_.elements[0].text;
        if (role.empty() || denied) {
            KVILT_TRY(ask({"HELLO", "2"}));
            if (denied && field_of(reply_, "mode") != "standalone") return no_slots;
            if (reply_.is_error()) return server_failure(operation, reply_);
            role = field_of(reply_, "role");
        }
        if (role == "master") return {};
        return unavailable(role == "slave" || role == "replica" ? " is a replica" : " is not a Redis primary");
    }

    // INFO and CONFIG GET both require the ACL category @dangerous. If the server rejects a command, the corresponding
    // fields of `report` stay empty.
    Result<void> identify_single_server(ServerReport& report) {
        KVILT_TRY(ask({"INFO"}));
        report.eviction_policy = field_of(reply_, "maxmemory_policy");
        Identity& identity = report.identity;
        for (const Bytes name : {"run_id", "master_replid", "master_replid2"})
            identity.ids.emplace_back(field_of(reply_, name));
        identity.installation.append(field_of(reply_, "executable")).append(field_of(reply_, "config_file"));
        KVILT_TRY(ask({"CONFIG", "GET", "dir"}));
        if (const Bytes directory = field_of(reply_, "dir"); !directory.empty()) identity.installation = directory;
        return {};
    }

    // Succeeds with any reply except a temporary error.
    Result<void> ask(std::initializer_list<Bytes> words) {
        constexpr std::chrono::milliseconds answer_max(500); // leaves time to ask another server if this one hangs
        std::string request;
        CommandWriter writer(request, words.size());
        for (const Bytes word : words) writer.add(word);
        if (connection_.exchange(request, until_.at_most(answer_max)) != Delivery::answered)
            return failure(Errc::unavailable, operation, endpoint_.text(), connection_.error());
        if (retry_action_of(reply_) != RetryAction::none) return server_failure(operation, reply_);
        return {};
    }

    std::unexpected<Error> unavailable(const char* why) const {
        return failure(Errc::unavailable, operation, endpoint_.text() + why);
    }

    Connection& connection_;
    const Reply& reply_; // the reply to the last command
    const Endpoint& endpoint_;
    const TimeLimit& until_;
};

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
