// Calls of one engine whose records may expire, for a store of one engine and for shards.
// docs/decisions/0031-expired-records-are-tombstones.md
#pragma once

#include <kvilt/core/deadline.hpp>
#include <kvilt/engine/engine.hpp>
#include <kvilt/engine/expiring_snapshots.hpp>

#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::engine {

// Gives all engines that are opened with these options one time. In memory, everything may have a deadline.
template <class P>
    requires(!P::on_disk)
void add_clock(EngineOptions<P>& options) {
    const Clock* const chosen = options.expiry.chosen.clock;
    options.expiry.clock =
        std::make_shared<ExpiryClock<typename P::Threads>>(chosen == nullptr ? P::Conflict::system_clock() : *chosen);
    options.expiry.clock->start();
}
template <class P>
    requires P::on_disk
void add_clock(EngineOptions<P>& options, const std::string&, const Environment& environment) {
    options.expiry.clock = std::make_shared<ExpiryClock<typename P::Threads>>(*environment.clock);
}

// Makes programs refuse the store that do not know deadlines, and begins to store the time. Both are durable when the
// call returns. Call it before the first record with a deadline is written.
template <class P>
Result<void> begin_expiry(State<P>& state) {
    if constexpr (P::on_disk) {
        KVILT_TRY(state.health.check_writable());
        const std::lock_guard lock(state.maintainer);
        auto& clock = state.snapshots.clock();
        if (clock.started()) return {};
        KVILT_TRY(clock.create_file(*state.disk.environment.files, state.disk.directory));
        ManifestState next = state.disk.manifest->state();
        next.formats.emplace_back(expiry_format, "1");
        KVILT_TRY(state.disk.manifest->rewrite(std::move(next)));
        state.options.formats.emplace_back(expiry_format, "1");
        clock.start();
    }
    return {};
}

// Adds the time to a checkpoint of this engine.
template <class P>
Result<void> copy_clock(const State<P>& state, const std::string& directory) {
    const auto& clock = state.snapshots.clock();
    if (!clock.started()) return {};
    return clock.copy_to(*state.disk.environment.files, state.disk.resolve_user_path(directory));
}

// As view() of Engine, for a value that has not expired. Calls use(const Record&), whose stamp is the deadline.
template <class P, class Use>
Result<bool> view_unexpired(Engine<P>& engine, Bytes key, const std::optional<typename Engine<P>::SnapshotMark>& at,
                            Use&& use) {
    State<P>& state = engine.state();
    const typename Engine<P>::Pin pin(state.epochs);
    bool live = false;
    const auto use_record = [&](const Record& record) {
        live = state.snapshots.shows(record.cell, at);
        if (live) use(record);
    };
    const Reader<P> reader(state);
    const auto found = at ? reader.find(pin, key, *at, use_record) : reader.find_newest(pin, key, use_record);
    engine.maintenance().after_read(pin);
    if (!found) return found;
    return live;
}

// As compare_and_set() of Engine. Without a deadline the value keeps the one that it has.
template <class P>
Result<bool> compare_and_set_unexpired(Engine<P>& engine, Bytes key, std::optional<Bytes> expected,
                                       std::optional<Bytes> desired, std::optional<Deadline> deadline,
                                       const WriteOptions& options) {
    const Bytes value = desired.value_or(Bytes());
    KVILT_TRY(check_sizes(key.size(), value.size()));
    const std::size_t bytes_max = LogRecord::bytes_for(DeadlineStamp::bytes_max, key.size(), value.size());
    bool equal = false;
    DeadlineStamp next(deadline.value_or(no_deadline));
    const auto compare = [&]() -> Result<bool> {
        KVILT_TRY_ASSIGN(present, view_unexpired(engine, key, std::nullopt, [&](const Record& record) {
                             equal = expected && *expected == record.cell.value;
                             if (!deadline) next = DeadlineStamp(DeadlineStamp::read(record.cell));
                         }));
        if (!present) equal = !expected;
        return equal;
    };
    const auto append = [&] {
        if (!desired) return engine.append({.key = key, .cell = {.kind = Kind::tombstone}});
        return engine.append({.key = key, .cell = {.stamp = next.bytes(), .value = value}});
    };
    KVILT_TRY(engine.commit_frame(bytes_max, desired.has_value(), compare, append, options));
    return equal;
}

} // namespace kvilt::engine
