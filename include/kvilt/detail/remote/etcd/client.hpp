// Sends requests to an etcd cluster, with failover and retries.
// docs/decisions/0039-talk-to-etcd-without-generated-code.md
#pragma once

#include <kvilt/detail/remote/etcd/connection.hpp>
#include <kvilt/detail/remote/etcd/errors.hpp>
#include <kvilt/detail/remote/etcd/members.hpp>
#include <kvilt/detail/remote/etcd/messages.hpp>
#include <kvilt/detail/remote/etcd/watch_stream.hpp>
#include <kvilt/detail/remote/forked.hpp>
#include <kvilt/detail/remote/unknown_outcome.hpp>

#include <algorithm>
#include <atomic>
#include <list>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

struct Request {
    Method method = Method::range;
    const char* operation = ""; // for error messages
    Slice message{};
    bool writes = false;
    bool needs_leader = true; // false: any server may answer, even one cut off from the others
};

// Failover and retries
//
// The client sends all requests to one server and moves on to the next when that one fails. errors.hpp classifies each
// failure by whether the request may have been executed. Retries back off from 10 ms to 500 ms and stop at
// Options::request_timeout. The first reply pins the cluster ID.
//
// Invariants:
//   1. A request is sent only over a connection that is ready and whose server has reported the pinned ID. A request
//      that fails before then was certainly not executed, and no other cluster ever receives one.
//   2. The ID in every reply is checked too, in case a proxy switches backends.
//   3. A write is retried only if the server certainly did not execute it, so it takes effect at most once. Reads and
//      idempotent requests (`writes` is false) are also retried after an unknown outcome.
//   4. A write fails with a definite error only if it changed nothing. Otherwise it fails with Errc::outcome_unknown.
//   5. A forked child never calls gRPC through an inherited client.
//
// Thread-safe. The client starts no threads, but gRPC has its own.
// docs/decisions/0057-verify-server-identity.md
class Client {
public:
    static Result<std::unique_ptr<Client>> open(const Options& options) {
        if (options.endpoints.empty() || options.connections == 0 || options.request_timeout.count() <= 0)
            return failure(Errc::invalid_option, "open store",
                           ".endpoints must not be empty, and .connections and .request_timeout must be positive");
        for (const std::string& endpoint : options.endpoints)
            if (!Endpoint::parse(endpoint))
                return failure(Errc::invalid_option, "open store",
                               "an endpoint must have the form HOST:PORT, but got " + endpoint +
                                   "; to use TLS, set .tls");
        KVILT_TRY_ASSIGN(library, RpcLibrary::start());
        KVILT_TRY_ASSIGN(credentials, make_credentials(options.tls));
        auto client = std::make_unique<Client>(library, options, std::move(credentials));
        if (!options.credentials.user.empty()) KVILT_TRY(client->renew_token(0, client->time_limit()));
        KVILT_TRY(client->current_header()); // checks that the servers are reachable and accept this user
        KVILT_TRY(client->check_endpoints());
        return client;
    }
    Client(const RpcLibrary& library, const Options& options, ChannelCredentials credentials)
        : library_(library), options_(options), credentials_(std::move(credentials)) {
        for (const std::string& endpoint : options_.endpoints)
            servers_.push_back(make_server(endpoint, false, options_, credentials_));
        current_ = servers_.front();
    }

    // Returns the reply. Fails with Errc::unavailable if the request was not executed and never will be,
    // Errc::outcome_unknown if it may have been or may still be, and Errc::incompatible if the endpoints now lead to
    // another cluster. See errors.hpp for the other codes.
    Result<Slice> send(Request request) {
        KVILT_TRY(check_not_forked());
        const gpr_timespec begin = now();
        const gpr_timespec end = gpr_time_add(begin, limit());
        requests_.fetch_add(1, std::memory_order_relaxed);
        auto reply = send_until(request, end);
        if (reply && is_discovery_due(begin)) discover_members(end);
        const gpr_timespec took = gpr_time_sub(now(), begin);
        time_us_.fetch_add(static_cast<std::uint64_t>(took.tv_sec * 1'000'000 + took.tv_nsec / 1'000),
                           std::memory_order_relaxed);
        if (!reply) errors_.fetch_add(1, std::memory_order_relaxed);
        return reply;
    }

    // Returns the cluster ID and the current revision, using a linearizable read.
    Result<Header> current_header() { return header_of(send(revision_request())); }

    // Opens a watch stream. When it ends, call leave_server() and open another one.
    Result<std::unique_ptr<WatchStream>> watch(const std::string& message) {
        KVILT_TRY(check_not_forked());
        const Request request{.operation = "watch store"};
        const WaiterLease waiter(*this);
        KVILT_TRY_ASSIGN(server, find_server(*waiter, request, time_limit()));
        return std::make_unique<WatchStream>(*server->connections[(*waiter).connection], token(), message);
    }
    void leave_server() { leave(current()); }

    // Whether a reply comes from this client's cluster. Proxies omit the ID from replies that they generate.
    bool is_own(const Header& header) noexcept {
        std::uint64_t known = cluster_.load();
        if (known == 0 && cluster_.compare_exchange_strong(known, header.cluster)) return true;
        return header.cluster == known || header.cluster == 0;
    }

    Result<void> check_not_forked() const { return check_connected_here(creator_); }

    // Returns the deadline for a call that starts now.
    gpr_timespec time_limit() const { return gpr_time_add(now(), limit()); }

    Stats stats() const {
        return {.requests = requests_.load(),
                .retries = retries_.load(),
                .errors = errors_.load(),
                .wait_time = from_us(time_us_.load()),
                .endpoint = creator_.is_current() ? current()->endpoint : ""}; // a child may have inherited a held lock
    }

private:
    using ServerPointer = std::shared_ptr<Server>; // keeps a removed member alive while a call uses it

    // Per-call state. Waiters are reused in LIFO order, so a busy thread tends to keep its waiter and connection.
    struct Waiter {
        CallQueue queue{};
        std::size_t connection = 0;
        gpr_timespec used_at{};
    };
    class WaiterLease {
    public:
        explicit WaiterLease(Client& client) : client_(client), waiter_(client.take_waiter()) {}
        WaiterLease(const WaiterLease&) = delete;
        WaiterLease& operator=(const WaiterLease&) = delete;
        ~WaiterLease() {
            waiter_->used_at = now();
            const std::lock_guard lock(client_.waiters_lock_);
            client_.waiters_.push_back(std::move(waiter_));
        }
        Waiter& operator*() const noexcept { return *waiter_; }

    private:
        Client& client_;
        std::unique_ptr<Waiter> waiter_;
    };

    std::unique_ptr<Waiter> take_waiter() {
        const std::lock_guard lock(waiters_lock_);
        if (waiters_.empty()) {
            waiters_.reserve(waiters_made_ + 1); // so that returning a waiter cannot throw
            auto made = std::make_unique<Waiter>();
            made->connection = waiters_made_++ % options_.connections;
            return made;
        }
        auto waiter = std::move(waiters_.back());
        waiters_.pop_back();
        return waiter;
    }

    static gpr_timespec now() { return gpr_now(GPR_CLOCK_MONOTONIC); }
    static gpr_timespec milliseconds(std::int64_t count) { return gpr_time_from_millis(count, GPR_TIMESPAN); }
    gpr_timespec limit() const { return milliseconds(options_.request_timeout.count()); }

    static gpr_timespec in_ms(std::int64_t count) { return gpr_time_add(now(), milliseconds(count)); }

    Request revision_request() const {
        std::string bytes;
        pbf_writer to(bytes);
        write_get(to, {options_.prefix, options_.prefix.empty() ? no_end : Bytes()}, {.count_only = true});
        return {.method = Method::range, .operation = "read revision", .message = Slice(std::move(bytes))};
    }
    static Result<Header> header_of(const Result<Slice>& reply) {
        if (!reply) return std::unexpected(reply.error());
        return parse(reply->bytes(), read_reply_header);
    }

    // ---- sending

    Result<Slice> send_until(Request& request, gpr_timespec end) {
        const WaiterLease waiter(*this);
        std::int64_t pause_ms = 0;
        for (std::int64_t patience_ms = 1'000;; patience_ms = std::min<std::int64_t>(2 * patience_ms, 3'600'000)) {
            KVILT_TRY_ASSIGN(server, find_server(*waiter, request, end));
            const std::uint64_t token = token_number_.load();
            const Revision before = revision_.load();
            // A read uses a short timeout, to leave time for another server. A write cannot be retried, so it waits
            // until the call's time limit.
            const bool patient = request.writes || server_count_.load(std::memory_order_relaxed) == 1;
            Reply reply = exchange(*waiter, *server, request, patient ? end : gpr_time_min(end, in_ms(patience_ms)));
            if (reply.ok()) [[likely]]
                return std::move(reply.message);
            const Outcome outcome = outcome_of(reply.status, reply.details);
            if (outcome == Outcome::refused) return rejection(request.operation, reply.details);
            if (outcome == Outcome::over_quota) return over_quota(request, reply, before, end);
            if (outcome == Outcome::needs_token) {
                if (options_.credentials.user.empty() || request.method == Method::authenticate)
                    return rejection(request.operation, reply.details);
                KVILT_TRY(renew_token(token, end));
            } else {
                leave(server);
                if (outcome == Outcome::unknown && request.writes)
                    return unknown_outcome(request.operation,
                                           "the connection or the server failed after the request was sent (" +
                                               reply.details + ")");
            }
            if (gpr_time_cmp(in_ms(pause_ms), end) >= 0) return unavailable(request, reply.details);
            retries_.fetch_add(1, std::memory_order_relaxed);
            if (pause_ms != 0) gpr_sleep_until(in_ms(pause_ms));
            pause_ms = std::min<std::int64_t>(2 * pause_ms + 10, 500);
        }
    }

    // A successful reply has a header with the right cluster ID.
    Reply exchange(Waiter& waiter, const Server& server, Request& request, gpr_timespec until) {
        const Connection& connection = *server.connections[waiter.connection];
        Call call(connection.channel(), waiter.queue, connection.method(request.method), {.until = until});
        // Makes a server without a leader fail immediately instead of blocking the request.
        if (request.needs_leader) call.add("hasleader", Slice(grpc_slice_from_static_string("true")));
        if (request.method != Method::authenticate) add_token(call);
        call.start(request.message);
        Reply reply = call.wait();
        if (!reply.ok()) return reply;
        const Result<Header> header = parse(reply.message.bytes(), read_reply_header);
        if (!header) return {.status = GRPC_STATUS_INTERNAL, .details = "the reply is malformed"};
        if (!is_own(*header)) return {.status = GRPC_STATUS_INTERNAL, .details = "the reply came from another cluster"};
        if (header->revision > revision_.load(std::memory_order_relaxed)) revision_.store(header->revision);
        return reply;
    }

    void add_token(Call& call) const {
        if (options_.credentials.user.empty()) return;
        if (const std::string logged_in = token(); !logged_in.empty()) call.add("token", Slice(logged_in));
    }

    // Decides whether a write that failed with etcd's quota error was executed, which the error itself does not say.
    // Every write that changes something raises the cluster's revision. So if the revision still equals `before`, which
    // we saw before sending, nothing was written. The revision of a full cluster stops changing, so usually only the
    // first failure has an unknown outcome.
    std::unexpected<Error> over_quota(const Request& request, const Reply& reply, Revision before, gpr_timespec end) {
        std::unexpected<Error> full = rejection(request.operation, reply.details);
        if (!request.writes) return full;
        Request read = revision_request();
        const Result<Header> after = header_of(send_until(read, end));
        if (after && after->revision == before) return full;
        if (after) revision_.store(after->revision); // restoring a backup can lower the revision
        return failure(Errc::outcome_unknown, request.operation,
                       "this write may have been executed, but " + full.error().subject);
    }

    // ---- choosing a server

    ServerPointer current() const {
        const std::lock_guard lock(servers_lock_);
        return current_;
    }
    // Returns all servers, starting with the current one.
    std::vector<ServerPointer> servers() const {
        const std::lock_guard lock(servers_lock_);
        std::vector<ServerPointer> all = servers_;
        std::rotate(all.begin(), std::find(all.begin(), all.end(), current_), all.end());
        return all;
    }

    void leave(const ServerPointer& server) {
        for (const auto& connection : server->connections) connection->set_verified(false);
        const std::lock_guard lock(servers_lock_);
        if (current_ != server) return; // another thread has already failed over
        const auto at = std::find(servers_.begin(), servers_.end(), server);
        current_ = at == servers_.end() || at + 1 == servers_.end() ? servers_.front() : *(at + 1);
    }

    // Returns a server to which this waiter has a verified connection.
    Result<ServerPointer> find_server(Waiter& waiter, const Request& request, gpr_timespec end) {
        ServerPointer server = current();
        // gRPC may not notice a closed connection while no call is in flight, so poll it after an idle period.
        if (gpr_time_cmp(gpr_time_sub(now(), waiter.used_at), milliseconds(5)) > 0) waiter.queue.poll();
        if (server->connections[waiter.connection]->is_verified()) [[likely]]
            return server;
        return ask_servers(waiter, request, end);
    }

    enum class Verdict : std::uint8_t { usable, not_now, foreign };

    // Sends staggered Status requests to the servers, and returns the first one that proves usable.
    Result<ServerPointer> ask_servers(Waiter& waiter, const Request& request, gpr_timespec end) {
        constexpr std::int64_t pause_ms = 100; // how long to wait for a reply before asking the next server as well
        const gpr_timespec begin = now();
        const std::vector<ServerPointer> all = servers();
        std::list<Call> calls;
        std::vector<Call*> asked; // parallel to `all`; null if the server belongs to another cluster
        const auto ask_for_status = [&](std::size_t n) {
            return &ask(calls, waiter, *all[n], Method::status, {.until = end, .wait_for_connection = true});
        };
        ServerPointer found;
        std::size_t foreign = 0;
        std::size_t foreign_endpoints = 0;
        std::string why = "no server responded";
        while (!found && foreign < all.size() && gpr_time_cmp(now(), end) < 0) {
            bool all_fail = true;
            for (std::size_t n = 0; n < asked.size(); ++n)
                all_fail = all_fail && (asked[n] == nullptr || all[n]->connections[waiter.connection]->has_failed());
            const auto due = gpr_time_add(begin, milliseconds(static_cast<std::int64_t>(asked.size()) * pause_ms));
            if (asked.size() < all.size() && (all_fail || gpr_time_cmp(now(), due) >= 0))
                asked.push_back(ask_for_status(asked.size()));
            for (std::size_t n = 0; n < asked.size() && !found; ++n) {
                if (asked[n] == nullptr || !asked[n]->finished(in_ms(2))) continue;
                const Reply reply = asked[n]->wait();
                const Verdict verdict = judge(reply, request);
                all[n]->connections[waiter.connection]->set_verified(verdict == Verdict::usable);
                if (verdict == Verdict::usable) {
                    found = all[n];
                } else if (verdict == Verdict::foreign) {
                    why = all[n]->endpoint + " belongs to another cluster";
                    asked[n] = nullptr;
                    ++foreign;
                    foreign_endpoints += !all[n]->discovered;
                } else {
                    why = reply.ok() ? "no leader" : reply.details;
                    gpr_sleep_until(in_ms(20));
                    asked[n] = ask_for_status(n);
                }
            }
        }
        for (Call& call : calls) call.cancel(); // cancel all before any destructor waits
        if (!found && foreign_endpoints == options_.endpoints.size()) return replaced(request);
        if (!found) return unavailable(request, why);
        // Refresh the member list after a failover, because the previous server may have been removed.
        if (found != all.front()) discovery_due_s_.store(0);
        const std::lock_guard lock(servers_lock_);
        current_ = found;
        return found;
    }

    // Starts an empty request. It changes nothing, so it is safe to send to an unverified server.
    Call& ask(std::list<Call>& calls, Waiter& waiter, const Server& server, Method method, Call::Options options) {
        Connection& connection = *server.connections[waiter.connection];
        (void)connection.is_verified(); // clears a stale verification before this call makes gRPC reconnect
        Call& call = calls.emplace_back(connection.channel(), waiter.queue, connection.method(method), options);
        add_token(call);
        Slice nothing;
        call.start(nothing);
        return call;
    }

    // Decides whether a server is usable, based on its reply to a Status request. If the server rejects the request, it
    // has authentication enabled and we assume that it is usable. This is safe even if it belongs to another cluster:
    // it will then reject our token too, and logging in again will reveal its cluster ID.
    Verdict judge(const Reply& status, const Request& request) {
        if (!status.ok()) {
            const Outcome outcome = outcome_of(status.status, status.details);
            return outcome == Outcome::refused || outcome == Outcome::needs_token ? Verdict::usable : Verdict::not_now;
        }
        const Result<Header> header = parse(status.message.bytes(), read_reply_header);
        if (header && !is_own(*header)) return Verdict::foreign;
        const auto leader = parse(status.message.bytes(), read_leader);
        return header && leader.ok() && (*leader != 0 || !request.needs_leader) ? Verdict::usable : Verdict::not_now;
    }

    // ---- membership

    // Queries all `servers` in parallel. An element of the result is empty if its server has not replied by `end`.
    std::vector<std::optional<MemberList>> list_members(const std::vector<ServerPointer>& servers, gpr_timespec end) {
        const WaiterLease waiter(*this);
        std::list<Call> calls;
        for (const ServerPointer& server : servers) ask(calls, *waiter, *server, Method::member_list, {.until = end});
        std::vector<std::optional<MemberList>> lists;
        for (Call& call : calls) {
            std::optional<MemberList>& list = lists.emplace_back();
            if (const Reply reply = call.wait(); reply.ok())
                if (auto read = parse(reply.message.bytes(), read_member_list)) list = std::move(*read);
        }
        return lists;
    }

    // Checks that all endpoints belong to one cluster. Any that are down are checked by ask_servers() before first use.
    Result<void> check_endpoints() {
        constexpr std::int64_t wait_max_ms = 2'000; // the longest that a hung member can delay open()
        if (options_.endpoints.size() == 1) return {};
        std::vector<ServerPointer> named = servers();
        std::erase_if(named, [](const ServerPointer& server) { return server->discovered; });
        const auto lists = list_members(named, gpr_time_min(time_limit(), in_ms(wait_max_ms)));
        for (std::size_t n = 0; n < lists.size(); ++n) {
            if (!lists[n]) continue;
            const auto is_twin = [&](const auto& other) { return other && are_twins(*lists[n], *other); };
            if (!is_own(lists[n]->header) || std::any_of(lists.begin(), lists.end(), is_twin))
                return failure(Errc::invalid_option, "open store",
                               named[n]->endpoint + " and another server in .endpoints belong to different etcd "
                                                    "clusters: list members of one cluster only");
        }
        return {};
    }

    // Returns true if the member list should be refreshed: on the first request, after a failover, and every 30
    // seconds. Only one thread gets true each time.
    bool is_discovery_due(gpr_timespec at) noexcept {
        constexpr std::int64_t interval_s = 30;
        std::int64_t due = discovery_due_s_.load(std::memory_order_relaxed);
        return options_.discover_members && at.tv_sec >= due &&
               discovery_due_s_.compare_exchange_strong(due, at.tv_sec + interval_s);
    }

    // Refreshes the list of discovered servers. Failures are ignored, because the caller's request has succeeded.
    void discover_members(gpr_timespec end) {
        const ServerPointer via = current();
        const std::optional<MemberList> list = std::move(list_members({via}, gpr_time_min(end, in_ms(1'000))).front());
        if (!list || !is_own(list->header)) return;
        const std::vector<std::string> endpoints = other_members(*list, via->endpoint, options_.tls.enabled);
        const std::lock_guard lock(servers_lock_);
        std::erase_if(servers_, [&](const ServerPointer& server) {
            return server->discovered && server != via &&
                   std::find(endpoints.begin(), endpoints.end(), server->endpoint) == endpoints.end();
        });
        for (const std::string& endpoint : endpoints)
            if (std::none_of(servers_.begin(), servers_.end(),
                             [&](const auto& one) { return one->endpoint == endpoint; }))
                servers_.push_back(make_server(endpoint, true, options_, credentials_));
        server_count_.store(servers_.size());
    }

    // ---- authentication

    std::string token() const {
        const std::lock_guard lock(token_lock_);
        return token_;
    }

    // Logs in to get a new token. `number` identifies the token that was rejected. Does nothing if another thread has
    // already replaced that token.
    Result<void> renew_token(std::uint64_t number, gpr_timespec end) {
        const std::lock_guard renewing(renewing_token_);
        if (token_number_.load() != number) return {};
        std::string bytes;
        pbf_writer message(bytes);
        message.add_string(1, options_.credentials.user);
        message.add_string(2, options_.credentials.password);
        Request request{.method = Method::authenticate, .operation = "log in", .message = Slice(std::move(bytes))};
        const auto reply = send_until(request, end);
        // Errc::not_found means that authentication is disabled. We continue without a token, and the servers will ask
        // for one if it is enabled later.
        if (!reply && reply.error() != Errc::not_found) return std::unexpected(reply.error());
        KVILT_TRY_ASSIGN(token, parse(reply ? reply->bytes() : Bytes(), read_token));
        const std::lock_guard lock(token_lock_);
        token_ = std::move(token);
        ++token_number_;
        return {};
    }

    std::unexpected<Error> unavailable(const Request& request, const std::string& why) const {
        return failure(Errc::unavailable, request.operation,
                       "within " + std::to_string(options_.request_timeout.count()) +
                           " ms, no server in the cluster of " + options_.endpoints.front() +
                           " accepted the request (" + why + "), so it was not executed");
    }
    static std::unexpected<Error> replaced(const Request& request) {
        return failure(Errc::incompatible, request.operation,
                       "the endpoints now lead to a different etcd cluster, so the request was not executed: if the "
                       "cluster was restored or replaced on purpose, reopen the store");
    }

    const RpcLibrary library_; // declared first, because the other members need gRPC
    const Options options_;
    const ChannelCredentials credentials_;
    const detail::CreatorProcess creator_{};
    std::atomic<std::uint64_t> cluster_ = 0;
    std::atomic<Revision> revision_ = 0; // a revision seen in some reply, usually the highest

    mutable std::mutex servers_lock_{};
    std::vector<ServerPointer> servers_{}; // the configured endpoints, then the discovered members
    ServerPointer current_{};
    std::atomic<std::size_t> server_count_ = options_.endpoints.size();
    std::atomic<std::int64_t> discovery_due_s_ = 0; // on gRPC's monotonic clock

    std::mutex waiters_lock_{};
    std::vector<std::unique_ptr<Waiter>> waiters_{};
    std::size_t waiters_made_ = 0;

    std::mutex renewing_token_{};
    mutable std::mutex token_lock_{};
    std::string token_{};
    std::atomic<std::uint64_t> token_number_ = 0;

    std::atomic<std::uint64_t> requests_ = 0;
    std::atomic<std::uint64_t> retries_ = 0;
    std::atomic<std::uint64_t> errors_ = 0;
    std::atomic<std::uint64_t> time_us_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
