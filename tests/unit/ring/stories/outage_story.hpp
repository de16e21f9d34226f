// One seeded story in which nodes miss writes, logs overflow, disks fill up, the clock steps and the process dies.
// docs/design/testing.md#outages-and-full-disks
#pragma once

#include <kvilt/testing/detail/sim/random.hpp>

#include "../disks.hpp"
#include "story.hpp"
#include <array>

namespace ring_stories {

class OutageStory {
public:
    using Counts = std::map<std::string, std::uint64_t>;

    OutageStory(const Subject& subject, std::uint64_t seed, Counts& counts)
        : subject_(subject), random_(seed), counts_(counts), retains_little_(below(4) != 0),
          fills_disks_(below(2) == 0) {
        for (std::size_t disk = 0; disk < worlds_.size(); ++disk) {
            worlds_[disk].reset(new MemoryWorld({.seed = random_.next(), .capacity_bytes = disk_bytes}));
            worlds_[disk]->files().create_directory(disk < 4 ? std::to_string(disk) : "/ring").value();
        }
    }

    // Returns the events up to the first violation, or an empty string.
    std::string run() {
        try {
            open();
            for (int step = 0; step < 80; ++step) below(5) < 3 ? act() : disturb();
            heal();
        } catch (const std::exception& failed) {
            return failed.what() + ("\nafter" + events_);
        }
        return {};
    }

private:
    using MemoryWorld = testing::MemoryWorld;
    using Worlds = std::array<std::unique_ptr<MemoryWorld>, 5>; // the last has the clock and the ring's directory
    enum class Fate { durable, unsynced, uncertain, gone };
    static constexpr std::size_t disk_bytes = 32_MiB;

    std::uint64_t below(std::uint64_t end) { return random_.below(end); }
    static void require(bool holds, const std::string& violation) {
        if (!holds) throw Violation(violation);
    }
    void note(const std::string& event, const std::string& detail = {}) {
        ++counts_[event];
        events_ += " " + event + (detail.empty() ? "" : " ") + detail + ";";
    }
    NodeId any_node(const std::string& event) {
        const std::vector<NodeId> members = ring_->core().members();
        const NodeId node = members[below(members.size())];
        note(event, std::to_string(node.number));
        return node;
    }
    testing::ManualClock& clock() { return worlds_[4]->clock(); }
    bool is_sloppy() { return ring_->core().traits().write.uses_fallback_nodes; }

    void open() {
        Environment environment = worlds_[4]->environment();
        environment.files = &disks_;
        const NodeList nodes{{.directory = "0/n"}, {.directory = "1/n"}, {.directory = "2/n"}};
        ring_ = subject_.open({nodes, retains_little_, /*has_reserve=*/fills_disks_}, environment).value();
    }

    // ---- clients

    void act() {
        const std::string key = "k" + std::to_string(below(12));
        const std::uint64_t choice = below(10);
        if (choice < 6) return put(key, fills_disks_ ? below(12'000) : 0, below(3) == 0);
        choice < 8 ? erase(key) : void(read(key));
    }

    void put(const std::string& key, std::size_t bytes, bool sync, Duration ttl = forever) {
        const std::string tag = "<" + std::to_string(++writes_) + ">";
        note(sync ? "synced put" : "put", key.substr(0, 5) + tag);
        const auto written = ring_->put(key, tag + std::string(bytes, 'v'), sync, ttl);
        if (is_refused(written, Errc::full)) return void(values_[key][tag] = Fate::gone);
        supersede(key, Fate::uncertain);
        values_[key][tag] = !written || ttl != forever ? Fate::uncertain : sync ? Fate::durable : Fate::unsynced;
    }

    void erase(const std::string& key) {
        note("erase", key.substr(0, 5));
        const auto erased = ring_->erase(key);
        if (!is_refused(erased)) supersede(key, erased && !is_sloppy() ? Fate::gone : Fate::uncertain);
    }

    // Returns whether the key is known to be absent.
    bool read(const std::string& key) {
        note("read", key.substr(0, 5));
        const auto found = ring_->read(key);
        if (is_refused(found) || !found.ok() || (is_sloppy() && had_outage_)) return false;
        for (const auto& [tag, fate] : values_[key])
            require(fate == Fate::uncertain || found->contains(tag) == (fate != Fate::gone),
                    tag + (fate == Fate::gone ? " was refused, erased or expired, but is there" : " is lost"));
        return found->empty();
    }

    // Returns whether the request has had no effect. Full disks alone may cause no other error than `expected`.
    template <class T>
    bool is_refused(const Result<T>& result, Errc expected = Errc::siblings) {
        if (result.ok()) return false;
        const Errc code = result.error().code;
        note(code == Errc::full ? "refusal for space" : name_of(code));
        const bool is_transient = code == Errc::unavailable || code == Errc::outcome_unknown || code == Errc::full;
        require(code == expected || (had_outage_ && is_transient), result.error().message());
        return code != Errc::outcome_unknown;
    }

    void supersede(const std::string& key, Fate next) {
        for (auto& [tag, fate] : values_[key])
            if (fate < Fate::uncertain) fate = next;
    }
    void doubt_unsynced() {
        for (auto& [key, values] : values_)
            for (auto& [tag, fate] : values)
                if (fate == Fate::unsynced) fate = Fate::uncertain;
    }

    void expire() {
        const std::string key = "t" + std::to_string(writes_);
        put(key, 0, true, 1h);
        const bool is_stored = !ring_->read(key).value_or("").empty() && !had_outage_;
        clock().advance(2h);
        if (!read(key) || !is_stored) return;
        note("expiry");
        values_[key].begin()->second = Fate::gone;
    }

    // ---- faults

    void disturb() {
        if (fills_disks_ && below(5) == 0) return fill_disks();
        const std::uint64_t choice = below(100);
        if (choice < 20) return take_node_out();
        if (choice < 28) return (void)ring_->start(any_node("start"));
        if (choice < 42) return grow_log();
        if (choice < 46) return note("flush"), (void)ring_->flush();
        if (choice < 50) return expire();
        if (choice < 54) return note("clock step"), clock().set_wall_time(clock().wall_time() - 5h);
        if (choice < 62) return restart(die());
        if (choice < 64) return note("close"), (void)ring_->close(), restart(die());
        if (choice < 88) return maybe_dying([this] { maintain(below(2) == 0); });
        if (choice < 91) return maybe_dying([this] { change_members(); });
        if (choice < 94) return maybe_dying([this] { rebuild(); });
        heal();
    }

    void take_node_out() {
        had_outage_ = true;
        if (below(4) != 0) start_all();
        (void)(below(2) == 0 ? ring_->stop(any_node("stop")) : ring_->crash(any_node("crash")));
    }
    void start_all() {
        for (const NodeId node : ring_->core().down_nodes())
            note("start", std::to_string(node.number)), (void)ring_->start(node);
    }

    // As another program would. It leaves alone what a node then frees.
    void fill_disks() {
        const bool fills_all = below(2) == 0;
        for (std::size_t disk = 0; disk < 4; ++disk) {
            if ((!fills_all && below(3) != 0) || std::exchange(is_full_[disk], true)) continue;
            note("full disk", std::to_string(disk));
            worlds_[disk]->set_capacity(worlds_[disk]->used_bytes() + below(2) * below(64_KiB));
        }
    }

    // Half a megabyte makes a log worth truncating. The larger thresholds are reached by entries that are not stored.
    void grow_log() {
        if (!fills_disks_ && below(6) == 0) {
            note("long keys");
            for (int n = 0; n < 10; ++n) put(std::string(60'000, static_cast<char>('a' + n % 2)), 0, false);
        }
        static const std::string filler(1_MiB, 'k');
        const bool overflows = below(3) == 0;
        note(overflows ? "log overflow" : "log growth");
        for (const NodeId node : ring_->core().members()) {
            auto* const replica = below(6) != 0 ? ring_->core().slot(node).replica() : nullptr;
            for (int n = overflows ? 9 : 1; n > 0 && replica != nullptr && replica->change_log().is_on(); --n)
                replica->change_log().add(filler, 1, [](Bytes, const Cell&) {});
        }
    }

    // Returns the disks as a kill or a power loss would leave them now.
    Worlds die() {
        const bool is_kill = below(3) == 0;
        note(is_kill ? "kill" : "power loss");
        if (!is_kill) doubt_unsynced();
        Worlds left;
        for (std::size_t disk = 0; disk < left.size(); ++disk) {
            const auto kept = testing::CrashChoice::seeded(random_.next(), 50 * static_cast<unsigned>(below(3)));
            left[disk] = is_kill ? worlds_[disk]->kill() : worlds_[disk]->crash(kept);
            // MemoryWorld can bring back a removed file although its space has been reused, which no real disk does.
            const std::uint64_t free = worlds_[disk]->files().free_bytes("/");
            left[disk]->set_capacity(std::max(left[disk]->used_bytes(), worlds_[disk]->used_bytes()) + free);
        }
        return left;
    }
    void restart(Worlds next) {
        ring_.reset();
        worlds_ = std::move(next);
        open();
    }
    void maybe_dying(const std::function<void()>& work) {
        if (below(3) != 0) return work();
        Worlds next;
        std::uint64_t syncs = 1 + below(std::uint64_t{4} << below(5));
        for (const auto& world : worlds_)
            world->on_call([&](const testing::Call& call) {
                if (call.kind == testing::CallKind::sync && !call.done && --syncs == 0) next = die();
            });
        work();
        for (const auto& world : worlds_) world->on_call({});
        if (next[0] != nullptr) note("interruption"), restart(std::move(next));
    }

    // ---- the operator, who never asks for the full comparison that would cover up a wrong mark

    void maintain(bool is_brief) {
        note(is_brief ? "brief maintenance" : "maintenance");
        clock().advance(1min);
        for (std::uint64_t calls = is_brief ? 1 + below(6) : 1; calls > 0; --calls)
            counts_["purged key"] += ring_
                                         ->maintain({.time_max = is_brief ? Duration(0) : never,
                                                     .bytes_max = 1_GiB,
                                                     .rebuild_after = 0s,
                                                     .anti_entropy_interval = never,
                                                     .scrub_interval = never})
                                         .purged_keys;
    }

    void change_members() {
        had_outage_ = true;
        start_all();
        if (ring_->nodes().size() > 3) return (void)ring_->leave(any_node("leave"));
        note("join");
        (void)ring_->join({.directory = "3/n" + std::to_string(++writes_)});
    }

    void rebuild() {
        had_outage_ = true;
        (void)ring_->rebuild(any_node("rebuild"), DataLoss::refuse);
    }

    void heal() {
        note("healing");
        is_full_ = {};
        for (const auto& world : worlds_) world->set_capacity(disk_bytes);
        start_all();
        for (int round = 0; round == 0 || !ring_->health().empty(); ++round) {
            if (round == 6) throw Violation("maintenance does not heal this: " + ring_->health().front().text);
            maintain(false);
        }
        had_outage_ = false;
        require(ring_->differences().value() == 0, "the ring reports no problem, but its replicas differ");
        const std::size_t told = events_.size();
        for (const auto& entry : values_) read(entry.first);
        events_.resize(told);
    }

    Subject subject_;
    testing::sim::detail::DeterministicRandom random_;
    Counts& counts_;
    bool retains_little_, fills_disks_;
    bool had_outage_ = false; // since the ring was last healthy
    std::array<bool, 4> is_full_{};
    std::map<std::string, std::map<std::string, Fate>> values_{}; // by key, and by the tag that starts the value
    std::string events_{};
    int writes_ = 0;
    Worlds worlds_{};
    ::ring::Disks disks_{
        [this](char name) -> MemoryWorld& { return *worlds_[name == '/' ? 4 : static_cast<std::size_t>(name - '0')]; },
        true};
    std::unique_ptr<OperatedRing> ring_{};
};

} // namespace ring_stories
