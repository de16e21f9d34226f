// Per-node state that survives restarts, stored as records in the node's own engine.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/ring/node/node_engine.hpp>
#include <kvilt/env/environment.hpp>

#include <mutex>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// The metadata record `clock`: u64 version | the state of an engine::ExpiryClock.
struct ClockRecord {
    static std::string encode(std::uint64_t version, Bytes state) {
        std::string record;
        coding::append(record, version);
        return record.append(state);
    }
    static std::uint64_t version(Bytes record) noexcept {
        return record.size() > 8 ? coding::load<std::uint64_t>(record.data()) : 0;
    }
    static Bytes state(Bytes record) noexcept { return record.substr(8); } // the version must not be 0
};

// The records, by name:
//   incarnation   identifies the current run, because a power loss may have destroyed the stamps of an earlier one
//   closed        1 after a clean close, which loses nothing, so the next run keeps the incarnation
//   ended         written at a shutdown without close(): a hash of the machine's boot id and the incarnation
//   digests       the encoded DigestTree, written at a clean close
//   era           the fence epoch
//   time          an upper bound on every timestamp ever stored on this node
//   borrowed      the highest reserved fallback incarnation
//   members       the encoded MemberTable, if the membership has changed
//   received      the version of the last moves whose data this node has received completely: see NodeMembers
//   compared      the time of the last full anti-entropy round, in microseconds since 1970
//   checked       the time of this node's last complete scrub
//   expiry        1 if the ring has ever stored a value with a TTL, and 2 once the node's manifest is up to date
//                 as well: see TtlState
//   clock         the TTL clock: see ClockKeeper
//   unsettled     the u32 numbers of the nodes that may have lacked writes when this node last shut down
//   witness       the node's generation when it wrote `unsettled`. Earlier releases may omit nodes from that list
//   listed        see NodeDirectories::listed_record()
//   mounts        see NodeMounts
//   swept         with leaders, the stored key up to which no tombstone is stored as a cell
//   marks         see ChangeLog, which also writes `unlogged`
//   probe         written to find out whether the node accepts writes again, and never read
//   whole         1 if the node has all keys that it replicates. An unfinished rebuild leaves no such record, and the
//                 node must then not serve requests
//
// Thread-safe under threads::Many. All records share one WAL, so a record survives a crash whenever a later one does.
class NodeMetadata {
public:
    explicit NodeMetadata(NodeEngine& engine) : engine_(engine) {}
    NodeEngine& engine() const noexcept { return engine_; }

    // Starts a run, with a new incarnation unless the previous run closed cleanly. Call make_durable() before issuing a
    // stamp with it. The incarnation is random for in-memory nodes, and also for the first run on a disk, which may be
    // a replacement for another disk.
    Result<void> open(const Environment& environment) {
        Random& random = *environment.random;
        KVILT_TRY_ASSIGN(last_incarnation, read("incarnation"));
        KVILT_TRY_ASSIGN(fence_epoch, read("era"));
        KVILT_TRY_ASSIGN(time, read("time"));
        fence_epoch_.store(fence_epoch);
        time_.store(time);
        KVILT_TRY_ASSIGN(expiry, read("expiry"));
        has_ttl_marker_.store(expiry != 0);
        KVILT_TRY_ASSIGN(clock, read_text("clock"));
        clock_version_.store(ClockRecord::version(clock));
        KVILT_TRY_ASSIGN(closed, read("closed"));
        closed_cleanly_ = closed == 1;
        boot_id_ = environment.clock->boot_id();
        lost_nothing_ = has_ended_orderly(*environment.clock);
        is_first_run_ = last_incarnation == 0;
        const std::uint64_t fresh = (random.next() >> 34) + 1; // leaves room to count up below 2^31
        KVILT_TRY_ASSIGN(borrowed, read("borrowed"));
        fallback_incarnation_.store(borrowed == 0 ? (random.next() >> 34) + 1 : borrowed);
        fallback_incarnation_max_.store(fallback_incarnation_.load());
        incarnation_ = static_cast<std::uint32_t>(last_incarnation == 0 ? fresh : last_incarnation + 1 - closed);
        KVILT_TRY(write("closed", 0));
        return write("incarnation", incarnation_);
    }

    // Reads all metadata records and hints, to verify that nothing the node reads at startup is corrupt.
    Result<void> check_readable() const {
        std::vector<std::string> stored{std::string(Bytes(StoredKey::own("a name that no record has")))};
        for (const Range& range : {prefix(StoredKey::own({})), prefix(StoredKey::all_hints())})
            KVILT_TRY(engine_.scan(range, [&](const Record& record) -> Result<void> {
                if (record.key.front() == stored.front().front()) stored.emplace_back(record.key);
                return {};
            }));
        for (const std::string& key : stored) // a point lookup also reads the filters
            KVILT_TRY(engine_.view(key, [](Bytes) {}));
        return {};
    }

    // Returns whether the previous run closed cleanly, so that its saved digests are valid.
    bool closed_cleanly() const noexcept { return closed_cleanly_; }
    // Returns whether the previous run lost no writes: it closed cleanly, or ended with everything still in its WAL.
    bool lost_nothing() const noexcept { return lost_nothing_; }
    // Like lost_nothing(), before open().
    bool has_ended_orderly(const Clock& clock) const {
        const std::uint64_t end = end_of_run(clock, read("incarnation").value_or(0));
        return read("closed").value_or(0) == 1 || (end != 0 && read("ended").value_or(0) == end);
    }
    bool is_first_run() const noexcept { return is_first_run_; }
    std::uint64_t boot_id() const noexcept { return boot_id_; }

    // Call last: no stamp may be issued afterwards.
    Result<void> mark_closed() {
        if (engine_.failures() != 0) KVILT_TRY(write("incarnation", incarnation_ + 1)); // see stamp_incarnation()
        return write_durably("closed", 1);
    }

    // Call last if the node shuts down in an orderly way but without close(). Its WAL is complete until the machine
    // reboots.
    Result<void> mark_ended(const Clock& clock) {
        const std::uint64_t ended = end_of_run(clock, incarnation_);
        return ended == 0 || !engine_.survives_process() ? Result<void>{} : write("ended", ended);
    }

    // Returns an upper bound on the number of writes that this engine has ever accepted.
    std::uint64_t writes() const noexcept { return engine_.last_sequence(); }

    Result<bool> is_complete() const {
        KVILT_TRY_ASSIGN(number, read("whole"));
        return number == 1;
    }
    // Makes everything that was written before durable as well.
    Result<void> set_complete() { return write_durably("whole", 1); }

    bool has_ttl_marker() const noexcept { return has_ttl_marker_.load(std::memory_order_acquire); }
    [[KVILT_NOINLINE]] Result<void> set_ttl_marker(std::uint64_t value = 1) {
        KVILT_TRY(write("expiry", value));
        has_ttl_marker_.store(true, std::memory_order_release);
        return {};
    }

    std::uint64_t clock_version() const noexcept { return clock_version_.load(); }
    // Stores a ClockRecord, unless the node has a later one. Does not sync.
    Result<void> save_clock(Bytes record) {
        const std::lock_guard lock(mutex_);
        if (ClockRecord::version(record) <= clock_version()) return {};
        EngineBatch records;
        records.put_metadata(StoredKey::own("clock"), record);
        KVILT_TRY(engine_.write_unsynced(records));
        clock_version_.store(ClockRecord::version(record));
        return {};
    }

    std::uint32_t incarnation() const noexcept { return incarnation_; }
    // Returns the incarnation for a stamp that extends the stored cell. Call under the engine's writer lock. It changes
    // with each failure of the engine, because other nodes may have a stamp that this node has failed to store.
    std::uint32_t stamp_incarnation() const noexcept {
        const std::uint32_t failures = engine_.failures();
        return failures == 0 ? incarnation_ : static_cast<std::uint32_t>(mix(mix(incarnation_), failures) >> 34) + 1;
    }
    std::uint64_t fence_epoch() const noexcept { return fence_epoch_.load(std::memory_order_acquire); }
    std::uint64_t time() const noexcept { return time_.load(std::memory_order_acquire); }

    // Returns Errc::unavailable if `fence_epoch` predates the latest fence. Call under the engine's writer lock, as
    // part of the write: a thread that checked earlier could be delayed until after the fence.
    Result<void> admit(std::uint64_t fence_epoch) const {
        if (fence_epoch >= this->fence_epoch()) return {};
        return failure(Errc::unavailable, "serve", "the message was sent before the latest fence");
    }

    // Makes the fence epoch durable before this node accepts any request that carries it.
    Result<void> set_fence_epoch(std::uint64_t fence_epoch) {
        const std::lock_guard lock(mutex_);
        if (fence_epoch <= fence_epoch_.load()) return {};
        KVILT_TRY(write_durably("era", fence_epoch));
        fence_epoch_.store(fence_epoch, std::memory_order_release);
        return {};
    }

    // Call before writing a cell with this timestamp. Persists a new high-water mark, `step` ahead, only when `time`
    // exceeds the current one, so most calls do no I/O.
    [[KVILT_ALWAYS_INLINE]] Result<void> reserve_time(std::uint64_t time, std::uint64_t step) {
        if (time <= time_.load(std::memory_order_acquire)) [[likely]]
            return {};
        return step_to(time, step);
    }

    // ---- fallback incarnations: numbers with the high bit set, for stamps that a fallback node issues for a replica
    //
    // Readers of a stamp assume that its author knew all of its own earlier stamps in that incarnation. A fallback
    // node, however, forgets a hint once it is delivered. Delivery therefore ends the fallback incarnation, and later
    // stamps use a new one.

    // Durably reserves a block of numbers, so that take_fallback_incarnation() does not have to write.
    Result<void> reserve_fallback_incarnations() {
        if (fallback_incarnation_max_.load() - fallback_incarnation_.load() > fallback_incarnations_reserved / 2)
            [[likely]]
            return {};
        if (detail::NoWait::is_active()) return detail::would_wait();
        const std::lock_guard lock(mutex_);
        const std::uint64_t more = fallback_incarnation_.load() + fallback_incarnations_reserved;
        KVILT_TRY(write_durably("borrowed", more));
        fallback_incarnation_max_.store(more);
        return {};
    }

    // Call this and end_fallback_incarnation() under the engine's writer lock. Returns Errc::unavailable if the
    // reserved numbers are exhausted.
    Result<void> take_fallback_incarnation(std::uint32_t& taken) {
        if (fallback_incarnation_ended_) {
            if (fallback_incarnation_.load() == fallback_incarnation_max_.load())
                return failure(Errc::unavailable, "write", "hints are being delivered: try again");
            fallback_incarnation_.fetch_add(1);
            fallback_incarnation_ended_ = false;
        }
        taken = std::uint32_t{1} << 31 | static_cast<std::uint32_t>(fallback_incarnation_.load());
        return {};
    }
    void end_fallback_incarnation() noexcept { fallback_incarnation_ended_ = true; }

    using UseValue = detail::FunctionRef<void(Bytes)>;

    // Calls use() with the named record. Returns false if there is none.
    Result<bool> view(Bytes name, UseValue use) const { return engine_.view(StoredKey::own(name), use); }

    // Returns the named numeric record, or 0 if there is none.
    Result<std::uint64_t> read(Bytes name) const {
        std::uint64_t number = 0;
        KVILT_TRY(view(name, [&](Bytes value) {
            if (value.size() == sizeof number) number = coding::load<std::uint64_t>(value.data());
        }));
        return number;
    }

    Result<std::string> read_text(Bytes name) const {
        std::string text;
        KVILT_TRY(view(name, [&](Bytes value) { text = value; }));
        return text;
    }
    Result<void> write_text(Bytes name, Bytes text) { return engine_.put(StoredKey::own(name), text); }
    // Like write_text(), for records that the node cannot run without. May exceed the memory budget.
    Result<void> write_own(Bytes name, Bytes text) { return engine_.put_metadata(StoredKey::own(name), text); }

    Result<void> write_durably(Bytes name, std::uint64_t number) {
        KVILT_TRY(write(name, number));
        return make_durable();
    }

    // See Engine::put_metadata().
    Result<void> write(Bytes name, std::uint64_t number, bool is_routine = false) {
        char text[sizeof number];
        coding::store(text, number);
        return engine_.put_metadata(StoredKey::own(name), {text, sizeof text}, is_routine);
    }

    Result<void> make_durable() { return engine_.make_durable(); }

    // Returns a token for this boot and incarnation, or 0 if reboots cannot be detected.
    static std::uint64_t end_of_run(const Clock& clock, std::uint64_t incarnation) {
        return clock.boot_id() == 0 ? 0 : mix(clock.boot_id(), incarnation);
    }

private:
    [[KVILT_NOINLINE]] Result<void> step_to(std::uint64_t time, std::uint64_t step) {
        if (!detail::lock_unless_stuck(mutex_)) return detail::would_wait();
        const std::lock_guard lock(mutex_, std::adopt_lock);
        if (time <= time_.load()) return {};
        KVILT_TRY(write("time", time + step, /*is_routine=*/step != 0));
        time_.store(time + step, std::memory_order_release);
        return {};
    }

    NodeEngine& engine_;
    std::uint32_t incarnation_ = 0;
    std::uint64_t boot_id_ = 0;
    bool closed_cleanly_ = false;
    bool lost_nothing_ = false;
    bool is_first_run_ = false;
    static constexpr std::uint64_t fallback_incarnations_reserved = 64;

    bool fallback_incarnation_ended_ = true; // guarded by the engine's writer lock
    std::atomic<std::uint64_t> fallback_incarnation_{0};
    std::atomic<std::uint64_t> fallback_incarnation_max_{0};
    std::atomic<std::uint64_t> fence_epoch_{0};
    std::atomic<std::uint64_t> time_{0};
    std::atomic<std::uint64_t> clock_version_{0};
    std::atomic<bool> has_ttl_marker_{false};
    std::mutex mutex_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
