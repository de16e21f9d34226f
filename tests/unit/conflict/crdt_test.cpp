#include <kvilt/codec/value_codec.hpp>
#include <kvilt/conflict/crdt.hpp>
#include <kvilt/testing/laws/conflict.hpp>

#include <doctest/doctest.h>

#include "../seed.hpp"
#include <array>
#include <iterator>
#include <map>
#include <set>

using namespace kvilt;
using namespace kvilt::testing;
using conflict::Crdt;
using laws::detail::OwnedCell;
using laws::detail::same_cell;

namespace {

enum class Bug {
    none,
    keeps_incarnation, // a node that has forgotten writes goes on with the same incarnation
    adds_up_early,     // a purge adds up parts that nodes still change
    trusts_old_reads,  // a remove takes over a cell that was read before a purge
};

using Ids = std::set<std::size_t>;

Ids unite(const Ids& a, const Ids& b) {
    Ids both = a;
    both.insert(b.begin(), b.end());
    return both;
}
Ids without(const Ids& a, const Ids& b) {
    Ids left;
    std::set_difference(a.begin(), a.end(), b.begin(), b.end(), std::inserter(left, left.end()));
    return left;
}

// A cell, the changes that it must contain, and the inserts of which nobody has removed the item.
struct Copy {
    OwnedCell owned{};
    Ids known{};
    Ids live{};
    std::uint64_t fence_epoch = 0; // of the ring when a client read the cell

    void join(const Copy& other) {
        std::string scratch;
        owned = OwnedCell(Crdt::join(owned.cell(), other.owned.cell(), scratch));
        const Ids removed = unite(without(known, live), without(other.known, other.live));
        live = without(unite(live, other.live), removed);
        known = unite(known, other.known);
    }
};

// Three replicas of one key: a counter or a set. Messages are lost, late and repeated, nodes lose what they have not
// synced, and purges end anywhere.
class Replicas {
public:
    Replicas(std::uint64_t run_seed, bool counts, Bug bug) : random_(run_seed), counts_(counts), bug_(bug) {}

    std::string run() {
        for (std::size_t step = 0; step < 250; ++step) {
            act();
            for (const Node& node : nodes_)
                if (std::string wrong = check(node.now); !wrong.empty()) return wrong;
        }
        exchange_all();
        for (const Node& node : nodes_)
            if (!same_cell(node.now.owned.cell(), nodes_[0].now.owned.cell())) return "the replicas differ at the end";
        return check(nodes_[0].now);
    }

    std::size_t sums() const noexcept { return sums_; } // how often a replica has added up parts
    const std::vector<OwnedCell>& samples() const noexcept { return samples_; }

private:
    struct Node {
        Copy now{};
        Copy synced{};
        std::uint64_t writes = 0;
        std::uint32_t incarnation = 1;
        std::uint64_t fence_epoch = 0;
    };
    struct Message {
        std::size_t to = 0;
        Copy copy{};
        std::uint64_t fence_epoch = 0;
    };

    void act() {
        Node& node = nodes_[random_.below(nodes_.size())];
        switch (random_.below(12)) {
        case 0:
            client_ = node.now;
            client_.fence_epoch = front_epoch_;
            break;
        case 1:
            node.synced = node.now;
            break;
        case 2:
            node.now = node.synced;
            if (bug_ != Bug::keeps_incarnation) ++node.incarnation;
            break;
        case 3:
            if (random_.one_in(2)) purge();
            break;
        case 4:
        case 5:
        case 6:
            deliver();
            break;
        default:
            change(node);
        }
    }

    void change(Node& node) {
        const std::size_t id = changes_.size();
        const std::string item(1, static_cast<char>('a' + random_.below(4)));
        const auto amount = static_cast<std::int64_t>(random_.below(300)) - 500;
        const bool removes = !counts_ && random_.one_in(3);
        const std::uint64_t read_in = bug_ == Bug::trusts_old_reads ? ~std::uint64_t{0} : client_.fence_epoch;
        const std::string operation = counts_   ? Crdt::add(amount)
                                      : removes ? Crdt::remove(item, client_.owned.cell(), read_in)
                                                : Crdt::insert(item);
        if (removes && client_.owned.stamp.empty()) return;
        const WriteStamp by{NodeId{static_cast<std::uint32_t>(&node - nodes_.data())}, node.incarnation, node.writes,
                            node.fence_epoch};
        const Cell there = node.now.owned.cell();
        std::string scratch;
        const auto cell =
            Crdt::write(there.stamp.empty() ? nullptr : &there, {}, by, RecordKind::put, operation, scratch);
        if (!cell && cell.error() == Errc::conflict) return; // read before a purge
        REQUIRE(cell);
        REQUIRE(Crdt::well_formed(*cell));
        Ids same;
        for (std::size_t n = 0; n < id; ++n)
            if (changes_[n].item == item) same.insert(n);
        Copy after = node.now;
        if (removes) {
            after.join(client_);
            for (const std::size_t seen : client_.live)
                if (same.contains(seen)) after.live.erase(seen);
        } else {
            changes_.push_back({item, amount});
            after.live = without(after.live, counts_ ? Ids{} : same);
            after.live.insert(id);
            after.known.insert(id);
        }
        after.owned = OwnedCell(*cell);
        node.now = after;
        ++node.writes;
        for (std::size_t to = 0; to < nodes_.size(); ++to)
            for (std::size_t times = random_.below(4); times > 1; --times)
                sent_.push_back({to, after, node.fence_epoch});
        if (samples_.size() < 12 || random_.one_in(8)) sample(*cell);
    }

    void sample(const Cell& cell) {
        if (samples_.size() < 12)
            samples_.emplace_back(cell);
        else
            samples_[random_.below(12)] = OwnedCell(cell);
    }

    void deliver() {
        if (sent_.empty()) return;
        std::swap(sent_[random_.below(sent_.size())], sent_.back());
        const Message message = sent_.back();
        sent_.pop_back();
        Node& node = nodes_[message.to];
        if (message.fence_epoch < node.fence_epoch) return;
        node.now.join(message.copy);
        ++node.writes;
    }

    void exchange_all() {
        Copy all;
        for (const Node& node : nodes_) all.join(node.now);
        for (Node& node : nodes_) node.now.join(all);
    }

    // As PurgeOperation, with writes and failures in between.
    void purge() {
        std::uint64_t entered = ~std::uint64_t{0};
        for (const Node& node : nodes_) {
            entered = std::min(entered, node.fence_epoch);
            fence_epoch_ = std::max(fence_epoch_, node.fence_epoch); // a refusal tells of it
        }
        if (random_.one_in(2)) exchange_all();
        const OwnedCell confirmed = nodes_[0].now.owned;
        for (Node& node : nodes_) {
            if (!same_cell(node.now.owned.cell(), confirmed.cell())) return;
            node.synced = node.now;
        }
        if (confirmed.stamp.empty() || random_.one_in(4)) return;
        for (std::size_t n = random_.below(3); n > 0; --n) change(nodes_[random_.below(nodes_.size())]);
        for (Node& node : nodes_) {
            if (random_.one_in(10)) return;
            node.fence_epoch = std::max(node.fence_epoch, fence_epoch_ + 1);
            if (random_.one_in(4)) change(node);
        }
        front_epoch_ = ++fence_epoch_;
        for (Node& node : nodes_) {
            if (random_.one_in(8)) continue;
            if (random_.one_in(4)) change(nodes_[random_.below(nodes_.size())]);
            if (!same_cell(node.now.owned.cell(), confirmed.cell())) continue;
            if (Crdt::values(confirmed.cell()) == 0) {
                node.now = Copy();
                continue;
            }
            std::string scratch;
            const std::uint64_t all_entered = bug_ == Bug::adds_up_early ? fence_epoch_ + 1 : entered;
            node.now.owned = OwnedCell(Crdt::pruned(confirmed.cell(), scratch, all_entered));
            sums_ += Crdt::Siblings::values(node.now.owned.cell()) < Crdt::Siblings::values(confirmed.cell());
        }
    }

    std::string check(const Copy& copy) const {
        if (copy.owned.stamp.empty()) return copy.live.empty() ? "" : "a cell vanished";
        const Cell cell = copy.owned.cell();
        if (!Crdt::well_formed(cell)) return "a cell is malformed";
        if (counts_) {
            std::int64_t sum = 0;
            for (const std::size_t id : copy.known) sum += changes_[id].amount;
            return Crdt::count(cell) == sum ? "" : "a counter has another value than the sum of its additions";
        }
        std::set<Bytes> expected;
        for (const std::size_t id : copy.live) expected.insert(changes_[id].item);
        const std::vector<Bytes> items = Crdt::items(cell);
        return std::equal(items.begin(), items.end(), expected.begin(), expected.end()) ? "" : "a set has other items";
    }

    struct Change {
        std::string item{};
        std::int64_t amount = 0;
    };

    laws::detail::TestRandom random_;
    bool counts_;
    Bug bug_;
    std::array<Node, 3> nodes_{};
    Copy client_{};
    std::vector<Message> sent_{};
    std::vector<Change> changes_{};
    std::vector<OwnedCell> samples_{};
    std::uint64_t fence_epoch_ = 0;
    std::uint64_t front_epoch_ = 0;
    std::size_t sums_ = 0;
};

// The first thing that is wrong in many runs. Counts how often a replica has added up parts of a counter.
std::string first_error(bool counts, Bug bug, std::size_t& sums) {
    const std::uint64_t runs = from_environment("KVILT_CAMPAIGN", 150);
    for (std::size_t n = 0; n < runs; ++n) {
        Replicas replicas(mix(seed(), n), counts, bug);
        if (std::string wrong = replicas.run(); !wrong.empty()) return wrong + " (run " + std::to_string(n) + ")";
        sums += replicas.sums();
    }
    return {};
}

} // namespace

TEST_CASE("a counter sums its additions and a set holds the items inserted and not removed") {
    MESSAGE("KVILT_SEED=", seed());
    std::size_t sums = 0;
    CHECK(first_error(true, Bug::none, sums) == "");
    CHECK(sums > 100);
    CHECK(first_error(false, Bug::none, sums) == "");
}

TEST_CASE("the model catches bugs in counters and sets") {
    std::size_t sums = 0;
    CHECK(first_error(true, Bug::keeps_incarnation, sums) != "");
    CHECK(first_error(true, Bug::adds_up_early, sums) != "");
    CHECK(first_error(false, Bug::trusts_old_reads, sums) != "");
}

TEST_CASE("cells of counters and sets satisfy the laws of a join") {
    for (const bool counts : {true, false}) {
        Replicas replicas(seed(), counts, Bug::none);
        REQUIRE(replicas.run() == "");
        CHECK(laws::check_conflict<conflict::VectorClock<>>(replicas.samples()) == "");
    }
}

TEST_CASE("a value that is not a well-formed counter or set operation is rejected") {
    std::string scratch;
    for (const Bytes value : {"", "plain", "+short", "r", "r\1\5ab"})
        CHECK(Crdt::write(nullptr, {}, {.incarnation = 1}, RecordKind::put, value, scratch).error() ==
              Errc::invalid_argument);
}
