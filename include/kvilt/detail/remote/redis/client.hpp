// Routes each command to the server that owns its key, follows redirections, and retries when that is safe.
// docs/decisions/0040-retry-only-redis-commands-that-cannot-have-run.md
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/remote/redis/cluster.hpp>
#include <kvilt/detail/remote/redis/reply_type.hpp>
#include <kvilt/detail/remote/redis/server_error.hpp>
#include <kvilt/detail/remote/unknown_outcome.hpp>
#include <kvilt/env/thread_executor.hpp>
#include <kvilt/remote/redis_options.hpp>

#include <span>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

struct Request {
    enum class Kind : std::uint8_t { read, replica_read, write };

    ReplyType reply_type; // no default, so that every command has to specify it
    Kind kind = Kind::read;
    std::size_t slot = 0;
    std::string text{};          // the command, encoded in RESP
    bool names_a_script = false; // the server may answer NOSCRIPT
};

// Retries and redirections
//
// Redis has no request IDs, so a client cannot tell whether an unanswered command was executed. Each attempt goes to
// the server that the slot map names, and server_error.hpp decides how to react to an error reply. Retries use
// exponential backoff with jitter and stop at Options::request_timeout.
//
// Invariants:
//   1. A write is retried only if it certainly was not executed: it was not completely sent, or the server answered
//      with an error such as MOVED, ASK, TRYAGAIN or LOADING. It therefore takes effect at most once.
//   2. A write that was sent but got no reply, or a reply of the wrong type, fails with Errc::outcome_unknown.
//      Errc::unavailable means that nothing was written.
//   3. A read may also be retried after a lost reply. Each attempt gets half of the remaining time, to leave time for
//      another server.
//   4. A connection is closed after a lost or mistyped reply, so one call never receives another call's reply.
//   5. Commands go only to servers that have passed the identity check (see Cluster).
//
// Thread-safe.
class Client {
public:
    static Result<std::unique_ptr<Client>> open(const Options& options) {
        // Both the OS and Redis treat a timeout of 0 as infinite.
        if (options.request_timeout.count() <= 0 || options.replicas_time_max.count() <= 0)
            return failure(Errc::invalid_option, "open store",
                           "request_timeout and replicas_time_max must be at least a millisecond");
        if (options.endpoints.empty() || options.refresh_interval.count() < 0)
            return failure(Errc::invalid_option, "open store",
                           ".endpoints must not be empty, and .refresh_interval must not be negative");
        std::vector<Endpoint> endpoints;
        for (const std::string& text : options.endpoints) {
            KVILT_TRY_ASSIGN(endpoint, Endpoint::parse(text));
            endpoints.push_back(std::move(endpoint));
        }
        Access access{.credentials = options.credentials,
                      .timeout = TimeLimit::Clock::duration(options.request_timeout) / 3,
                      .reply_bytes_max = std::max(options.value_bytes_max, ReplyReader::default_text_bytes_max)};
        if (options.tls.enabled) {
            KVILT_TRY_ASSIGN(tls, TlsContext::make(options.tls));
            access.tls.emplace(std::move(tls));
        }
        std::unique_ptr<Client> made(new Client(options, std::move(endpoints), std::move(access)));
        const TimeLimit until(options.request_timeout);
        for (unsigned tries = 0;; ++tries) {
            Result<void> found = made->cluster_.refresh(made->cluster_.version(), until);
            if (found) break;
            if (found.error() != Errc::unavailable || !pause(tries, until)) return std::unexpected(found.error());
        }
        KVILT_TRY(made->cluster_.check_endpoints(until));
        KVILT_TRY(made->cluster_.check_members(until));
        if (made->cluster_.has_slots() && options.refresh_interval.count() > 0)
            KVILT_TRY(made->start_refreshing(options.refresh_interval));
        return made;
    }

    // Returns the connection that holds the reply. The reply has the request's type, or is NOSCRIPT if the request
    // names a script. Fails with Errc::unavailable or Errc::outcome_unknown (invariant 2), or with Errc::corruption if
    // a read got a reply of the wrong type.
    Result<Lease> call(const char* operation, const Request& request) {
        const TimeLimit until(request_timeout_);
        Result<Lease> answer = try_until(operation, request, until);
        const auto passed = std::chrono::duration_cast<std::chrono::microseconds>(request_timeout_ - until.left());
        requests_.fetch_add(1, std::memory_order_relaxed);
        time_us_.fetch_add(static_cast<std::uint64_t>(passed.count()), std::memory_order_relaxed);
        if (!answer) errors_.fetch_add(1, std::memory_order_relaxed);
        return answer;
    }

    // Pipelines the requests, without following redirections or retrying. Calls use(n, const Reply*), which returns a
    // Result<void>, for each request in order. The pointer is null if there was no reply, or if the reply is neither an
    // error nor of the request's type.
    // Finally calls confirm(Lease&) on each connection.
    template <class Use, class Confirm = Result<void> (*)(Lease&)>
    Result<void> call_many(std::span<const Request> requests, Use use, Confirm confirm = &confirm_nothing) {
        struct Batch {
            std::string text{};
            std::size_t count = 0;
            Lease connection{};
        };
        std::map<Server*, Batch> batches;
        std::vector<Batch*> batch_of;
        for (const Request& request : requests) {
            Batch& batch = batches[cluster_.primary_of(request.slot)];
            batch.text += request.text;
            ++batch.count;
            batch_of.push_back(&batch);
        }
        const TimeLimit until(request_timeout_);
        for (auto& [server, batch] : batches) {
            Result<Lease> connected = server == nullptr ? Lease() : cluster_.connect(*server, false, until);
            if (!connected || !*connected) {
                out_of_date_.store(true, std::memory_order_relaxed);
                continue;
            }
            Lease& connection = *connected;
            connection->expect_more(batch.count - 1);
            if (connection->send(batch.text, until)) batch.connection = std::move(connection);
        }
        requests_.fetch_add(requests.size(), std::memory_order_relaxed);
        for (std::size_t n = 0; n < requests.size(); ++n) {
            Lease& connection = batch_of[n]->connection;
            if (connection && !connection->receive(until)) connection = Lease();
            if (connection && !connection->reply().is_error() &&
                !has_type(connection->reply(), requests[n].reply_type)) {
                connection->abandon();
                connection = Lease();
            }
            KVILT_TRY(use(n, connection ? &connection->reply() : nullptr));
        }
        for (auto& [server, batch] : batches)
            if (batch.connection) KVILT_TRY(confirm(batch.connection));
        return {};
    }

    Cluster& cluster() noexcept { return cluster_; }
    std::chrono::milliseconds request_timeout() const noexcept { return request_timeout_; }
    Stats stats() {
        return {.requests = requests_.load(),
                .retries = retries_.load(),
                .redirections = redirections_.load(),
                .errors = errors_.load(),
                .wait_time = from_us(time_us_.load()),
                .connections = cluster_.connections()};
    }

private:
    static constexpr unsigned redirections_max = 4; // consecutive redirections before backing off

    struct Target {
        Server* server = nullptr;
        bool asking = false;
    };

    Client(const Options& options, std::vector<Endpoint> endpoints, Access access)
        : request_timeout_(options.request_timeout), cluster_(std::move(endpoints), std::move(access), options) {}

    static Result<void> confirm_nothing(Lease&) { return {}; }

    Result<void> start_refreshing(std::chrono::milliseconds interval) {
        refresher_ = ThreadExecutor().start([this] {
            constexpr std::chrono::seconds refresh_max(2); // short, because close() waits for the refresh
            static_cast<void>(cluster_.refresh(cluster_.version(), TimeLimit(refresh_max)));
        });
        if (refresher_ == nullptr) {
            return failure(Errc::io, "open store",
                           "cannot start the thread that refreshes the slot map: set .refresh_interval to 0",
                           os::try_again);
        }
        refresher_->tick_every(interval);
        return {};
    }

    Result<Lease> try_until(const char* operation, const Request& request, const TimeLimit& until) {
        Target target{};
        std::optional<Error> error;
        unsigned redirections = 0;
        for (unsigned tries = 0;; ++tries) {
            const std::uint64_t seen = cluster_.version();
            if (out_of_date_.load(std::memory_order_relaxed) && out_of_date_.exchange(false))
                static_cast<void>(cluster_.refresh(seen, until));
            if (target.server == nullptr) target.server = choose(request, tries);
            RetryAction action = RetryAction::refresh;
            if (target.server != nullptr) {
                Result<Lease> answer = send(operation, request, target, until);
                if (!answer && answer.error() != Errc::unavailable) return answer;
                if (answer) {
                    const Reply& reply = (*answer)->reply();
                    action = retry_action_of(reply);
                    if (action == RetryAction::none &&
                        (!reply.is_error() || (request.names_a_script && reply.is_error("NOSCRIPT"))))
                        return answer;
                    if (action == RetryAction::none) return server_failure(operation, reply);
                    error = server_failure(operation, reply).error();
                    if (action == RetryAction::follow || action == RetryAction::ask) {
                        target = redirect(reply, *target.server, request.slot, seen, until);
                        if (target.server != nullptr && ++redirections <= redirections_max) continue;
                    }
                } else {
                    error = std::move(answer).error();
                }
            }
            retries_.fetch_add(1, std::memory_order_relaxed);
            if (!pause(tries, until)) return give_up(operation, std::move(error));
            if (action == RetryAction::refresh) static_cast<void>(cluster_.refresh(seen, until));
            target = {};
            redirections = 0;
        }
    }

    // The primary stands in for a replica that does not answer.
    Server* choose(const Request& request, unsigned tries) {
        return request.kind == Request::Kind::replica_read && tries % 2 == 0 ? cluster_.replica_of(request.slot)
                                                                             : cluster_.primary_of(request.slot);
    }

    // Makes one attempt, and returns a connection whose reply is an error or has the right type. Fails with
    // Errc::unavailable if a retry is safe, and with Errc::outcome_unknown if a write got no reply or one of the wrong
    // type.
    Result<Lease> send(const char* operation, const Request& request, const Target& target, const TimeLimit& until) {
        const bool writes = request.kind == Request::Kind::write;
        // A read gets only half of the remaining time, so that it can be retried (invariant 3).
        const TimeLimit attempt = writes ? until : until.at_most(std::max(until.left() / 2, least_wait));
        Result<Lease> connected =
            cluster_.connect(*target.server, request.kind == Request::Kind::replica_read, attempt);
        if (!connected) {
            // A rejected password or a wrong certificate may mean that the address now belongs to another server.
            if (connected.error() != Errc::unavailable) out_of_date_.store(true, std::memory_order_relaxed);
            return connected;
        }
        Lease& connection = *connected;
        if (target.asking) {
            std::string asking;
            CommandWriter(asking, 1).add("ASKING");
            if (connection->exchange(asking, attempt) != Delivery::answered)
                return failure(Errc::unavailable, operation, target.server->endpoint().text(), connection->error());
        }
        const Delivery delivery = connection->exchange(request.text, attempt);
        const Reply& reply = connection->reply();
        if (delivery == Delivery::answered && (reply.is_error() || has_type(reply, request.reply_type))) [[likely]]
            return connected;
        connection->abandon();
        out_of_date_.store(true, std::memory_order_relaxed);
        const std::string server = target.server->endpoint().text();
        if (delivery == Delivery::answered)
            return failure(writes ? Errc::outcome_unknown : Errc::corruption, operation,
                           server + " sent a reply of the wrong type: check the server and any proxy in front of it");
        if (delivery == Delivery::lost && writes)
            return unknown_outcome(operation, server + " did not respond", connection->error());
        return failure(Errc::unavailable, operation, server, connection->error());
    }

    // Returns a target without a server if the redirection is malformed.
    Target redirect(const Reply& reply, const Server& from, std::size_t slot, std::uint64_t seen,
                    const TimeLimit& until) {
        redirections_.fetch_add(1, std::memory_order_relaxed);
        std::optional<Endpoint> endpoint = parse_redirection(reply);
        if (!endpoint) return {};
        Server& server = cluster_.server(std::move(*endpoint), from);
        if (reply.is_error("ASK")) return {&server, true};
        static_cast<void>(cluster_.refresh(seen, until, &server));
        cluster_.set_primary(slot, server);
        return {&server, false};
    }

    static std::unexpected<Error> give_up(const char* operation, std::optional<Error> error) {
        if (!error) return failure(Errc::unavailable, operation, "no server owns this key's hash slot");
        return failure(Errc::unavailable, operation, error->reason());
    }

    // Exponential backoff with jitter. Returns false if the time limit has passed.
    static bool pause(unsigned tries, const TimeLimit& until) {
        const auto longest = std::min(5u << std::min(tries, 6u), 250u);
        const auto chosen = TimeLimit::Clock::now().time_since_epoch().count() / 1000 % longest + longest / 2;
        const int wait = std::min(until.left_ms(), static_cast<int>(chosen));
        os::pause_ns(static_cast<std::uint64_t>(wait) * 1'000'000);
        return !until.passed();
    }

    static constexpr TimeLimit::Clock::duration least_wait = std::chrono::milliseconds(10);

    const std::chrono::milliseconds request_timeout_;
    Cluster cluster_;
    // Set when a server fails to respond, because a failover may then change the slot map.
    std::atomic<bool> out_of_date_{false};
    std::atomic<std::uint64_t> requests_{0};
    std::atomic<std::uint64_t> retries_{0};
    std::atomic<std::uint64_t> redirections_{0};
    std::atomic<std::uint64_t> errors_{0};
    std::atomic<std::uint64_t> time_us_{0};
    std::unique_ptr<Worker> refresher_{}; // declared last, because its thread uses cluster_
};

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
