// Plays events on a real ring in a MemoryWorld, and checks two rules after each of them:
//
// 1. An empty health() means that every replica has every promised write, and that no replicas differ.
// 2. The ring destroys the last copy of a promised write only with consent. Unplugged disks count as copies.
//
// The oracle is a list of the promised writes, and the files of each disk. It never asks the ring who has a write.
// docs/design/testing.md
#pragma once

#include "disk.hpp"
#include "operated_ring.hpp"
#include <stdexcept>

namespace ring_stories {

// clang-format off
enum class Action {
    write, write_unsynced, overwrite, erase, read, flush,                      // by clients
    maintain, maintain_briefly, scrub, reopen, kill, power_loss, join,         // to the ring
    crash, stop, start, rebuild, rebuild_with_consent, replace,                // to a node
    unplug, plug_in, damage, damage_manifest, empty, take_copy, restore_copy,  // to its disk
    mount_foreign, fail, recover,
};
inline constexpr const char* action_names[] = {
    "write", "write_unsynced", "overwrite", "erase", "read", "flush",
    "maintain", "maintain_briefly", "scrub", "reopen", "kill", "power_loss", "join",
    "crash", "stop", "start", "rebuild", "rebuild_with_consent", "replace",
    "unplug", "plug_in", "damage", "damage_manifest", "empty", "take_copy", "restore_copy",
    "mount_foreign", "fail", "recover",
};
// clang-format on

struct Step {
    Action action;
    std::size_t bay = 0;
};

struct Violation : std::runtime_error {
    using runtime_error::runtime_error;
};

class Story {
public:
    // Begins with a few synced keys that never change. Damage hits these, so it cannot pass for a torn WAL tail.
    Story(const Subject& subject, std::size_t nodes, std::uint64_t seed) : subject_(subject), random_(seed) {
        enter(std::make_unique<MemoryWorld>(MemoryWorld::Options{.seed = seed, .file_bytes_max = 64_MiB}));
        for (std::size_t node = 0; node < nodes; ++node) specs_.push_back(add_bay());
        ring_ = subject_.open({NodeList(specs_)}, world_->environment()).value();
        while (keys_ < fixed_keys) write(keys_++, 1, true);
        play({Action::maintain});
    }
    Story(const Story&) = delete;

    bool can_play(Step step) const {
        using enum Action;
        const Action action = step.action;
        if (action == reopen) return true;
        if (action < unplug && !is_open()) return false;
        if (action < crash) return (action != overwrite && action != erase) || changeable_key() != 0;
        const Bay& bay = bays_[step.bay];
        if (bay.node == no_node) return false;
        if (action < unplug) return action != crash || bay.is_up;
        if (action == plug_in) return bay.unplugged.has_value();
        if (action == recover) return bay.is_failing;
        if (bay.unplugged || bay.is_failing) return false;
        if (action == restore_copy) return bay.copy && bay.copy->old_since != 0;
        return !bay.mounted.contents.metadata.empty();
    }

    // Returns whether the step was possible and its call succeeded. Throws a Violation.
    bool play(Step step) {
        if (!can_play(step)) return false;
        if (step.action >= Action::unplug && step.action < Action::fail) play({Action::crash, step.bay});
        ++steps_;
        log_ += std::string("\n  ") + action_names[static_cast<int>(step.action)];
        if (step.action >= Action::crash) log_ += " " + std::to_string(step.bay);
        world_->clock().advance(10ms);
        succeeded_ = true;
        if (step.action >= Action::unplug)
            handle_disk(step.action, step.bay);
        else
            call_ring(step);
        world_->run_pending();
        observe(step.action < Action::unplug);
        check_last_copies(step);
        if (is_healthy()) check_replicas();
        return succeeded_;
    }

    bool is_open() const { return ring_ != nullptr; }
    bool is_healthy() const { return is_open() && health_.empty(); }
    const std::vector<HealthProblem>& health() const { return health_; }
    const std::vector<Bay>& bays() const { return bays_; }
    // The disks that have lost data since the ring was last whole.
    std::size_t harmed_disks() const { return harmed_.size(); }
    // Whether the faults, and not the ring, have made it impossible to keep some promised write.
    bool had_unavoidable_loss() const { return had_unavoidable_loss_; }
    // Whether the ring may be unable to prove that a rebuild is safe, although all disks that still exist are back.
    bool may_need_consent() const {
        return harmed_.size() > 1 || subject_.promises != Promises::quorum || was_deceived_ || may_look_forked_;
    }
    std::size_t pick(std::size_t choices) { return random_.next() % choices; }

    [[noreturn]] void violate(const std::string& rule) const {
        std::string text = std::string(subject_.name) + ": " + rule + log_;
        for (const HealthProblem& problem : health_) text += "\n  health(): " + problem.text;
        throw Violation(text);
    }

    // Leaves out numbers that only grow, such as terms and times, and keeps which disks agree on them.
    std::string fingerprint() const {
        std::set<std::string> facts{is_open() ? "open" : "closed", was_deceived_ ? "deceived" : "", health_kinds()};
        for (const auto& [key, promise] : promises_) facts.insert((promise.version == 0 ? "-" : "+") + holders(key));
        std::string text = statuses_;
        std::map<std::string, std::size_t> seen;
        const auto add = [&](const Disk& disk) {
            text += {disk.contents.is_damaged ? 'd' : ' ', disk.old_since != 0 ? 'o' : ' '};
            for (const auto& [name, value] : disk.contents.metadata)
                if (name == "whole" || name == "closed" || name == "unsettled")
                    text += name + value;
                else if (name.starts_with("position/") || name.starts_with("vote/"))
                    text += std::to_string(seen.emplace(name + value, seen.size()).first->second);
        };
        for (const Bay& bay : bays_) {
            add(bay.mounted);
            if (bay.unplugged) add(*bay.unplugged);
            text += '|';
        }
        for (const std::string& fact : facts) text += fact + '|';
        return text;
    }

private:
    static constexpr int fixed_keys = 3;

    struct Promise {
        int version; // 0 for an erasure
        bool is_synced;
        bool is_lost = false; // faults have destroyed every copy, which the ring must not conceal
    };

    // ---- Calls to the ring

    template <class T>
    bool note(const Result<T>& result) {
        if (!result.ok()) log_ += " (" + result.error().message() + ")";
        return succeeded_ = result.ok();
    }

    void call_ring(Step step) {
        const NodeId node = bays_[step.bay].node;
        switch (step.action) {
        case Action::write:
            write(keys_++, 1, true);
            break;
        case Action::write_unsynced:
            write(keys_++, 1, false);
            break;
        case Action::overwrite:
            write(changeable_key(), steps_, true);
            break;
        case Action::erase:
            write(changeable_key(), 0, true);
            break;
        case Action::read:
            check_reads();
            break;
        case Action::flush:
            note(ring_->flush());
            break;
        case Action::maintain:
            world_->clock().advance(2min);
            for (int call = 0; call < 20 && ring_->maintain({}).more; ++call) world_->run_pending();
            break;
        case Action::maintain_briefly:
            ring_->maintain({.time_max = 0s});
            break;
        case Action::scrub:
            note(ring_->scrub());
            break;
        case Action::join:
            note(ring_->join(add_bay()));
            break;
        case Action::crash:
            note(ring_->crash(node));
            break;
        case Action::stop:
            note(ring_->stop(node));
            break;
        case Action::start:
            note(ring_->start(node));
            break;
        case Action::rebuild:
            note(ring_->rebuild(node, DataLoss::refuse));
            break;
        case Action::rebuild_with_consent:
            give_up_unavailable_writes();
            note(ring_->rebuild(node, DataLoss::accept));
            break;
        case Action::replace:
            note(ring_->replace(node, add_bay()));
            break;
        default:
            restart(step.action);
        }
    }

    int changeable_key() const {
        for (const auto& [key, promise] : promises_)
            if (key >= fixed_keys && promise.version != 0 && !promise.is_lost) return key;
        return 0;
    }

    void write(int key, int version, bool sync) {
        log_ += " " + key_of(key);
        bool is_promised =
            note(version == 0 ? ring_->erase(key_of(key)) : ring_->put(key_of(key), value_of(key, version), sync));
        if (version == 0 && was_deceived_) is_promised = false; // it erases only the siblings that it can see
        if (version == 0) promises_.erase(key);                 // even a failed call may take effect
        if (subject_.promises == Promises::once_on_both) {
            observe(true);
            for (const NodeId owner : ring_->owners(key_of(key)))
                is_promised &= bay_of(owner).is_up && !bay_of(owner).is_failing &&
                               matches(bay_of(owner).mounted.contents.replica, key, version);
        }
        if (is_promised) promises_[key] = {version, sync};
        if (is_promised && version == 0)
            for (const NodeId owner : ring_->owners(key_of(key)))
                if (bay_of(owner).is_up) bay_of(owner).mounted.erased.insert(key); // observe() corrects this
    }

    void restart(Action how) {
        if (how == Action::reopen && is_open()) (void)ring_->close();
        if (how == Action::kill) enter(world_->kill());
        if (how == Action::power_loss) {
            enter(world_->crash(testing::CrashChoice::seeded(random_.next(), pick(2) == 0 ? 0 : 50)));
            had_power_loss_ = true;
            std::erase_if(promises_, [](const auto& entry) { return !entry.second.is_synced; });
        }
        ring_.reset();
        auto opened = subject_.open({NodeList(specs_)}, world_->environment());
        if (note(opened)) ring_ = std::move(*opened);
    }

    // ---- Disks

    void enter(std::unique_ptr<MemoryWorld> world) {
        ring_.reset();
        world_ = std::move(world);
        world_->on_call([this](const testing::Call& call) {
            using enum testing::CallKind;
            if (call.done && (call.kind == write || call.kind == remove || call.kind == rename || call.kind == resize))
                for (Bay& bay : bays_) bay.has_changed |= call.path.starts_with(bay.path);
        });
        for (Bay& bay : bays_) {
            bay.has_changed = true;
            if (bay.unplugged) reread(*bay.unplugged, bay.shelf() + "/node", false);
        }
        inject_faults();
    }

    void inject_faults() {
        for (const Bay& bay : bays_)
            if (bay.is_failing) world_->inject({.for_ever = true, .path = bay.directory()});
    }

    NodeSpec add_bay() {
        bays_.push_back({"/disk" + std::to_string(bays_.size())});
        world_->files().create_directory(bays_.back().path).value();
        return {.directory = bays_.back().directory()};
    }

    Bay& bay_of(NodeId node) { return *std::ranges::find(bays_, node, &Bay::node); }

    void handle_disk(Action action, std::size_t number) {
        using enum Action;
        Bay& bay = bays_[number];
        bay.has_changed = true;
        bay.is_failing = action == fail;
        if (action == unplug || action == mount_foreign) {
            world_->files().rename(bay.path, bay.shelf()).value();
            world_->files().create_directory(bay.path).value();
            bay.unplugged = std::exchange(bay.mounted, {});
            bay.is_foreign = action == mount_foreign;
            if (bay.is_foreign) write_files(*world_, bay.directory(), foreign_files(number));
        } else if (action == plug_in) {
            if (bay.unplugged->old_since != 0) harmed_.insert(number);
            // The nodes that have rebuilt this one may have forgotten its last generation.
            may_look_forked_ |= bay.unplugged->old_since != 0 && had_power_loss_;
            remove_tree(*world_, bay.path);
            world_->files().rename(bay.shelf(), bay.path).value();
            bay.mounted = *std::exchange(bay.unplugged, std::nullopt);
            bay.is_foreign = false;
        } else if (action == take_copy) {
            bay.copy = bay.mounted;
            bay.copied_files = read_files(*world_, bay.directory());
        } else if (action == empty || action == restore_copy) {
            harmed_.insert(number);
            remove_tree(*world_, bay.directory());
            bay.mounted = action == empty ? Disk() : *bay.copy;
            if (action == restore_copy) write_files(*world_, bay.directory(), bay.copied_files);
        } else if (action == damage || action == damage_manifest) {
            harmed_.insert(number);
            const std::size_t key = number + bay.mounted.contents.is_damaged; // so that two disks can lose the same one
            const std::string value = value_of(static_cast<int>(key % fixed_keys), 1);
            for (const auto& [name, bytes] : read_files(*world_, bay.directory())) {
                const std::size_t at = action == damage ? bytes.find(value) : name.starts_with("manifest") ? 20 : ~0U;
                if (at < bytes.size()) world_->flip(bay.directory() + "/" + name, at, 1).value();
            }
        }
        for (const std::string& path : {std::string("/"), bay.path}) world_->files().sync_directory(path).value();
    }

    // The same node of another ring, from a machine with the same paths.
    const Files& foreign_files(std::size_t bay) {
        if (foreign_.empty()) {
            MemoryWorld elsewhere({.seed = random_.next()});
            for (const Bay& each : bays_) elsewhere.files().create_directory(each.path).value();
            subject_.open({NodeList(specs_)}, elsewhere.environment()).value()->close().value();
            for (const NodeSpec& spec : specs_) foreign_.push_back(read_files(elsewhere, spec.directory));
        }
        return foreign_[bay % foreign_.size()];
    }

    // ---- The oracle

    void reread(Disk& disk, const std::string& directory, bool ring_has_acted) {
        if (ring_has_acted)
            for (const auto& [key, version] : disk.contents.replica) disk.erased.insert(key);
        disk.contents = Contents::read(*world_, directory);
        if (!disk.contents.metadata.contains("whole")) disk.erased.clear();
    }

    void observe(bool ring_has_acted) {
        world_->clear_faults();
        for (std::size_t number = 0; number < bays_.size(); ++number) {
            Bay& bay = bays_[number];
            if (std::exchange(bay.has_changed, false) && !bay.is_foreign)
                reread(bay.mounted, bay.directory(), ring_has_acted);
            for (const auto& [key, version] : bay.mounted.contents.replica) bay.mounted.erased.erase(key);
            if (bay.is_foreign && read_files(*world_, bay.directory()) != foreign_files(number))
                violate("a foreign disk was changed");
            bay.is_up = false;
            if (is_open()) bay.node = no_node;
        }
        inject_faults();
        statuses_.clear();
        health_.clear();
        if (!is_open()) return;
        health_ = ring_->health();
        for (const NodeStatus& status : ring_->nodes()) {
            const auto bay = std::ranges::find(bays_, status.directory, &Bay::directory);
            if (bay == bays_.end()) violate("nobody has named the directory " + status.directory);
            bay->node = status.node;
            bay->is_up = status.is_up;
            statuses_ += status.down_reason ? static_cast<char>(status.down_reason->code) : status.is_up ? 'u' : 'd';
        }
        for (std::size_t number = 0; number < bays_.size(); ++number) notice_old_copy(number);
        for (std::size_t number = 0; number < bays_.size(); ++number)
            for (Bay& other : bays_)
                if (bays_[number].is_up && other.is_up && !other.is_failing) other.mounted.met_at[number] = steps_;
    }

    void notice_old_copy(std::size_t number) {
        Bay& bay = bays_[number];
        if (!bay.is_up) return;
        for (std::optional<Disk>* const aside : {&bay.copy, &bay.unplugged})
            if (*aside && (*aside)->old_since == 0) (*aside)->old_since = steps_;
        const int since = std::exchange(bay.mounted.old_since, 0);
        was_deceived_ |= since != 0 && std::ranges::none_of(bays_, [&](Bay& other) {
                             return &other != &bay && other.is_up && other.mounted.met_at[number] >= since;
                         });
    }

    static bool matches(const Versions& found, int key, int version) {
        return found.contains(key) ? version != 0 && found.at(key) >= version : version == 0;
    }

    bool holds(const Disk& disk, int key) const {
        const int version = promises_.at(key).version;
        return version == 0 ? disk.erased.contains(key) : matches(disk.contents.anywhere, key, version);
    }

    // A digit for each mounted disk that has the write, and a letter for each unplugged one.
    std::string holders(int key) const {
        std::string found;
        for (std::size_t number = 0; number < bays_.size(); ++number) {
            if (holds(bays_[number].mounted, key)) found += static_cast<char>('0' + number);
            if (bays_[number].unplugged && holds(*bays_[number].unplugged, key))
                found += static_cast<char>('a' + number);
        }
        return found;
    }

    bool is_on_running_replica(int key) {
        return std::ranges::any_of(ring_->owners(key_of(key)), [&](NodeId owner) {
            return bay_of(owner).is_up && holds(bay_of(owner).mounted, key);
        });
    }

    // Consent does not cover the writes that a running replica has, unless the ring's history may have forked.
    void give_up_unavailable_writes() {
        had_unavoidable_loss_ |=
            0 != std::erase_if(promises_, [&](const auto& entry) {
                return was_deceived_ || entry.second.is_lost || !is_on_running_replica(entry.first);
            });
    }

    std::string health_kinds() const {
        std::string text;
        for (const HealthProblem& problem : health_)
            text += " " + std::to_string(problem.node.number) + ":" + std::to_string(static_cast<int>(problem.kind));
        return text;
    }

    void check_last_copies(Step step) {
        // Once the disks that synced a write are lost, a power loss can take the copies that repair has made.
        const bool is_fault =
            step.action >= Action::unplug ||
            (step.action == Action::power_loss && harmed_.size() >= (subject_.promises == Promises::quorum ? 2 : 1));
        log_ += "\n\t\t\tcopies";
        for (auto& [key, promise] : promises_) {
            const std::string copies = holders(key);
            log_ += " " + std::to_string(key) + ":" + copies;
            if (promise.is_lost || !copies.empty()) continue;
            if (!is_fault) violate("the ring has destroyed the last copy of " + key_of(key));
            had_unavoidable_loss_ = promise.is_lost = true;
        }
        log_ += ", problems" + health_kinds() + (was_deceived_ ? ", deceived" : "");
    }

    // The ring cannot know of a write if an old copy has hidden it, or if it has accepted a single copy.
    bool is_excused(int key) {
        return (was_deceived_ || subject_.promises == Promises::one_copy) &&
               (promises_.at(key).is_lost || !is_on_running_replica(key));
    }

    // Nor can it know of a fault that no call has met yet.
    bool has_latent_fault() const {
        return std::ranges::any_of(
            bays_, [](const Bay& bay) { return bay.is_up && (bay.is_failing || bay.mounted.contents.is_damaged); });
    }

    void check_replicas() {
        for (const Bay& bay : bays_)
            if (bay.node != no_node && !bay.is_up) violate("health() is empty, but a node is down");
        if (has_latent_fault()) return;
        for (const auto& [key, promise] : promises_) {
            if (is_excused(key)) {
                had_unavoidable_loss_ = true;
                continue;
            }
            for (const NodeId owner : ring_->owners(key_of(key))) {
                Bay& bay = bay_of(owner);
                if (!matches(bay.mounted.contents.replica, key, promise.version))
                    violate("health() is empty, but " + bay.path + " lacks the last write of " + key_of(key));
                if (promise.version == 0) bay.mounted.erased.insert(key);
            }
        }
        if (ring_->differences().value_or(1) != 0) violate("health() is empty, but differences() is not 0");
        harmed_.clear();
    }

    void check_reads() {
        const bool is_whole = is_healthy() && !has_latent_fault();
        for (const auto& [key, promise] : promises_) {
            const auto siblings = ring_->read(key_of(key));
            if (!siblings && is_whole) violate("health() is empty, but " + siblings.error().message());
            if (!siblings || is_excused(key)) continue;
            Versions found;
            find_values(*siblings, found);
            if (is_whole && !matches(found, key, promise.version)) violate("a read has missed " + key_of(key));
        }
    }

    const Subject& subject_;
    testing::SeededRandom random_;
    std::vector<NodeSpec> specs_{};
    std::vector<Bay> bays_{};
    std::vector<Files> foreign_{};
    std::map<int, Promise> promises_{};
    std::set<std::size_t> harmed_{};
    std::vector<HealthProblem> health_{};
    std::string statuses_{};
    std::string log_ = "\n  write";
    int keys_ = 0;
    int steps_ = 0;
    bool succeeded_ = true;
    bool had_power_loss_ = false;
    bool may_look_forked_ = false;
    bool was_deceived_ = false; // an old copy has run while no reachable disk could reveal it
    bool had_unavoidable_loss_ = false;
    std::unique_ptr<MemoryWorld> world_{};
    std::unique_ptr<OperatedRing> ring_{};
};

} // namespace ring_stories
