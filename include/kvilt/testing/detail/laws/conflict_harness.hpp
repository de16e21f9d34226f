// Simulates replicas for the conflict policy laws. The replicas accept writes independently, clients pass contexts, the
// network drops, duplicates and reorders messages, and nodes lose unsynced writes.
#pragma once

#include <kvilt/conflict/concept.hpp>
#include <kvilt/core/hybrid_clock.hpp>
#include <kvilt/testing/detail/laws/test_data.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::laws::detail {

/// @cond
inline bool same_cell(const Cell& a, const Cell& b) noexcept {
    return a.kind == b.kind && a.stamp == b.stamp && a.value == b.value;
}
/// @endcond

/// A Cell that owns its bytes, used to pass samples to check_conflict().
struct OwnedCell {
    /// Creates a put with an empty stamp and an empty value.
    OwnedCell() = default;
    /// Copies `cell`.
    explicit OwnedCell(const Cell& cell) : kind(cell.kind), stamp(cell.stamp), value(cell.value) {}
    /// Returns a view that is valid until this object is modified or destroyed.
    Cell cell() const noexcept { return {kind, stamp, value}; }

    RecordKind kind = RecordKind::put; ///< Whether the cell is a value or a tombstone.
    std::string stamp{};               ///< The conflict policy's metadata.
    std::string value{};               ///< The encoded value.
};

/// @cond
// A policy that keeps all concurrent values, so that the expected values of a cell are known exactly.
template <class C>
concept KeepsSiblings = C::provides.has(Capability::siblings) ||
                        requires(const Cell& cell, std::string& scratch) { C::merged(cell, scratch); };

// Makes random writes to one key, and pairs each cell with a model that consists of two bit sets: the writes that the
// cell has seen, and the writes whose values it still holds. Models are joined as sets. If a cell differs from its
// model, the policy has lost or resurrected a value.
template <ConflictPolicy C>
    requires(C::stamp_bytes != 0)
class ConflictHarness {
public:
    struct Options {
        std::uint64_t seed = 1;
        std::size_t steps = 120;
        bool crashes = false; // nodes crash and forget what they have not synced
        bool renews = true;   // a node that may have lost writes gets a new incarnation, as the protocol requires
    };

    explicit ConflictHarness(const Options& options) : options_(options), random_(mix(options.seed)) {
        for (Replica& replica : replicas_) replica.renew_clock(0);
    }

    // Returns a description of the violation, or an empty string.
    std::string run() {
        std::string wrong;
        for (std::size_t step = 0; wrong.empty() && step < options_.steps; ++step) wrong = act();
        if (wrong.empty()) wrong = heal();
        return wrong.empty() ? wrong : wrong + " (seed " + std::to_string(options_.seed) + ")";
    }

    // A sample of the distinct cells that occurred. It deliberately includes pairs of cells with equal stamps but
    // different values, even though a correct store never produces such a pair.
    const std::vector<OwnedCell>& samples() const noexcept { return samples_; }
    std::size_t writes() const noexcept { return values_.size(); }
    std::size_t refused() const noexcept { return refused_; }
    std::size_t crashes() const noexcept { return crashes_; }
    // Number of deliveries that lost to the cell of the replica, in a policy without siblings.
    std::size_t lost() const noexcept { return lost_; }
    std::size_t values_most() const noexcept { return values_most_; }

    static constexpr std::size_t replicas = 3;
    static constexpr std::size_t clients = 3;
    static constexpr std::size_t writes_max = 64;

private:
    struct Copy {
        OwnedCell owned{};
        std::uint64_t known = 0; // the writes that the cell has seen
        std::uint64_t live = 0;  // writes whose values are in the cell
        bool there = false;
    };
    struct Replica {
        void renew_clock(std::uint64_t floor) {
            clock = std::make_unique<HybridClock<threads::One>>(clocks::Options{}, floor);
        }
        Copy now{};
        Copy synced{};
        std::uint64_t sequence = 0;
        std::uint64_t synced_sequence = 0;
        std::uint32_t incarnation = 1;
        std::unique_ptr<HybridClock<threads::One>> clock{};
    };
    struct Message {
        std::size_t to = 0;
        Copy copy{};
    };

    std::string act() {
        ++now_us_;
        Replica& replica = replicas_[random_.below(replicas)];
        Copy& client = clients_[random_.below(clients)];
        switch (random_.below(10)) {
        case 0:
        case 1:
            client = replica.now;
            return {};
        case 2:
            replica.synced = replica.now;
            replica.synced_sequence = replica.sequence;
            return {};
        case 3:
            if (options_.crashes && random_.one_in(3)) crash(replica);
            return {};
        case 4:
        case 5:
        case 6:
            return deliver();
        default:
            return write(replica, client);
        }
    }

    void crash(Replica& replica) {
        replica.now = replica.synced;
        replica.sequence = replica.synced_sequence;
        replica.renew_clock(replica.clock->last());
        if (options_.renews) ++replica.incarnation;
        ++crashes_;
    }

    std::string write(Replica& replica, Copy& client) {
        if (values_.size() == writes_max) return {};
        const bool blind = !client.there || random_.one_in(4);
        const Copy told = blind ? Copy{} : client;
        if (std::string wrong = observe_time(replica, told); !wrong.empty()) return wrong;
        const RecordKind kind = random_.one_in(4) ? RecordKind::tombstone : RecordKind::put;
        const std::string context = told.there ? C::context(told.owned.cell()) : std::string();
        const std::string value = kind == RecordKind::put ? new_value() : std::string();
        WriteStamp stamp = stamp_of(replica);
        if (HasDeadlines<C> && now_us_ % 2 == 0) stamp.deadline = now_us_ % 3;
        const Cell there = replica.now.owned.cell();
        const Cell* const present = C::needs_current_value && replica.now.there ? &there : nullptr;
        std::string scratch, other_room;
        const Result<Cell> left = C::write(present, context, stamp, kind, value, scratch);
        if (!left) {
            ++refused_;
            return left.error() == Errc::conflict ? std::string()
                                                  : "write() fails unexpectedly: " + left.error().message();
        }
        if (!C::well_formed(*left)) return "write() returns a malformed cell";
        if (told.there && !C::covers(*left, told.owned.cell())) return "a write does not cover its context";
        if (present != nullptr && !C::covers(*left, there)) return "a write does not cover the current cell";
        sample(*left);
        if constexpr (ExpiresWithoutLeader<C>)
            if (const Deadline first = C::deadline(*left); first != no_deadline)
                sample(C::expired(*left, first, other_room));
        if (const std::string other = value + "'"; random_.one_in(4))
            if (const auto tie = C::write(present, context, stamp, RecordKind::put, other, other_room)) sample(*tie);
        client = modelled(replica.now, told, kind, *left); // the response to a write carries its context
        if (kind == RecordKind::put) values_.push_back(value);
        for (std::size_t to = 0; to < replicas; ++to) send(to, client);
        return merge_into(replica, client);
    }

    // Builds the model of a write from the coordinator's cell and the client's context.
    Copy modelled(const Copy& present, const Copy& told, RecordKind kind, const Cell& left) const {
        Copy fresh{.owned = OwnedCell(left), .known = told.known, .there = true};
        if (C::needs_current_value) {
            fresh.known |= present.known;
            fresh.live = present.live & ~told.known;
        }
        const std::uint64_t id = kind == RecordKind::put ? std::uint64_t{1} << values_.size() : 0;
        fresh.known |= id;
        fresh.live |= id;
        return fresh;
    }

    void send(std::size_t to, const Copy& copy) {
        // The network delivers zero, one or two copies.
        for (std::size_t times = random_.below(4); times > 1; --times) sent_.push_back({to, copy});
    }

    std::string deliver() {
        if (sent_.empty()) return {};
        std::swap(sent_[random_.below(sent_.size())], sent_.back());
        const Message message = std::move(sent_.back());
        sent_.pop_back();
        Replica& replica = replicas_[message.to];
        lost_ += C::total_order && replica.now.there && !C::covers(message.copy.owned.cell(), replica.now.owned.cell());
        return merge_into(replica, message.copy);
    }

    std::string merge_into(Replica& replica, const Copy& copy) {
        if (!copy.there) return {};
        if (std::string wrong = observe_time(replica, copy); !wrong.empty()) return wrong;
        ++replica.sequence;
        Copy& now = replica.now;
        if (!now.there) {
            now = copy;
        } else {
            std::string scratch;
            const Cell joined = C::join(now.owned.cell(), copy.owned.cell(), scratch);
            now.live = (now.live & copy.live) | (now.live & ~copy.known) | (copy.live & ~now.known);
            now.known |= copy.known;
            now.owned = OwnedCell(joined);
        }
        sample(now.owned.cell());
        return check(now);
    }

    std::string check(const Copy& copy) {
        const Cell cell = copy.owned.cell();
        if (!C::well_formed(cell)) return "join() returns a malformed cell";
        std::uint64_t found = 0;
        std::size_t unknown = 0, count = 0;
        C::for_each_value(cell, [&](Bytes value) {
            const auto place = std::find(values_.begin(), values_.end(), value);
            ++(place == values_.end() ? unknown : count);
            if (place != values_.end()) found |= std::uint64_t{1} << (place - values_.begin());
        });
        values_most_ = std::max(values_most_, count);
        if (unknown != 0 || (found & ~copy.known) != 0)
            return "a cell contains a value from a write that it never received";
        if (!KeepsSiblings<C>) return {};
        if (const std::uint64_t gone = copy.live & ~found; gone != 0)
            return "the value of write " + first_of(gone) + " was lost, although no later write superseded it";
        if (const std::uint64_t back = found & ~copy.live; back != 0)
            return "the value of write " + first_of(back) + " survives, although a later write superseded it";
        return {};
    }

    // Ends all faults, delivers all messages and exchanges all cells. After that, late or repeated messages must change
    // nothing.
    std::string heal() {
        const std::vector<Message> late = sent_;
        std::string wrong;
        while (wrong.empty() && !sent_.empty()) wrong = deliver();
        for (std::size_t round = 0; round < replicas * replicas * 2 && wrong.empty(); ++round)
            wrong = merge_into(replicas_[round % replicas], replicas_[round / replicas % replicas].now);
        const OwnedCell healed = replicas_[0].now.owned;
        for (std::size_t at = 0; at < late.size() && wrong.empty(); ++at)
            wrong = merge_into(replicas_[late[at].to], late[at].copy);
        if (!wrong.empty()) return wrong;
        for (const Replica& replica : replicas_)
            if (!same_cell(replica.now.owned.cell(), healed.cell())) return "replicas differ after healing";
        return {};
    }

    // Advances the node's clock with the timestamp of a cell that it has received.
    std::string observe_time(Replica& replica, const Copy& copy) {
        if (!copy.there) return {};
        const Result<void> seen = replica.clock->observe(C::time(copy.owned.cell()), wall_us(replica));
        return seen ? std::string() : seen.error().message();
    }

    WriteStamp stamp_of(Replica& replica) {
        std::uint64_t time = replica.sequence;
        if constexpr (!C::needs_current_value) time = replica.clock->now(wall_us(replica));
        return {.node = {number_of(replica)}, .incarnation = replica.incarnation, .time = time};
    }

    std::uint32_t number_of(const Replica& replica) const {
        return static_cast<std::uint32_t>(&replica - replicas_.data());
    }
    // The wall clocks of the nodes differ by up to 0.2 s.
    std::uint64_t wall_us(const Replica& replica) const {
        return 1'700'000'000'000'000 + now_us_ + mix(options_.seed, number_of(replica)) % 200'000;
    }

    // Every value is unique, and the first one is empty.
    std::string new_value() {
        if (values_.empty()) return {};
        return "w" + std::to_string(values_.size()) + std::string(random_.below(20), '.');
    }

    void sample(const Cell& cell) {
        for (const OwnedCell& each : samples_)
            if (same_cell(each.cell(), cell)) return;
        if (samples_.size() < samples_max)
            samples_.emplace_back(cell);
        else
            samples_[random_.below(samples_max)] = OwnedCell(cell);
    }

    static std::string first_of(std::uint64_t writes) { return std::to_string(std::countr_zero(writes)); }

    static constexpr std::size_t samples_max = 20;

    Options options_;
    TestRandom random_;
    std::array<Replica, replicas> replicas_{};
    std::array<Copy, clients> clients_{};
    std::vector<Message> sent_{};
    std::vector<std::string> values_{}; // value of each write, by its number
    std::vector<OwnedCell> samples_{};
    std::uint64_t now_us_ = 0;
    std::size_t refused_ = 0;
    std::size_t crashes_ = 0;
    std::size_t lost_ = 0;
    std::size_t values_most_ = 0;
};
/// @endcond

} // namespace kvilt::inline KVILT_ABI::testing::laws::detail
