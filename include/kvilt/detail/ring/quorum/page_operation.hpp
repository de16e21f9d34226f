// Reads one page of a shard scan from a read quorum.
#pragma once

#include <kvilt/detail/ring/protocol/cell_buffer.hpp>
#include <kvilt/detail/ring/protocol/coordinator.hpp>
#include <kvilt/detail/ring/protocol/operation.hpp>
#include <kvilt/detail/ring/protocol/payload.hpp>
#include <kvilt/detail/ring/quorum/expired_values.hpp>
#include <kvilt/detail/ring/quorum/replica_set.hpp>

#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

struct PageRequest {
    ShardId shard = 0;
    std::string from{}; // inclusive start; in reverse, the exclusive upper bound (empty: none)
    bool reverse = false;
    std::uint32_t bytes = 64 * 1024;
    ConsistencyLevel level = ConsistencyLevel::standard;
    Bytes limit{}; // the other end of the range (empty: none); a page of a leader may go beyond it
};

// The entries of a page, and the start of the next page if there is one.
struct KeyPage {
    std::vector<std::pair<std::string, std::string>> pairs{};
    std::optional<std::string> next{};
};

struct PageReply {
    std::string cells;
    bool more;
};

// Merges the replies up to the last key that all of them cover. If values can expire, the tombstones of expired values
// are written back to the replicas before the operation completes.
template <class Coordinator>
class PageOperation final : public Operation {
public:
    using C = typename Coordinator::Conflict;
    using R = typename Coordinator::Replication;
    static constexpr std::size_t copies = R::replication_factor;

    PageOperation(Coordinator& coordinator, PageRequest request)
        : Operation(coordinator.next_operation()), coordinator_(coordinator), request_(std::move(request)),
          replicas_(coordinator, request_.shard, request_.level),
          placement_version_(coordinator.placement().placement_version()), fence_epoch_(coordinator.fence_epoch()) {}

    void start() override {
        auto plan = R::read_plan(request_.level, coordinator_.replication());
        if (!plan) return finish(std::unexpected(std::move(plan).error()));
        needed_ = plan->needed;
        syncs_ = plan->write_back;
        for (const bool even_suspects : {false, true}) ask(replicas_.to_ask(needed_), even_suspects);
    }
    void hedge() override { retry(); }
    void retry() override { ask(copies, true); }
    void expire() override {
        fail(Errc::unavailable, "scan",
             std::to_string(replicas_.counted(replies_.size())) + " of " + std::to_string(needed_) +
                 " required nodes responded" + refusal_);
    }

    void reply(const Message& message) override {
        coordinator_.learn_from(message);
        if constexpr (HasDeadlines<C>)
            if (phase_of(message) != (writes_back_ ? 1 : 0)) return;
        if (done() || replicas_.record_reply(message.from, !message.error) == nullptr) return;
        if (message.error) {
            refusal_ = ", and one failed: " + std::string(message.payload);
            for (const bool even_suspects : {false, true}) ask(replicas_.to_ask(needed_), even_suspects);
            return;
        }
        if constexpr (HasDeadlines<C>)
            if (writes_back_) return conclude_write_back();
        replies_.push_back({std::string(message.payload), message.has_more});
        if (replicas_.counted(replies_.size()) != needed_) return;
        if constexpr (HasDeadlines<C>)
            if (coordinator_.uses_ttls() && write_back_tombstones()) return;
        finish();
    }

    // Call page() after success. value_of(const Cell&) returns a Result holding the value, or nullopt for a tombstone.
    using Page = KeyPage;
    template <class ValueOf>
    Result<Page> page(ValueOf value_of) const {
        std::map<std::string, JoinedCell<C>, std::less<>> joined;
        std::optional<std::string> horizon;
        for (const PageReply& reply : replies_) {
            Bytes last;
            const bool read = payload::for_each_cell(reply.cells, [&](const payload::Entry& entry) {
                joined[std::string(entry.key)].add(entry.cell);
                last = entry.key;
            });
            if (!read) return failure(Errc::corruption, "scan", "a response is malformed");
            if (reply.more && (!horizon || (request_.reverse ? last > *horizon : last < *horizon)))
                horizon = std::string(last);
        }
        Page page;
        const auto add = [&](const std::string& key, const JoinedCell<C>& cell) -> Result<void> {
            if (horizon && (request_.reverse ? key < *horizon : key > *horizon)) return {};
            KVILT_TRY_ASSIGN(value, value_of(*cell.cell()));
            if (value) page.pairs.emplace_back(key, std::move(*value));
            return {};
        };
        if (request_.reverse)
            for (auto at = joined.rbegin(); at != joined.rend(); ++at) KVILT_TRY(add(at->first, at->second));
        else
            for (const auto& [key, cell] : joined) KVILT_TRY(add(key, cell));
        if (horizon) page.next = request_.reverse ? *horizon : *horizon + '\0';
        return page;
    }

private:
    using Replicas = typename ReplicaSetsOf<R>::ForRead;
    using State = typename Replicas::State;

    // Asks more replicas until `count` have answered or are expected to.
    void ask(std::size_t count, bool even_suspects) {
        for (auto& target : replicas_.targets()) {
            if constexpr (HasDeadlines<C>)
                if (writes_back_) return;
            if (done() || replicas_.count(State::asked) + replicas_.count(State::answered) >= count) return;
            if (target.state != State::idle || !coordinator_.alive(target.replica)) continue;
            if (!even_suspects && coordinator_.suspects(target.replica)) continue;
            Message page{.kind = MessageKind::read_page,
                         .placement_version = placement_version_,
                         .fence_epoch = fence_epoch_,
                         .operation = tag(0),
                         .shard = request_.shard,
                         .page_bytes = request_.bytes,
                         .reverse = request_.reverse,
                         .sync = syncs_, // the replica syncs before replying
                         .key = request_.from,
                         .context = request_.limit};
            replicas_.ask(target, target.replica);
            if (!coordinator_.send(page, target.replica, *this) && target.state == State::asked)
                target.state = State::failed;
        }
    }

    // ---- write-back of expiry tombstones

    // Sends the tombstones that a replica may lack, and adds them to the replies. Returns false if there are none,
    // and the operation can succeed at once.
    bool write_back_tombstones() {
        const ReadPlan plan = *R::read_plan(request_.level, coordinator_.replication());
        const std::size_t nodes = clock_copies_needed(plan);
        if (coordinator_.may_have_expired_early(nodes)) return finish(ExpiryTime::not_durable_error(nodes)), true;
        auto tombstones = missing_tombstones<C>(replies_, request_.shard, coordinator_.expiry_time(nodes));
        if (!tombstones.ok()) return finish(std::unexpected(std::move(tombstones).error())), true;
        if (tombstones->empty()) return false;
        replies_.push_back({std::move(*tombstones), false});
        needed_ = ring::tombstones_needed<R>(plan, coordinator_.replication());
        writes_back_ = true;
        replicas_.reset();
        for (auto& target : replicas_.targets()) {
            if (!coordinator_.alive(target.replica)) continue;
            Message cells{.kind = MessageKind::exchange,
                          .placement_version = placement_version_,
                          .fence_epoch = fence_epoch_,
                          .operation = tag(1),
                          .shard = request_.shard,
                          .sync = syncs_,
                          .payload = replies_.back().cells};
            replicas_.ask(target, target.replica);
            coordinator_.send(cells, target.replica, *this);
        }
        conclude_write_back();
        return true;
    }
    void conclude_write_back() {
        if (replicas_.counted(replicas_.count(State::answered)) >= needed_) finish();
    }

    Coordinator& coordinator_;
    PageRequest request_;
    Replicas replicas_;
    PlacementVersion placement_version_; // of the placement that chose the replicas
    std::uint64_t fence_epoch_;
    std::size_t needed_ = 1;
    bool syncs_ = false;
    bool writes_back_ = false; // second phase, needed only for expired values
    std::vector<PageReply> replies_{};
    std::string refusal_{}; // the end of the error message
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
