// One node of a simulated ring: the production node code, on a disk that can lose unsynced data and with a clock that
// can be skewed. See docs/design/testing.md.
#pragma once

#include <kvilt/core/duration.hpp>
#include <kvilt/detail/ring/member/member.hpp>
#include <kvilt/testing/detail/ring/disk_errors.hpp>
#include <kvilt/testing/detail/ring/ring_network.hpp>
#include <kvilt/testing/detail/ring/running_operations.hpp>
#include <kvilt/testing/detail/ring/slow_disk.hpp>
#include <kvilt/testing/detail/sim/failure_detector.hpp>
#include <kvilt/testing/detail/sim/node_clock.hpp>
#include <kvilt/testing/memory_world.hpp>

#include <functional>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::testing::sim::detail {

/// The options that a simulated ring is opened with.
template <class Ring>
struct RingSetting {
    engine::OptionsOf<typename Ring::P> engine{};      ///< The options of each node's storage engine.
    typename Ring::Partition::Options partition{};     ///< The options of the partition policy.
    typename Ring::Replication::Options replication{}; ///< The options of the replication policy.
    typename Ring::Conflict::Options conflict{};       ///< The options of the conflict policy.
};

/// Makes reads race with syncs in a RingSimulation.
///
/// A selected read is held until the node starts its next sync, so that it is served while the data is visible but not
/// yet durable. The node may then lose power before the sync completes.
struct ReadsDuringSync {
    unsigned reads_percent = 0;          ///< The percentage of reads that are held. 0 disables the feature.
    Duration wait_max = 3ms;             ///< The longest that a read is held if no sync starts.
    unsigned power_lost_percent = 0;     ///< The chance, in percent, of a power loss after held reads are served.
    unsigned unsynced_kept_percent = 30; ///< The percentage of unsynced changes that survive that power loss.
};

/// @cond
// Everything that the context refers to must outlive the node. Not thread-safe.
template <class Ring>
class RingNode final : public RingEndpoint, private SlowDisk::Owner {
public:
    using P = typename Ring::P;
    using Member = ring::Member<Ring>;
    using Engine = engine::EngineOf<P>;

    struct Context {
        const RingSetting<Ring>& setting;
        const typename Ring::Placement& placement; // the initial placement
        RingNetwork& network;
        typename Ring::StampClock* shared_clock;
        ring::LagObserver* lag_observer;
        std::uint64_t seed;
        ReadsDuringSync reads_during_sync;
        SlowDisks slow_disks;
        SlowDiskCounts& slow_disk_counts;
        std::function<bool(NodeId)> is_suspect; // see RingNode::is_suspect()
        std::function<bool(NodeId)> is_full;    // likewise
        std::function<void(NodeId)> power_lost; // called after the node has crashed
        const ring::TtlState* ttl_state;
    };

    RingNode(NodeId self, const Context& context)
        : self_(self), context_(context), placement_(context.placement), clock_(context.network.links().queue()),
          detector_(context.network.links(), context.is_suspect, context.is_full, mix(context.seed, 0xde7)),
          random_(mix(context.seed, 0x5b5)),
          disk_(*this, {self, context.network, context.slow_disk_counts, context.slow_disks, Ring::has_leader,
                        mix(context.seed, 0xd15c)}),
          operations_(self, context.network.links()) {
        context_.network.attach(self, *this);
    }

    NodeId self() const noexcept { return self_; }
    bool is_running() const noexcept { return member_ != nullptr; }
    bool is_serving() const noexcept { return serving_; }
    Member& member() noexcept { return *member_; }
    NodeClock& clock() noexcept { return clock_; }
    SimulatedFailureDetector& detector() noexcept { return detector_; }
    const typename Ring::Placement& placement() const noexcept { return placement_; }
    MemoryWorld& world() noexcept override { return *world_; }
    SlowDisk& disk() noexcept { return disk_; }
    std::uint64_t runs() const noexcept { return runs_; }
    // Whether the node reports itself as suspect.
    bool is_suspect() const noexcept {
        return disk_.is_slow() || (has_disk_errors() && serving_ && !member_->can_write());
    }

    // ---- disk errors, which affect a node only once it has started and has its data

    bool has_disk_errors() const noexcept { return errors_.any(); }
    bool is_full() const noexcept { return serving_ && member_->engine().device_full(); }
    // When its last fault ends, the node resumes, as maintenance makes it do in a store.
    Result<void> change_disk_errors(const FaultStep& step) {
        errors_.apply(step);
        if (!serving_) return {};
        errors_.inject_into(*world_);
        // Few runs write enough to notice a full disk by themselves.
        if (step.starts && step.fault.kind == Fault::Kind::full_disk && step.fault.amount % 3 != 0)
            (void)member_->engine().make_room(1_MiB, true);
        return errors_.any() ? Result<void>() : member_->engine().resume();
    }

    // ---- start, restart and crash

    // Starts the node with an empty disk. Pass true for `is_complete` if the ring is new, so that the node has no data
    // to rebuild. The node starts with `placement`, or with the ring's initial placement if that is null.
    Result<void> begin(bool is_complete, const typename Ring::Placement* placement = nullptr) {
        placement_ = placement == nullptr ? context_.placement : *placement;
        world_ = std::make_unique<MemoryWorld>(
            MemoryWorld::Options{.seed = mix(context_.seed, ++disks_),
                                 .file_bytes_max = 64_MiB,
                                 .rules = context_.seed % 2 == 0 ? FileRules::windows : FileRules::posix});
        KVILT_TRY(open(true));
        if (is_complete) KVILT_TRY(member_->metadata().set_complete());
        set_serving(is_complete);
        knows_fences_ = false;
        return {};
    }
    // Lets a node with an empty disk answer membership requests, but no others, before its rebuild is complete. Without
    // this, a member table that only some nodes have adopted could not reach this node and would block the rebuild.
    Result<void> enter_fence_epoch(std::uint64_t fence_epoch) {
        KVILT_TRY(member_->enter_fence_epoch(fence_epoch));
        knows_fences_ = true;
        return {};
    }

    // Restarts the node with its existing disk. It serves requests if its data is complete. Returns Errc::corruption if
    // the disk is damaged.
    Result<void> restart() {
        knows_fences_ = false;
        // Reset the in-memory placement, because a restarted node remembers only what is on its disk.
        placement_ = context_.placement;
        KVILT_TRY(open(false));
        KVILT_TRY_ASSIGN(is_complete, member_->metadata().is_complete());
        set_serving(is_complete);
        return {};
    }

    // Call this once the node has received all of its data from the other nodes.
    Result<void> finish_rebuild() {
        KVILT_TRY(member_->metadata().set_complete());
        set_serving(true);
        return {};
    }

    // Simulates a power loss. The operations that the node coordinates get no response, and its disk keeps the synced
    // data plus the changes that `choice` selects.
    void crash(const CrashChoice& choice) { end(disk_.crash(choice)); }

    // Flips a bit in a byte that was already on disk when the node last started. Such a byte is durable and cannot be
    // mistaken for a torn tail, so the corruption must be detected. Returns false if there is no such byte. Crash the
    // node afterwards, because the running engine may already have read the byte.
    Result<bool> flip(DeterministicRandom& random) {
        KVILT_TRY_ASSIGN(names, world_->files().list("node"));
        std::vector<std::pair<std::string, std::uint64_t>> files;
        for (const std::string& name : names)
            if (const auto found = files_at_start_.find(name); found != files_at_start_.end()) {
                KVILT_TRY_ASSIGN(now, world_->contents(detail::join_path("node", name)));
                if (now.starts_with(found->second))
                    files.emplace_back(detail::join_path("node", name), found->second.size());
            }
        if (files.empty()) return false;
        const auto& [where, length] = files[random.below(files.size())];
        const std::uint64_t offset = random.below(length);
        const auto mask = static_cast<unsigned char>(1u << random.below(8));
        disk_.settle();
        KVILT_TRY(world_->flip(where, offset, mask));
        return true;
    }

    // ---- operations that this node coordinates

    using Timeouts = OperationTimeouts;

    // Starts an operation. Calls done(Op*) exactly once when it finishes, or done(nullptr) if the node crashes first.
    template <class Op, class Done>
    void launch(std::unique_ptr<Op> operation, const Timeouts& timeouts, Done done) {
        operations_.launch(std::move(operation), timeouts, std::move(done));
    }

    // Ends fault injection: reads are no longer delayed until a sync, and the disk and the failure detector recover.
    void stop_faults() {
        context_.reads_during_sync = {};
        disk_.stop_faults();
        detector_.stop_faults();
    }

    // ---- messages

    void receive(const Message& request, ReplySink& sink) override {
        const bool of_members = request.kind == MessageKind::read_members || request.kind == MessageKind::adopt_members;
        if (!serving_ && !(of_members && is_running() && knows_fences_)) return;
        if (request.kind == MessageKind::read && random_.below(100) < context_.reads_during_sync.reads_percent)
            return wait_for_sync(request);
        serve(request, sink);
    }

    void receive_reply(const Message& reply) override { operations_.reply(reply); }

private:
    void set_serving(bool serving) {
        serving_ = serving;
        if (serving && errors_.any()) errors_.inject_into(*world_);
    }

    void execute(const Message& request, ReplySink& sink) override {
        if (!errors_.hits_bad_block(request)) return member_->receive(request, sink);
        Message reply = reply_to(request);
        reply.error = Errc::corruption;
        reply.payload = "a block is unreadable";
        sink.reply(reply);
    }

    void lose_power(const CrashChoice& choice) override {
        context_.network.links().crash(self_);
        crash(choice);
        context_.power_lost(self_);
    }

    // ---- reads during a device sync

    void wait_for_sync(const Message& request) {
        const auto waiting = std::make_shared<OwnedMessage>(request);
        waiting_.push_back(waiting);
        const std::uint64_t wait_us = 1 + random_.below(to_us(context_.reads_during_sync.wait_max));
        context_.network.links().after(self_, wait_us, [this, waiting] {
            if (std::erase(waiting_, waiting) != 0 && serving_)
                serve(waiting->message(), context_.network.reply_sink());
        });
    }

    void serve(const Message& request, ReplySink& sink) {
        if (disk_.take(request)) return;
        syncing_request_ = true;
        execute(request, sink);
        syncing_request_ = false;
        if (after_power_loss_ == nullptr) return;
        end(std::move(after_power_loss_));
        context_.power_lost(self_);
    }

    // Called when the engine starts a sync. At this point, readers can see data that is not yet durable.
    void on_device_sync() {
        disk_.before_sync();
        if (!syncing_request_ || waiting_.empty()) return;
        syncing_request_ = false;
        for (const auto& request : std::exchange(waiting_, {}))
            execute(request->message(), context_.network.reply_sink());
        syncing_request_ = true;
        if (random_.below(100) >= context_.reads_during_sync.power_lost_percent) return;
        after_power_loss_ =
            world_->crash(CrashChoice::seeded(random_.next(), context_.reads_during_sync.unsynced_kept_percent));
        context_.network.links().crash(self_); // any message that the node sends from now on is lost
    }

    // Ends the node's process. The next process starts with `world`.
    void end(std::unique_ptr<MemoryWorld> world) {
        serving_ = false;
        waiting_.clear();
        disk_.reset();
        operations_.abandon();
        member_.reset();
        world_ = std::move(world);
    }

    Result<void> open(bool fresh) {
        engine::OptionsOf<P> options = context_.setting.engine;
        options.create = fresh;
        world_->on_call([this](const kvilt::testing::Call& call) {
            if (call.kind == CallKind::sync && !call.done) on_device_sync();
        });
        Environment environment = world_->environment();
        environment.clock = &clock_;
        KVILT_TRY_ASSIGN(engine, Engine::open(std::move(options), "node", environment));
        if (!fresh) KVILT_TRY(record_files());
        const ring::CoordinatorLinks<typename Ring::Threads> links{
            .failure_detector = &detector_, .lag_observer = context_.lag_observer, .ttl_state = context_.ttl_state};
        const ring::RingContext<Ring> context{placement_,
                                              context_.network,
                                              environment,
                                              context_.setting.replication,
                                              context_.setting.conflict,
                                              context_.shared_clock,
                                              links};
        KVILT_TRY_ASSIGN(member, Member::open(self_, std::move(engine), context));
        member_ = std::move(member);
        ++runs_;
        return fresh ? record_files() : Result<void>{};
    }

    // Records the contents of the node's files, without trailing zeros, so that flip() can pick a byte to corrupt. By
    // the time the node has all of its data, a synced log frame follows the recorded bytes, so corruption in them
    // cannot be mistaken for a torn tail.
    Result<void> record_files() {
        files_at_start_.clear();
        KVILT_TRY_ASSIGN(names, world_->files().list("node"));
        for (const std::string& name : names) {
            KVILT_TRY_ASSIGN(text, world_->contents(detail::join_path("node", name)));
            text.resize(text.find_last_not_of('\0') + 1);
            if (!text.empty()) files_at_start_[name] = std::move(text);
        }
        return {};
    }

    NodeId self_;
    Context context_;
    typename Ring::Placement placement_; // this node's view of the placement
    NodeClock clock_;
    SimulatedFailureDetector detector_;
    DeterministicRandom random_;
    SlowDisk disk_;
    DiskErrors errors_{};
    std::uint64_t runs_ = 0;
    std::uint64_t disks_ = 0;
    std::unique_ptr<MemoryWorld> world_{};
    std::unique_ptr<MemoryWorld> after_power_loss_{}; // the disk as left by a power loss during a request
    std::unique_ptr<Member> member_{};                // uses world_
    bool serving_ = false;
    bool knows_fences_ = false;    // if set, the node answers membership requests even before it is serving
    bool syncing_request_ = false; // serving a request that may sync
    std::vector<std::shared_ptr<OwnedMessage>> waiting_{};
    std::map<std::string, std::string> files_at_start_{}; // file contents when the node last started
    RunningOperations operations_;                        // the operations refer to member_
};
/// @endcond

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
