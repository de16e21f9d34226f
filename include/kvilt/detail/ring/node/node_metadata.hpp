// What a node keeps about itself across restarts, as records of its own engine.
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/engine/engine.hpp>
#include <kvilt/detail/ring/node/stored_key.hpp>
#include <kvilt/env/environment.hpp>

#include <mutex>
#include <optional>
#include <string>
#include <vector>

namespace kvilt::cluster {

//   incarnation   number of the present run: stamps of an earlier run may have been lost with power
//   closed        1 after an orderly close, which loses nothing: the next run keeps the incarnation
//   ended         at the end of a run without a close: says in which run of the machine, and with which incarnation
//   digests       DigestTree::text of the stored records, after an orderly close
//   era           fence epoch: the number of the last fence
//   time          a time not before any time that was ever stored here
//   borrowed      the last fallback incarnation that is reserved
//   members       MemberTable::text, if the members of the ring have changed
//   received      the version of the last moves by which this node has received everything: see NodeMembers
//   compared      when maintenance has last compared all replicas, in microseconds since 1970
//   checked       when it has last checked all files of this node
//   expiry        1 if the ring has ever stored a value with a TTL: see TtlState
//   whole         1 if the node has all keys that it is a replica of. A rebuild that did not finish leaves no such
//                 record, and the node must not answer
// Thread-safe under threads::Many. All records are in one log, so each number survives whenever a later record does.
template <class P>
class BasicNodeMetadata {
public:
    explicit BasicNodeMetadata(engine::Engine<P>& engine) : engine_(engine) {}

    // Begins a run, which gets a new incarnation unless the last run was closed orderly. Call make_durable() before
    // anybody gets a stamp with it. `random` gives the number where nothing is on disk, and the first number on a new
    // disk, which may replace another one.
    Result<void> open(const Environment& environment) {
        Random& random = *environment.random;
        KVILT_TRY_ASSIGN(life, read("incarnation"));
        KVILT_TRY_ASSIGN(fence_epoch, read("era"));
        KVILT_TRY_ASSIGN(time, read("time"));
        fence_epoch_.store(fence_epoch);
        time_.store(time);
        KVILT_TRY_ASSIGN(closed, read("closed"));
        closed_cleanly_ = P::on_disk && closed == 1;
        KVILT_TRY_ASSIGN(ended, read("ended"));
        lost_nothing_ = closed_cleanly_ || (ended != 0 && ended == end_of_run(*environment.clock, life));
        is_first_run_ = life == 0;
        const std::uint64_t fresh = (random.next() >> 34) + 1; // leaves room to count up below 2^31
        KVILT_TRY_ASSIGN(borrowed, read("borrowed"));
        fallback_incarnation_.store(borrowed == 0 ? (random.next() >> 34) + 1 : borrowed);
        fallback_incarnation_max_.store(fallback_incarnation_.load());
        incarnation_ = static_cast<std::uint32_t>(life == 0 || !P::on_disk ? fresh : life + 1 - closed);
        KVILT_TRY(write("closed", 0));
        return write("incarnation", incarnation_);
    }

    // Reads all records about this node, and all its hints. After that, nothing that a node reads when it starts is
    // damaged.
    Result<void> check_readable() const {
        std::vector<std::string> stored{std::string(Bytes(StoredKey::own("a name that no record has")))};
        for (const Range& range : {prefix(StoredKey::own({})), prefix(StoredKey::all_hints())}) {
            auto scan = engine_.cursor(range, {}, KeySpace::all);
            while (scan.next())
                if (scan.key().front() == stored.front().front()) stored.emplace_back(scan.key());
            KVILT_TRY(scan.status());
        }
        for (const std::string& key : stored) // a look-up also reads filters
            KVILT_TRY(view_stored(key, [](Bytes) {}));
        return {};
    }

    // Whether the last run ended with an orderly close, so that the digests it left are right.
    bool closed_cleanly() const noexcept { return closed_cleanly_; }
    // The same after a run that ended without a close, if its log has everything.
    bool lost_nothing() const noexcept { return lost_nothing_; }
    bool is_first_run() const noexcept { return is_first_run_; }

    // Call it last: no stamp may be made afterwards.
    Result<void> mark_closed() { return write_durably("closed", 1); }

    // Call it last if the node ends without a close, but orderly. Its log has everything until the machine restarts.
    Result<void> mark_ended(const Clock& clock) {
        const std::uint64_t ended = end_of_run(clock, incarnation_);
        return ended == 0 ? Result<void>{} : write("ended", ended);
    }

    // A number not below the count of all writes that this engine has ever taken.
    std::uint64_t writes() const noexcept { return engine_.last_sequence(); }

    Result<bool> is_complete() const {
        KVILT_TRY_ASSIGN(number, read("whole"));
        return number == 1;
    }
    // Makes everything that was written before durable as well.
    Result<void> set_complete() { return write_durably("whole", 1); }

    std::uint32_t incarnation() const noexcept { return incarnation_; }
    std::uint64_t fence_epoch() const noexcept { return fence_epoch_.load(std::memory_order_acquire); }
    std::uint64_t time() const noexcept { return time_.load(std::memory_order_acquire); }

    // Errc::unavailable if a message with this fence epoch is from before the last fence. Call it together with the
    // write, under the engine's writer lock: after an earlier check the thread might be delayed until the fence is
    // over.
    Result<void> admit(std::uint64_t fence_epoch) const {
        if (fence_epoch >= this->fence_epoch()) return {};
        return failure(Errc::unavailable, "serve", "the message was sent before the latest fence");
    }

    // Makes the number durable before this node accepts anything with the new fence epoch.
    Result<void> set_fence_epoch(std::uint64_t fence_epoch) {
        const std::lock_guard lock(mutex_);
        if (fence_epoch <= fence_epoch_.load()) return {};
        KVILT_TRY(write_durably("era", fence_epoch));
        fence_epoch_.store(fence_epoch, std::memory_order_release);
        return {};
    }

    // Call it before a cell with this time is written. It writes only when the time exceeds the reserved one, and then
    // reserves `step` more, so that most calls cost nothing.
    [[gnu::always_inline]] Result<void> reserve_time(std::uint64_t time, std::uint64_t step) {
        if (time <= time_.load(std::memory_order_acquire)) [[likely]]
            return {};
        return step_to(time, step);
    }

    // ---- fallback incarnations: in the upper half of the numbers, for stamps that a fallback node makes for a replica
    //
    // Whoever reads a stamp assumes that its author knew all its earlier stamps of the same incarnation. But a fallback
    // node forgets a hint when it is delivered. So that ends its fallback incarnation, and later stamps get a new one.

    // Makes so many numbers durable in advance that take_fallback_incarnation() need not write.
    Result<void> reserve_fallback_incarnations() {
        if (fallback_incarnation_max_.load() - fallback_incarnation_.load() > fallback_incarnations_reserved / 2)
            [[likely]]
            return {};
        if (kvilt::detail::NoWait::is_active()) return kvilt::detail::would_wait();
        const std::lock_guard lock(mutex_);
        const std::uint64_t more = fallback_incarnation_.load() + fallback_incarnations_reserved;
        KVILT_TRY(write_durably("borrowed", more));
        fallback_incarnation_max_.store(more);
        return {};
    }

    // Call it under the engine's writer lock, like the next one. Errc::unavailable if all reserved numbers are used up.
    Result<void> take_fallback_incarnation(std::uint32_t& life) {
        if (fallback_incarnation_ended_) {
            if (fallback_incarnation_.load() == fallback_incarnation_max_.load())
                return failure(Errc::unavailable, "write", "hints are being delivered: try again");
            fallback_incarnation_.fetch_add(1);
            fallback_incarnation_ended_ = false;
        }
        life = std::uint32_t{1} << 31 | static_cast<std::uint32_t>(fallback_incarnation_.load());
        return {};
    }
    void end_fallback_incarnation() noexcept { fallback_incarnation_ended_ = true; }

    using UseValue = kvilt::detail::FunctionRef<void(Bytes)>;

    // Calls use() with the record of this name. Returns false if there is none.
    Result<bool> view(Bytes name, UseValue use) const { return view_stored(StoredKey::own(name), use); }

    // Reads another number of this node by its name; 0 if there is none.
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
    Result<void> write_text(Bytes name, Bytes text) { return engine_.write(StoredKey::own(name), text, Always(), {}); }
    // The same for a text without which the node cannot go on: it may exceed the memory budget.
    Result<void> write_own(Bytes name, Bytes text) { return engine_.put_metadata(StoredKey::own(name), text); }

    Result<void> write_durably(Bytes name, std::uint64_t number) {
        KVILT_TRY(write(name, number));
        return make_durable();
    }

    Result<void> write(Bytes name, std::uint64_t number) {
        char text[sizeof number];
        coding::store(text, number);
        return engine_.put_metadata(StoredKey::own(name), {text, sizeof text});
    }

    // Makes everything in the engine durable, as far as its log and tables can.
    Result<void> make_durable() {
        if constexpr (P::durable)
            return engine_.sync();
        else if constexpr (P::on_disk)
            return engine_.flush();
        else
            return {};
    }

private:
    Result<bool> view_stored(Bytes stored_key, UseValue use) const {
        return kvilt::detail::view_value(engine_, stored_key, {}, use);
    }

    // 0 if the log may lose writes when the process ends, or if nobody knows whether the machine has restarted.
    static std::uint64_t end_of_run(const Clock& clock, std::uint64_t incarnation) {
        if constexpr (P::LogKind::provides.has(Capability::survives_process))
            return clock.boot_id() == 0 ? 0 : mix(clock.boot_id(), incarnation);
        return 0;
    }

    [[gnu::noinline]] Result<void> step_to(std::uint64_t time, std::uint64_t step) {
        if (!kvilt::detail::lock_unless_stuck(mutex_)) return kvilt::detail::would_wait();
        const std::lock_guard lock(mutex_, std::adopt_lock);
        if (time <= time_.load()) return {};
        KVILT_TRY(write("time", time + step));
        time_.store(time + step, std::memory_order_release);
        return {};
    }

    engine::Engine<P>& engine_;
    std::uint32_t incarnation_ = 0;
    bool closed_cleanly_ = false;
    bool lost_nothing_ = false;
    bool is_first_run_ = false;
    static constexpr std::uint64_t fallback_incarnations_reserved = 64;

    bool fallback_incarnation_ended_ = true; // under the engine's writer lock
    typename P::Threads::template Atomic<std::uint64_t> fallback_incarnation_{0};
    typename P::Threads::template Atomic<std::uint64_t> fallback_incarnation_max_{0};
    typename P::Threads::template Atomic<std::uint64_t> fence_epoch_{0};
    typename P::Threads::template Atomic<std::uint64_t> time_{0};
    [[no_unique_address]] typename P::Threads::Mutex mutex_{};
};

// The metadata does not depend on the conflict policy.
template <class P>
using NodeMetadata = BasicNodeMetadata<typename P::Storage>;

} // namespace kvilt::cluster
