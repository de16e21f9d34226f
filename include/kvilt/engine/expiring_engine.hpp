// An engine whose values may have deadlines.
// docs/decisions/0031-expired-records-are-tombstones.md
#pragma once

#include <kvilt/engine/conditional_batch.hpp>
#include <kvilt/engine/engine.hpp>
#include <kvilt/engine/expiring_calls.hpp>
#include <kvilt/engine/expiring_maintenance.hpp>
#include <kvilt/engine/expiring_snapshots.hpp>

#include <algorithm>
#include <concepts>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::engine {

template <class P>
    requires P::expires
struct SnapshotsOf<P> {
    using type = ExpiringSnapshots<typename P::Threads>;
};

// An expired record is a tombstone to all parts of the engine: it hides older versions, and leaves when a tombstone
// could. Reads, flushes, compactions and the cleaner ask ExpiringSnapshots what has expired. What is left for this
// class are the writes with a deadline, the first of which changes the format of the store.
template <class P>
class ExpiringEngine : public Engine<P> {
    using Base = Engine<P>;

public:
    using typename Base::Pin;
    using typename Base::SnapshotMark;
    using PutOptions = typename P::Conflict::PutOptions;
    using TimeLeft = decltype(P::Conflict::time_left(Deadline{}, Deadline{}));

    // `where` is the directory and the environment if the store has files, else empty.
    template <class Made = ExpiringEngine, class... Where>
    static Result<std::unique_ptr<Made>> open(EngineOptions<P> options, const Where&... where) {
        add_clock(options, where...);
        if constexpr (P::on_disk) {
            KVILT_TRY_ASSIGN(opening, Opening<P>::begin(std::move(options), where...));
            KVILT_TRY_ASSIGN(state, opening.finish());
            return std::make_unique<Made>(std::move(state));
        } else {
            KVILT_TRY_ASSIGN(state, open_in_memory<P>(std::move(options)));
            return std::make_unique<Made>(std::move(state));
        }
    }

    explicit ExpiringEngine(std::unique_ptr<State<P>> state) : Base(std::move(state)), expiry_(*this) {}

    // ---- writing

    template <std::same_as<Fence>... Fences>
    Result<void> put(Bytes key, Bytes value, const PutOptions& options, const Fences&... fences) {
        KVILT_TRY_ASSIGN(deadline, deadline_of(options));
        const DeadlineStamp stamp(deadline);
        const Record record{.key = key, .cell = {.stamp = stamp.bytes(), .value = value}};
        return expiry_.write(LogRecord::bytes_for(record),
                             [&] { return Base::write(record, rest(options), fences...); });
    }

    template <std::same_as<Fence>... Fences>
    Result<void> put(Bytes key, Bytes value, const WriteOptions& options, const Fences&... fences) {
        return put(key, value, PutOptions{.sync = options.sync}, fences...);
    }

    Result<void> erase(Bytes key, const WriteOptions& options) {
        const std::size_t bytes = LogRecord::bytes_for(0, key.size(), 0);
        return expiry_.write(bytes, [&] { return Base::erase(key, options); });
    }

    // As that of Engine. Without a deadline in `options` the value keeps the one that it has.
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const PutOptions& options) {
        KVILT_TRY_ASSIGN(deadline, deadline_of(options));
        const std::size_t bytes =
            LogRecord::bytes_for(DeadlineStamp::bytes_max, key.size(), desired ? desired->size() : 0);
        return expiry_.write(bytes, [&] {
            return compare_and_set_unexpired(*this, key, expected, desired,
                                             options.has_deadline() ? std::optional(deadline) : std::nullopt,
                                             rest(options));
        });
    }
    Result<bool> compare_and_set(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                 const WriteOptions& options) {
        return compare_and_set(key, expected, desired, PutOptions{.sync = options.sync});
    }

    Result<void> apply(const Batch& batch, const WriteOptions& options) {
        return expiry_.write(batch.bytes().size(), [&] { return Base::apply(batch, options); });
    }

    // Adds a put to a batch that this engine will apply. Its time counts from now on.
    Result<void> add_to(Batch& batch, Bytes key, Bytes value, const PutOptions& options) {
        KVILT_TRY_ASSIGN(deadline, deadline_of(options));
        batch.add_row({.key = key, .cell = {.stamp = DeadlineStamp(deadline).bytes(), .value = value}}, this);
        return {};
    }

    // Applies the batch if holds() is true: see engine/conditional_batch.hpp.
    template <class Condition>
        requires std::invocable<Condition&>
    Result<bool> apply_if(Condition&& holds, const Batch& batch, const WriteOptions& options) {
        return expiry_.write(batch.bytes().size(), [&] { return Base::commit(batch, holds, options); });
    }

    // Applies the batch if these keys have the expected values, and the first one this deadline. Returns whether it
    // did.
    Result<bool> apply_if(std::span<const ExpectedValue> expected, Deadline first, const Batch& batch,
                          const WriteOptions& options) {
        const auto holds = [&]() -> Result<bool> {
            Deadline present = no_deadline;
            KVILT_TRY(view_record(expected.front().key, std::nullopt,
                                  [&](const Record& record) { present = DeadlineStamp::read(record.cell); }));
            return present == first ? all_present(*this, expected) : Result<bool>(false);
        };
        return apply_if(holds, batch, options);
    }

    // The deadline of a value that is written now. The first one of a store on disk changes its format.
    Result<Deadline> deadline_of(const PutOptions& options) {
        if (!options.has_deadline()) return no_deadline;
        if (!state().snapshots.clock().started()) [[unlikely]]
            KVILT_TRY(begin_expiry(state()));
        return options.deadline(now());
    }

    // ---- reading

    Deadline now() const { return state().snapshots.now(); }

    // As those of Engine, for what has not expired.
    template <class Use>
    Result<bool> view(Bytes key, const std::optional<SnapshotMark>& at, Use&& use) const {
        return view_record(key, at, [&](const Record& record) { use(record.cell.value); });
    }

    // The same with the whole record, whose stamp is its deadline.
    template <class Use>
    Result<bool> view_record(Bytes key, const std::optional<SnapshotMark>& at, Use&& use) const {
        return view_unexpired(const_cast<ExpiringEngine&>(*this), key, at, std::forward<Use>(use));
    }

    template <class Use>
    Result<void> view_many(std::span<const Bytes> keys, Use&& use) const {
        const Reader<P> reader(state());
        for (std::size_t done = 0; done < keys.size(); done += interleaved_lookups_max) {
            const auto some = keys.subspan(done, std::min(interleaved_lookups_max, keys.size() - done));
            const Pin pin(state().epochs);
            KVILT_TRY(reader.find_newest_of(pin, some, [&](std::size_t n, const Record& record) {
                if (state().snapshots.shows(record.cell)) use(done + n, record.cell.value);
            }));
            after_read(pin);
        }
        return {};
    }

    // How long the value of `key` will still be there, or an empty optional if the key is absent.
    Result<std::optional<TimeLeft>> time_left(Bytes key) const {
        std::optional<TimeLeft> left;
        KVILT_TRY(view_record(key, std::nullopt,
                              [&](const Record& record) { left = time_until(DeadlineStamp::read(record.cell)); }));
        return left;
    }
    TimeLeft time_until(Deadline deadline) const { return P::Conflict::time_left(deadline, now()); }

    // ---- maintenance

    // What has expired before the call is gone when it returns.
    Result<void> compact() {
        const typename ExpiringSnapshots<typename P::Threads>::TimeHold time(state().snapshots);
        return Base::compact();
    }

    Result<void> checkpoint(const std::string& directory)
        requires P::on_disk
    {
        KVILT_TRY(Base::checkpoint(directory));
        return copy_clock(state(), directory);
    }

    Result<void> close() {
        expiry_.stop();
        auto closed = Base::close();
        state().snapshots.clock().settle();
        return closed;
    }

private:
    static WriteOptions rest(const PutOptions& options) noexcept { return {.sync = options.sync}; }

    // Reads change the state too: pins, and the time.
    State<P>& state() const noexcept { return const_cast<ExpiringEngine&>(*this).Base::state(); }
    void after_read(const Pin& pin) const { const_cast<ExpiringEngine&>(*this).maintenance().after_read(pin); }

    ExpiringMaintenance<P> expiry_;
};

// As those for other engines.
template <class P, class Condition>
Result<bool> apply_if(ExpiringEngine<P>& engine, const std::vector<std::size_t>&, Condition&& holds, const Batch& batch,
                      const WriteOptions& options) {
    return engine.apply_if(holds, batch, options);
}
template <class P>
Result<bool> apply_if(ExpiringEngine<P>& engine, std::span<const ExpectedValue> expected, const Batch& batch,
                      const WriteOptions& options) {
    return engine.apply_if([&] { return all_present(engine, expected); }, batch, options);
}

} // namespace kvilt::engine
