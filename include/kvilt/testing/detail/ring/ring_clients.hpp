// The clients of a simulated ring, which record their operations and results. See docs/design/testing.md.
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/detail/ring/operations/room_check.hpp>
#include <kvilt/testing/detail/checkers/sibling_operations.hpp>
#include <kvilt/testing/detail/ring/ring_node.hpp>
#include <kvilt/testing/detail/ring/sites.hpp>

#include <algorithm>
#include <deque>
#include <map>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim {

namespace detail {

/// Identifies one client operation in a simulation. The operation depends only on the seed and these two fields, so
/// shrinking can remove other operations without changing it.
struct ClientStep {
    std::uint32_t client = 0; ///< The client, counting from 0.
    std::uint32_t number = 0; ///< The position in the client's sequence of operations, counting from 0.
};

/// Configures the client workload of a RingSimulation. Operations that are neither writes nor erases are reads.
struct ClientOptions {
    std::uint32_t clients = 4;          ///< The number of concurrent clients.
    std::uint32_t operations = 10;      ///< The number of operations per client.
    std::uint32_t keys = 1;             ///< The number of distinct keys, at least 1. Fewer keys cause more conflicts.
    Duration think_time_max = 1ms;      ///< The maximum pause between a client's operations. Must be positive.
    std::uint64_t write_percent = 45;   ///< The percentage of operations that are writes.
    std::uint64_t erase_percent = 10;   ///< The percentage of operations that are erases.
    std::uint64_t context_percent = 80; ///< The percentage of writes and erases that pass the last read's context.
    std::size_t value_bytes = 0;        ///< The minimum size of a value in bytes.
    /// If positive, half of the written values get a random TTL of up to this length. Requires a conflict policy with
    /// TTL support.
    Duration ttl_max = 0s;
    std::uint64_t every_site_percent = 0; ///< In a multi-site ring, the percentage of operations that use all sites.
};

} // namespace detail

/// Returns all operations of the workload, as a starting point for RingOptions::steps.
inline std::vector<detail::ClientStep> steps_of(const detail::ClientOptions& options) {
    std::vector<detail::ClientStep> steps;
    for (std::uint32_t number = 0; number < options.operations; ++number)
        for (std::uint32_t client = 0; client < options.clients; ++client) steps.push_back({client, number});
    return steps;
}

namespace detail {

/// The histories of several keys in a store that keeps siblings, indexed by key.
using SiblingHistories = std::map<std::string, SiblingOperations, std::less<>>;

/// Drops the sibling information from a history, so that the register checkers can verify it.
inline Operations registers_of(const SiblingOperations& operations) {
    Operations registers;
    for (const SiblingOperation& each : operations) registers.push_back(each.operation);
    return registers;
}

/// @cond
// A client operation in progress.
struct ClientCall {
    std::uint32_t client = 0;
    std::uint64_t next = 0; // index of the client's next step
    std::string key{};
    std::string value{};
    std::string context{};
    Deadline deadline = no_deadline;
    ConsistencyLevel level = ConsistencyLevel::standard;
    std::size_t place = 0; // index in the history of the key
    SiblingOperation result{};
};

// The last read of a key by a client.
struct LastRead {
    std::string context{};
    ValueIds values{};
};

// Each client runs its operations one after another, at least a microsecond apart, and picks a random coordinator for
// each operation. The nodes must outlive this object, and this object must outlive any operations still running on
// them. Not thread-safe.
template <class Ring>
class RingClients {
public:
    using C = typename Ring::Conflict;
    using Node = RingNode<Ring>;
    using Timeouts = typename Node::Timeouts;
    // Whether clients pass the context of a read to later writes.
    static constexpr bool siblings = C::needs_current_value;

    RingClients(const ClientOptions& options, std::uint64_t seed, EventQueue& queue, std::deque<Node>& nodes)
        : options_(options), seed_(seed), queue_(queue), nodes_(nodes), left_(options.clients) {}

    void begin(const std::vector<ClientStep>& steps) {
        for (const ClientStep& step : steps) left_[step.client].push_back(step.number);
        busy_ = left_.size();
        for (std::uint32_t client = 0; client < left_.size(); ++client) next(client, 0);
    }

    bool done() const noexcept { return busy_ == 0; }
    const SiblingHistories& histories() const noexcept { return histories_; }
    std::uint64_t answered() const noexcept { return answered_; }
    std::uint64_t unknown() const noexcept { return unknown_; }
    std::uint64_t failed() const noexcept { return failed_; }
    const std::map<Errc, std::uint64_t>& errors() const noexcept { return errors_; }
    const std::string& first_refusal() const noexcept { return first_refusal_; } // see RingVerdict::refused

    static std::string key_of(std::uint64_t number) { return "key-" + std::to_string(number); }

    // Issues an extra read to find the final value of a key. Call this only after all sites have converged.
    void read(const std::string& key, Node& via) {
        auto call = std::make_shared<Call>();
        call->client = options_.clients;
        call->key = key;
        call->result.operation.site = every_site;
        ask(via, call);
    }

private:
    using Call = ClientCall;
    using Shared = std::shared_ptr<Call>;

    void next(std::uint32_t client, std::size_t at) {
        if (at == left_[client].size()) {
            --busy_;
            return;
        }
        DeterministicRandom random(mix(mix(seed_, client), left_[client][at]));
        const std::uint64_t think_us = 1 + random.below(to_us(options_.think_time_max));
        queue_.after(think_us, [this, client, at, random]() mutable { take_step(client, at, random); });
    }

    void take_step(std::uint32_t client, std::size_t at, DeterministicRandom& random) {
        auto call = std::make_shared<Call>();
        call->client = client;
        call->next = at + 1;
        call->key = key_of(random.below(options_.keys));
        const std::uint64_t what = random.below(100);
        const bool with_context = random.below(100) < options_.context_percent;
        Node* const via = node_from(random.below(nodes_.size()));
        Operation& operation = call->result.operation;
        if (what < options_.write_percent) {
            operation.kind = Operation::Kind::write;
            operation.value = ValueId{client + 1} * 1'000 + left_[client][at];
            call->value = std::to_string(operation.value) + ' ';
            call->value.resize(std::max(call->value.size(), options_.value_bytes), '.');
            if constexpr (HasDeadlines<C>)
                if (via != nullptr && to_us(options_.ttl_max) != 0 && random.below(2) == 0) {
                    const Deadline now =
                        Ring::has_leader ? via->member().replica_store().ring_time() : to_us(via->clock().wall_time());
                    call->deadline = now + random.below(to_us(options_.ttl_max));
                    operation.expires = true;
                }
        } else if (what < options_.write_percent + options_.erase_percent) {
            operation.kind = Operation::Kind::erase;
        }
        if (siblings && operation.kind != Operation::Kind::read && with_context) {
            const LastRead& last_read = last_reads_[{client, call->key}];
            call->context = last_read.context;
            call->result.values = last_read.values;
        }
        if (via == nullptr) return next(client, at + 1); // no node can take the request
        if constexpr (sites_of<typename Ring::Replication> > 1) {
            const bool asks_all = random.below(100) < options_.every_site_percent;
            call->level = asks_all ? ConsistencyLevel::quorum : ConsistencyLevel::standard;
            operation.site = asks_all ? every_site : static_cast<std::uint32_t>(via->placement().site_of(via->self()));
        }
        ask(*via, call);
    }

    Node* node_from(std::uint64_t first) {
        for (std::size_t n = 0; n < nodes_.size(); ++n)
            if (Node& node = nodes_[(first + n) % nodes_.size()]; node.is_serving()) return &node;
        return nullptr;
    }

    void ask(Node& via, const Shared& call) {
        call->result.operation.client = call->client;
        call->result.operation.start_us = queue_.now_us();
        call->result.operation.outcome = Operation::Outcome::unknown;
        SiblingOperations& history = histories_[call->key];
        call->place = history.size();
        history.push_back(call->result);
        auto& coordinator = via.member().coordinator();
        const Operation::Kind kind = call->result.operation.kind;
        if (kind == Operation::Kind::read) {
            via.launch(std::make_unique<typename Ring::Read>(coordinator, call->key, call->level), Timeouts{},
                       [this, call](typename Ring::Read* read) { finish_read(call, read); });
            return;
        }
        const ring::WriteRequest request{.key = call->key,
                                         .kind =
                                             kind == Operation::Kind::erase ? RecordKind::tombstone : RecordKind::put,
                                         .value = call->value,
                                         .context = call->context,
                                         .level = call->level,
                                         .deadline = call->deadline};
        using RoomCheck = ring::RoomCheck<typename Ring::Coordinator>;
        const ring::RoomNeed need(request);
        const ShardId shard = via.placement().shard_of(call->key);
        if (!RoomCheck::is_needed(coordinator, shard, need)) return start_write(via, call, request);
        via.launch(std::make_unique<RoomCheck>(coordinator, shard, call->level, need), Timeouts{},
                   [this, &via, call, request](RoomCheck* check) {
                       if (check != nullptr && check->result()) return start_write(via, call, request);
                       finish(call, Operation::Outcome::failed, check);
                   });
    }

    void start_write(Node& via, const Shared& call, const ring::WriteRequest& request) {
        via.launch(std::make_unique<typename Ring::Write>(via.member().coordinator(), request), Timeouts{},
                   [this, call](typename Ring::Write* write) { finish_write(call, write); });
    }

    void finish_read(const Shared& call, typename Ring::Read* read) {
        if (read == nullptr || !read->result()) return finish(call, Operation::Outcome::failed, read);
        SiblingOperation& result = call->result;
        LastRead& last_read = last_reads_[{call->client, call->key}];
        last_read = {};
        if (const auto& cell = read->cell()) {
            C::for_each_value(*cell, [&](Bytes value) { result.values.push_back(id_of(value)); });
            result.operation.version = version_of(*cell);
            last_read = {C::context(*cell), result.values};
        }
        if (!result.values.empty()) result.operation.value = result.values.front();
        finish(call, Operation::Outcome::ok, read);
    }

    // Records the outcome of a write. If the store reports that nothing was written, the outcome is `failed` rather
    // than `unknown`, so that the checkers report a violation if the value appears later.
    void finish_write(const Shared& call, typename Ring::Write* write) {
        if (write == nullptr) return finish(call, Operation::Outcome::unknown, write);
        if (write->cell()) call->result.operation.version = version_of(*write->cell());
        if (write->result()) return finish(call, Operation::Outcome::ok, write);
        const Errc code = write->result().error().code;
        const bool refused = code == Errc::unavailable || code == Errc::conflict || code == Errc::siblings ||
                             (ring::is_storage_failure(code) && !write->cell());
        finish(call, refused ? Operation::Outcome::failed : Operation::Outcome::unknown, write);
    }

    void finish(const Shared& call, Operation::Outcome outcome, const ring::Operation* operation) {
        Operation& result = call->result.operation;
        result.outcome = outcome;
        result.end_us = queue_.now_us();
        histories_[call->key][call->place] = call->result;
        answered_ += outcome == Operation::Outcome::ok;
        unknown_ += outcome == Operation::Outcome::unknown;
        failed_ += outcome == Operation::Outcome::failed;
        if (operation != nullptr && !operation->result()) note_error(operation->result().error());
        if (call->client < options_.clients) next(call->client, call->next);
    }

    void note_error(const Error& error) {
        ++errors_[error.code];
        if (first_refusal_.empty() && error != Errc::outcome_unknown && error != Errc::conflict &&
            error != Errc::siblings)
            first_refusal_ = "at " + std::to_string(queue_.now_us()) + " us: " + error.message();
    }

    static ValueId id_of(Bytes value) noexcept {
        ValueId id = 0;
        for (const char digit : value) {
            if (digit < '0' || digit > '9') break;
            id = id * 10 + static_cast<ValueId>(digit - '0');
        }
        return id;
    }

    // Maps a cell's stamp to a number that sorts like the conflict policy: first by time, then by node. If both are
    // equal, a tombstone sorts after a value.
    static std::uint64_t version_of(const Cell& cell) noexcept {
        constexpr std::uint64_t long_before_us = 1'699'999'000'000'000; // earlier than any clock of a simulation
        if constexpr (requires { C::node(cell); })
            return (C::time(cell) - (long_before_us << hybrid_counter_bits)) << 8 | C::node(cell).number << 1 |
                   (C::values(cell) == 0 ? 1 : 0);
        else
            return 0;
    }

    ClientOptions options_;
    std::uint64_t seed_;
    EventQueue& queue_;
    std::deque<Node>& nodes_;
    std::vector<std::vector<std::uint32_t>> left_; // remaining steps of each client
    std::size_t busy_ = 0;
    std::map<std::pair<std::uint32_t, std::string>, LastRead> last_reads_{};
    SiblingHistories histories_{};
    std::uint64_t answered_ = 0;
    std::uint64_t unknown_ = 0;
    std::uint64_t failed_ = 0;
    std::map<Errc, std::uint64_t> errors_{};
    std::string first_refusal_{};
};
/// @endcond

} // namespace detail

} // namespace kvilt::inline KVILT_ABI::testing::sim
