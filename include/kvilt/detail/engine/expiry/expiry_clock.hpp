// The clock that TTLs are measured against. It never moves backwards, even if the system clock does.
// docs/decisions/0031-treat-records-with-an-expired-ttl-as-tombstones.md, docs/formats/expiry.md
#pragma once

#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/threads.hpp>
#include <kvilt/detail/core/assert.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/core/exceptions.hpp>
#include <kvilt/detail/core/thread_annotations.hpp>
#include <kvilt/detail/env/store_files.hpp>
#include <kvilt/env/environment.hpp>

#include <algorithm>
#include <array>
#include <bit>
#include <memory>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// Takes the place of the CLOCK file in a ring.
class ClockStorage {
public:
    // Returns whether the state is durable. Rule 7 of ExpiryClock does not apply to a failure.
    virtual bool save(Bytes state) = 0;

protected:
    ~ClockStorage() = default;
};

// All engines of a store share one ExpiryClock. Thread-safe under threads::Many.
//
// The store's time is the system time plus a shift, which is normally 0.
//
// 1. If that sum falls more than `slewed_us_max` behind, the system clock was set back, and the shift grows by the
//    difference. Time keeps its full speed, also while the store is closed. A smaller difference is slewed away.
// 2. If the system clock then leaps ahead by at least half of the shift, we take the step back to have been the
//    mistake, and the shift shrinks. Any other leap counts as time that has passed, as it does during a suspend.
// 3. Stored deadlines are in the store's time. Absolute times are converted when they enter or leave the store.
//
// An on-disk store persists the time from which the next process starts, at the earliest.
//
// 4. Before a record is hidden or dropped as expired, persist() makes its deadline durable. It therefore stays expired,
//    even after a crash followed by a backward step of the system clock.
// 5. The time from which a new deadline is computed is durable too, so that a crash cannot add to the record's TTL.
// 6. Reading the time neither writes nor waits for a write: mutex_ is never held during I/O.
// 7. A failed write stops nobody, because it matters only if the system clock is also set back. The time counts as
//    durable, and the write is repeated, at most once a second, by the timer or by the callers of rules 4 and 5.
// 8. A secondary cannot follow rule 4. While a writer runs, the file therefore relates its time to the monotonic clock,
//    from which every secondary starts. That relation needs a write only when the system clock is changed.
//
// docs/decisions/0114-persist-the-ttl-clock-on-demand.md
template <ThreadsTag Threads>
class ExpiryClock {
public:
    static constexpr const char* file_name = "CLOCK";
    // How far the persisted time runs ahead. After a power loss, records may expire early by up to this amount.
    static constexpr Deadline ahead_us = 10'000'000;

    explicit ExpiryClock(const Clock& clock) noexcept : clock_(&clock), ticks_(to_us(clock.monotonic_time())) {}

    static constexpr DeadlineFormat format() noexcept { return DeadlineFormat::stamp; }

    // Before the clock is started, no record has a deadline and now() returns 0.
    bool started() const noexcept { return last_.load(std::memory_order_acquire) != 0; }
    void start() noexcept {
        if (started()) return;
        const detail::MutexLock lock(mutex_);
        last_.store(std::max<Deadline>(round(exact_), 1), std::memory_order_release);
    }

    // Starts the clock from the persisted time, if there is one.
    Result<void> open(FileSystem& files, const std::string& directory, bool read_only) {
        auto file = files.open(detail::join_path(directory, file_name), read_only ? OpenMode::read : OpenMode::write);
        if (!file && file.error() != Errc::not_found) return std::unexpected(std::move(file).error());
        if (file) {
            KVILT_TRY_ASSIGN(stored, read(**file, directory));
            resume(stored);
            if (!read_only && (*file)->has_other_links()) { // a hard-linked copy of the store needs its own file
                file->reset();                              // Windows may refuse to replace an open file
                KVILT_TRY(create_file(files, directory));
            } else if (!read_only) {
                file_ = std::move(*file);
                durable_.store(0);
            }
        } else if (!read_only) {
            KVILT_TRY(create_file(files, directory)); // the file was deleted
        }
        start();
        return {};
    }

    // For a clock without a file. Call it before any other method.
    void store_in(ClockStorage& storage) noexcept {
        storage_ = &storage;
        durable_.store(0);
        boot_id_ = clock_->boot_id();
    }

    // Starts the clock from a state that a ClockStorage has saved. A clock that already runs only moves forward.
    // Only the time up to `saved_at` counts as durable, since a later freeze() may have withdrawn the rest.
    void restore(Bytes state, Deadline saved_at = 0) {
        std::string text(state);
        text.resize(copy_bytes);
        const detail::MutexLock writing(file_mutex_);
        const detail::MutexLock lock(mutex_);
        const Deadline reached = started() ? read_clocks() : 0;
        stored_ = {};
        resume(decode(text));
        stored_.time = std::min(stored_.time, saved_at);
        exact_ = std::max(exact_, reached);
        if (reached != 0) retry_at_.store(0); // the state may not cover this run
        read_clocks();
        update_durable();
        last_.store(std::max<Deadline>(round(exact_), 1), std::memory_order_release);
    }

    // Like settle(), but returns the state. It need not be synced, and durable_now() does not pass it.
    std::string freeze() {
        const detail::MutexLock lock(mutex_);
        const Stored last{.time = read_clocks(), .shift = sample()};
        stored_.time = std::min(stored_.time, last.time);
        return std::string(encode(last).data(), state_bytes);
    }

    // Returns a saved state, extended to the current time. It covers whatever `state` covers, so it may replace that
    // without a sync, even while persist() is saving it. No more time becomes durable.
    std::string extend(Bytes state) {
        std::string text(state);
        text.resize(copy_bytes);
        Stored next = decode(text);
        const detail::MutexLock lock(mutex_);
        next.time = std::max(next.time, read_clocks());
        if (next.boot_id != boot_id_) next.boot_id = 0;
        if (next.at_boot + ticks_ < exact_) next.at_boot = exact_ - ticks_;
        next.shift = sample();
        return std::string(encode(next).data(), state_bytes);
    }

    // Creates the CLOCK file and makes it durable. The clock must not have started.
    Result<void> create_file(FileSystem& files, const std::string& directory) {
        const detail::MutexLock lock(file_mutex_);
        file_.reset(); // left by an attempt that failed later; Windows may refuse to replace an open file
        KVILT_TRY_ASSIGN(file, write_new_file(files, directory, {.time = stored_.time, .shift = sample()}));
        file_ = std::move(file);
        stored_.boot_id = 0;
        durable_.store(0);
        boot_id_ = clock_->boot_id();
        return {};
    }

    // Establishes rule 8 after open(). It needs no sync, because the monotonic clock ends with the page cache.
    void publish() {
        const detail::MutexLock writing(file_mutex_);
        if (file_ == nullptr) return;
        detail::UniqueLock lock(mutex_);
        read_clocks();
        if (!has_drifted()) return;
        const Stored next{stored_.time, boot_id_, exact_ - ticks_, sample()};
        lock.unlock();
        if (!write_unsynced(*file_, next)) return; // the timer tries again
        lock.lock();
        stored_ = next;
    }

    // Writes a CLOCK file to a new checkpoint directory.
    Result<void> copy_to(FileSystem& files, const std::string& directory) const {
        detail::UniqueLock lock(mutex_);
        const Stored copy{.time = exact_, .shift = sample()};
        lock.unlock();
        KVILT_TRY(write_new_file(files, directory, copy));
        return {};
    }

    // Returns the time, rounded down to a millisecond. The shared value then changes only once per millisecond, so most
    // calls read its cache line without writing to it.
    Deadline now() {
        if (!started()) return 0;
        const Deadline wall = round(shifted_wall_time());
        const Deadline last = last_.load(std::memory_order_acquire);
        return wall == last ? last : advance();
    }

    // Returns the latest time that is durable and has been reached.
    Deadline durable_now() {
        const Deadline time = now();
        return std::min(time, durable_.load(std::memory_order_acquire));
    }

    // Returns the deadline for a write with these options at `time`, which is a result of now().
    Deadline deadline_of(const auto& options, Deadline time) const noexcept {
        const Deadline ahead = std::min(shift(), time);
        const Deadline deadline = options.deadline(time - ahead);
        return ahead == 0 ? deadline : shift_deadline(deadline, static_cast<std::int64_t>(ahead));
    }

    // For a secondary. Moves the time forward to the writer's (rule 8) and to `floor`, and returns now(). A floor that
    // would need a shift is ignored, or the writer's new records would expire early here.
    Deadline raise_to(Deadline floor) {
        if (!started()) return 0;
        {
            const detail::MutexLock lock(mutex_);
            KVILT_ASSERT(is_durable(no_deadline));
            if (std::exchange(stored_.boot_id, 0) != 0) exact_ = std::max(exact_, stored_.at_boot + ticks_);
            if (read_clocks() < floor && floor + jitter_us < shifted_wall_time() + slewed_us_max) exact_ = floor;
        }
        return advance();
    }

    // Whether no later process can start before `time`. Always true for a clock without a writable file.
    bool is_durable(Deadline time) const noexcept { return time <= durable_.load(std::memory_order_acquire); }

    // Makes is_durable(time) true, which may take a sync. `time` must not be later than a result of now().
    // It has no effect while a ClockStorage is unavailable.
    void persist(Deadline time) noexcept {
        if (!is_durable(time) || is_retry_due()) [[unlikely]]
            renew(time);
    }

    // Must be called before a record is written whose `deadline` was computed at `time` (rule 5).
    void note_deadline(Deadline time, Deadline deadline) noexcept {
        if (is_durable(no_deadline) || deadline == no_deadline) return;
        if (!is_durable(time) || is_outdated()) renew(time);
        if (!has_new_deadlines_.load(std::memory_order_relaxed)) has_new_deadlines_.store(true);
        if (deadline <= time) return;
        auto& latest = latest_deadlines_[std::bit_width(deadline - time) - 1];
        if (latest.load(std::memory_order_relaxed) < deadline) latest.store(deadline, std::memory_order_relaxed);
    }

    // The timer's task. While TTLs are being written, it renews the file early, so that no caller has to. Afterwards,
    // it writes only if the system clock steps or records expire, which then stay expired although nobody read them.
    void tick() {
        if (is_durable(no_deadline)) return;
        const Deadline time = now();
        detail::UniqueLock lock(mutex_);
        const bool misleads_secondaries = storage_ == nullptr && has_drifted();
        lock.unlock();
        // Without a boot ID, only the persisted time tells a secondary that a step back is being slewed away.
        if (expects_deadlines(time) || is_outdated() || misleads_secondaries || time > shifted_wall_time() + jitter_us)
            renew(time, ahead_us / 2);
        for (const auto& latest : latest_deadlines_)
            if (const Deadline deadline = latest.load(std::memory_order_relaxed); deadline <= time) persist(deadline);
    }

    // Returns how far the store's time is set ahead of the system clock, as of the last now().
    Deadline shift() const noexcept { return shift_.load(std::memory_order_relaxed); }

    // Persists the exact time on a clean close, so that the next open does not have to jump ahead.
    void settle() {
        const detail::MutexLock writing(file_mutex_);
        if (file_ == nullptr) return;
        detail::UniqueLock lock(mutex_);
        const Stored last{.time = read_clocks(), .shift = sample()};
        lock.unlock();
        (void)write(*file_, last);
    }

private:
    static constexpr Deadline tick_us = 1'000;
    static constexpr Deadline jitter_us = 50'000; // more than the resolution of any system clock
    static constexpr Deadline retry_us = 1'000'000;
    static constexpr std::uint64_t slower_by = 20; // run 1/20 slower while the system clock is behind
    static constexpr Deadline slewed_us_max = ahead_us + ahead_us / 2;
    static constexpr std::size_t copy_bytes = 512; // one sector, which a device writes atomically
    static constexpr std::size_t file_bytes = 2 * copy_bytes;
    static constexpr std::size_t state_bytes = 80; // the rest of a copy is zero

    // The shift, with a reading of the clocks from which the next process can tell a leap from the passage of time.
    struct Shift {
        Deadline us = 0;
        Deadline time = 0;
        std::uint64_t ticks = 0;
        std::uint64_t boot_id = 0;
    };

    // Two upper bounds on the durable times. The first, `time`, is always valid. The second is
    // `at_boot` plus the current monotonic time. It is much tighter, but valid only until the next reboot. After a
    // process has been killed, the second bound lets the next process resume the clock where it stopped.
    struct Stored {
        Deadline time = 0;
        std::uint64_t boot_id = 0; // 0 if `at_boot` is not set
        Deadline at_boot = 0;
        Shift shift{};
    };

    static Deadline round(Deadline time) noexcept { return time - time % tick_us; }

    Shift sample() const noexcept { return {shift(), exact_, ticks_, boot_id_}; }

    // Applies rule 2. `expected` is the store's time according to the monotonic clock.
    void absorb_leap(Deadline wall, Deadline expected) noexcept {
        constexpr Deadline year_us = Deadline{365} * 24 * 3'600 * 1'000'000; // no suspend is longer
        if (wall + shift() < expected + std::min(shift() / 2, year_us)) return;
        shift_.store(expected > wall + slewed_us_max ? round(expected - wall) : 0, std::memory_order_relaxed);
    }

    // After a reboot, only the uptime is known to have passed.
    void resume_shift(const Shift& stored) noexcept {
        const Deadline wall = to_us(clock_->wall_time());
        ticks_ = to_us(clock_->monotonic_time());
        const std::uint64_t since = stored.boot_id == boot_id_ ? std::min(stored.ticks, ticks_) : 0;
        durable_shift_.store(stored.us);
        shift_.store(stored.us, std::memory_order_relaxed);
        absorb_leap(wall, stored.time + ticks_ - since);
        exact_ = std::max(exact_, wall + shift());
    }

    // While the system clock is slightly behind, time follows the monotonic clock at a slightly slower rate, so it
    // never moves backwards and the system clock eventually catches up. The monotonic clock is read second, so that a
    // pause between the two reads is not mistaken for a forward step of the system clock.
    Deadline read_clocks() noexcept KVILT_REQUIRES(mutex_) {
        const Deadline wall = to_us(clock_->wall_time());
        const std::uint64_t ticks = to_us(clock_->monotonic_time());
        const std::uint64_t passed = ticks - ticks_;
        if (exact_ + passed > wall + shift() + slewed_us_max)
            shift_.store(round(exact_ + passed - wall), std::memory_order_relaxed);
        else if (shift() != 0)
            absorb_leap(wall, exact_ + passed);
        if (wall + shift() <= exact_ && passed < tick_us) return exact_; // too short an interval to scale accurately
        exact_ = std::max(wall + shift(), exact_ + passed - passed / slower_by);
        ticks_ = ticks;
        return exact_;
    }

    [[KVILT_NOINLINE]] Deadline advance() {
        const detail::MutexLock lock(mutex_);
        read_clocks();
        update_durable();
        last_.store(round(exact_), std::memory_order_release);
        return round(exact_);
    }

    Deadline shifted_wall_time() const { return to_us(clock_->wall_time()) + shift(); }
    bool is_retry_due() const noexcept { return retry_at_.load() <= last_.load(); }
    bool is_outdated() const noexcept { return shift() != durable_shift_.load() || is_retry_due(); }

    // Whether rule 8 calls for a write.
    bool has_drifted() const noexcept KVILT_REQUIRES(mutex_) {
        constexpr Deadline drift_us_max = 250'000;
        const Deadline told = stored_.at_boot + ticks_;
        return boot_id_ != 0 &&
               (stored_.boot_id == 0 || std::max(told, exact_) - std::min(told, exact_) > drift_us_max);
    }

    // Whether TTLs are being written. After a pause of about a minute or less between such writes, we wait twice as
    // long for the next one, unless everything has expired.
    bool expects_deadlines(Deadline time) noexcept {
        constexpr Deadline pause_us_max = 65'000'000;
        if (has_new_deadlines_.exchange(false)) {
            if (const Deadline pause = time - last_use_.exchange(time); pause <= pause_us_max)
                in_use_until_.store(std::max(in_use_until_.load(), time + 2 * pause));
            return true;
        }
        if (time >= in_use_until_.load()) return false;
        for (const auto& latest : latest_deadlines_)
            if (latest.load(std::memory_order_relaxed) > time) return true;
        return false;
    }

    // durable_ never passes the current time, so that every later version of the file covers it too.
    void update_durable() noexcept KVILT_REQUIRES(mutex_) {
        Deadline time = std::min(std::max<Deadline>(exact_, 1), stored_.time);
        if (stored_.boot_id != 0) time = std::min(time, stored_.at_boot + ticks_);
        if (!is_durable(time)) durable_.store(time, std::memory_order_release);
    }

    // Writes the file, unless it is up to date and covers `time` with `margin_us` to spare.
    [[KVILT_NOINLINE, KVILT_COLD]] void renew(Deadline time, Deadline margin_us = 0) noexcept {
        const std::uint32_t outages = outages_.load();
        const detail::MutexLock writing(file_mutex_);
        if (outages != outages_.load()) return; // waiting threads share one timeout
        detail::UniqueLock lock(mutex_);
        update_durable();
        const bool is_covered = is_durable(time) && time + margin_us <= stored_.time;
        if ((file_ == nullptr && storage_ == nullptr) || (is_covered && !is_outdated() && !has_drifted())) return;
        retry_at_.store(no_deadline);
        const Deadline bound = stored_.at_boot + ticks_;
        Stored next{exact_ + ahead_us, boot_id_, exact_ + tick_us - ticks_, sample()};
        if (exact_ + tick_us < bound) // a kill during the write may leave either bound, so rely on the lower one
            stored_.at_boot = next.at_boot;
        else if (stored_.boot_id != 0 && exact_ <= bound)
            next.at_boot = stored_.at_boot; // otherwise each restart would add a tick
        lock.unlock();
        bool is_saved = false;
        KVILT_TRY_BLOCK {
            is_saved = storage_ != nullptr ? storage_->save({encode(next).data(), state_bytes})
                                           : write(*file_, next).has_value();
        }
        KVILT_CATCH(...) {}
        lock.lock();
        if (!is_saved) retry_at_.store(round(read_clocks()) + retry_us);
        if (!is_saved && storage_ != nullptr) return void(outages_.fetch_add(1));
        stored_ = next;
        durable_shift_.store(next.shift.us);
        update_durable();
    }

    void resume(const Stored& stored) noexcept {
        exact_ = stored_.time = stored.time;
        boot_id_ = clock_->boot_id();
        if (stored.boot_id != 0 && stored.boot_id == boot_id_) resume_from(stored);
        if (stored.shift.us != 0) resume_shift(stored.shift);
    }

    // Resumes from the state that a killed process left behind. The result is clamped, so it is off by at most
    // `ahead_us` even if the monotonic clock now has a different origin.
    void resume_from(const Stored& stored) noexcept {
        stored_ = stored;
        ticks_ = to_us(clock_->monotonic_time());
        exact_ = std::clamp(stored.at_boot + ticks_, stored.time - std::min(stored.time, ahead_us), stored.time);
    }

    static Result<void> write(File& file, const Stored& stored) {
        KVILT_TRY(write_unsynced(file, stored));
        return file.sync();
    }

    static Result<void> write_unsynced(File& file, const Stored& stored) {
        return file.write_at(0, {encode(stored).data(), file_bytes});
    }

    // Returns two identical copies. decode() uses the latest times that it finds in any intact copy.
    static std::array<char, file_bytes> encode(const Stored& stored) noexcept {
        std::array<char, file_bytes> bytes{};
        char* const text = bytes.data();
        for (std::size_t copy = 0; copy < file_bytes; copy += copy_bytes) {
            const auto put = [&](std::size_t at, std::initializer_list<std::uint64_t> fields) {
                for (const std::uint64_t field : fields) coding::store(text + copy + std::exchange(at, at + 8), field);
                coding::store(text + copy + at, checksum64(Bytes(text + copy, at), copy));
            };
            put(0, {stored.time});
            if (stored.boot_id != 0) put(16, {stored.boot_id, stored.at_boot});
            if (const Shift& shift = stored.shift; shift.us != 0)
                put(40, {shift.us, shift.time, shift.ticks, shift.boot_id});
        }
        return bytes;
    }

    // The time is 0 if no copy is intact.
    static Stored decode(Bytes text) noexcept {
        Stored latest;
        const auto valid = [&](std::size_t copy, std::size_t bytes) {
            return coding::load<std::uint64_t>(&text[copy + bytes]) == checksum64(text.substr(copy, bytes), copy);
        };
        for (std::size_t copy = 0; copy + copy_bytes <= text.size(); copy += copy_bytes) {
            if (!valid(copy, 8)) continue;
            latest.time = std::max(latest.time, coding::load<Deadline>(&text[copy]));
            const auto field = [&](std::size_t at) { return coding::load<std::uint64_t>(&text[copy + at]); };
            if (valid(copy, 72) && field(48) >= latest.shift.time)
                latest.shift = {field(40), field(48), field(56), field(64)};
            if (!valid(copy, 32)) continue;
            latest.boot_id = coding::load<std::uint64_t>(&text[copy + 16]);
            latest.at_boot = std::max(latest.at_boot, coding::load<Deadline>(&text[copy + 24]));
        }
        return latest;
    }

    static Result<Stored> read(const File& file, const std::string& directory) {
        std::string text(file_bytes, '\0');
        KVILT_TRY_ASSIGN(count, file.read_at(0, text.data(), text.size()));
        if (const Stored latest = decode({text.data(), count}); latest.time != 0) return latest;
        return failure(Errc::corruption, "open store",
                       detail::join_path(directory, file_name) +
                           " is damaged; if the system clock is correct, remove this file");
    }

    static Result<std::unique_ptr<File>> write_new_file(FileSystem& files, const std::string& directory,
                                                        Stored stored) {
        const std::string path = detail::join_path(directory, file_name);
        KVILT_TRY(detail::check_replaceable(files, path));
        std::string temporary = path + ".new";
        KVILT_TRY_ASSIGN(file, detail::create_temporary(files, temporary));
        stored.time = std::max<Deadline>(stored.time, 1);
        KVILT_TRY(write(*file, stored));
        KVILT_TRY(files.rename(temporary, path));
        KVILT_TRY(files.sync_directory(directory));
        return file;
    }

    const Clock* clock_;
    typename Threads::template Atomic<Deadline> last_{0};
    typename Threads::template Atomic<Deadline> shift_{0};              // changes under mutex_
    typename Threads::template Atomic<Deadline> durable_{no_deadline};  // likewise
    typename Threads::template Atomic<Deadline> durable_shift_{0};      // likewise
    typename Threads::template Atomic<bool> has_new_deadlines_{false};  // since the last tick()
    typename Threads::template Atomic<Deadline> retry_at_{no_deadline}; // see rule 7
    typename Threads::template Atomic<Deadline> last_use_{0};           // see expects_deadlines()
    typename Threads::template Atomic<Deadline> in_use_until_{0};       // likewise
    // Hints for tick(): the latest deadline written, for each power of two of the TTL.
    typename Threads::template Atomic<Deadline> latest_deadlines_[64]{};
    // Guards file_, and is acquired before mutex_.
    [[KVILT_NO_UNIQUE_ADDRESS]] detail::CheckedMutex<typename Threads::Mutex> file_mutex_{};
    std::unique_ptr<File> file_{};
    ClockStorage* storage_ = nullptr;
    typename Threads::template Atomic<std::uint32_t> outages_{0}; // how often it was unavailable
    // Guards the fields below once the clock has started. open() runs before that, without the lock.
    [[KVILT_NO_UNIQUE_ADDRESS]] mutable detail::CheckedMutex<typename Threads::Mutex> mutex_{};
    Deadline exact_ = 0;
    std::uint64_t ticks_; // the monotonic time that corresponds to exact_
    Stored stored_{};
    std::uint64_t boot_id_ = 0; // identifies the current boot
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
