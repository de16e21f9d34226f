// Writes that depend on the present record: a replica joins an incoming cell with the one that it has.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/engine/engine.hpp>

#include <utility>

namespace kvilt::engine {

// Whether to write the cell that `decide` has made. If not, the present record stays.
using Decision = Result<bool>;

// Keys may be longer than those of users, by key_prefix_bytes_max. The caller has checked their length.
template <class P>
class Updater {
public:
    explicit Updater(Engine<P>& engine) : engine_(engine), state_(engine.state()), reader_(engine.state()) {}

    // Replaces the record at `key` by what `decide` makes of it. In one engine, only one such decision runs at a time.
    //   needs_current() -> bool                    whether the present record matters; if not, decide() gets null
    //   decide(const Record*, Cell&) -> Decision   gets null if there is none; the cell may refer to its bytes
    // Both run with the writer lock held, perhaps more than once, and must not call the engine. Returns whether it
    // wrote.
    template <class Look, class Decide>
    Result<bool> update(Bytes key, const WriteOptions& options, Look&& needs_current, Decide&& decide,
                        SyncBy sync_by = SyncBy::commit) {
        // The size of the frame is known only during the lookup, and the new cell may refer to bytes that are valid
        // only then. So the first step of the commit does all the work, and the other two report its outcome.
        Outcome outcome;
        const auto attempt = [&]() __attribute__((always_inline)) -> Result<bool> {
            outcome = {};
            KVILT_TRY(needs_current() ? read_and_append(key, decide, outcome) : append(key, nullptr, decide, outcome));
            return !outcome.blocked;
        };
        const auto written = [&]() -> Result<bool> { return outcome.bytes != 0; };
        const auto end = [&]() -> Result<LogPosition> { return outcome.end; };
        KVILT_TRY(engine_.commit_loop(outcome.bytes, attempt, written, end, options, sync_by));
        return outcome.bytes != 0;
    }

    // Like update(), for callers outside the hot paths, which share one instantiation. Always reads the present record.
    Result<bool> update_cold(Bytes key, const WriteOptions& options,
                             kvilt::detail::FunctionRef<Decision(const Record*, Cell&)> decide,
                             SyncBy sync_by = SyncBy::commit) {
        return update(key, options, [] { return true; }, decide, sync_by);
    }

private:
    struct Outcome {
        bool blocked = false;  // there was no room
        std::size_t bytes = 0; // of the appended frame's body; 0: nothing was appended
        LogPosition end{};
    };

    template <class Decide>
    Result<void> read_and_append(Bytes key, Decide& decide, Outcome& outcome) {
        const typename Engine<P>::Pin pin(state_.epochs);
        bool found = false;
        Result<void> appended;
        const auto append_to = [&](const Record* present) { appended = append(key, present, decide, outcome); };
        KVILT_TRY(reader_.find_newest(pin, key, [&](const Record& record) {
            found = true;
            append_to(record.cell.kind == Kind::put ? &record : nullptr);
        }));
        if (!found) append_to(nullptr);
        return appended;
    }

    template <class Decide>
    [[gnu::always_inline]] Result<void> append(Bytes key, const Record* present, Decide& decide, Outcome& outcome) {
        Record record{.key = key};
        KVILT_TRY_ASSIGN(wanted, decide(present, record.cell));
        if (!wanted) return {};
        KVILT_TRY(check_sizes(0, record.cell.value.size()));
        const std::size_t bytes = LogRecord::bytes_for(record);
        const bool grows = !record.cell.value.empty(); // an erase frees memory, although a cell remains
        KVILT_TRY_ASSIGN(ready, engine_.writer().prepare(bytes, grows));
        outcome.blocked = !ready;
        if (!ready) return {};
        const auto fill = [&](char* at, Sequence first) __attribute__((always_inline)) {
            record.sequence = first;
            LogRecord::write(at, record);
        };
        KVILT_TRY_ASSIGN(end, engine_.writer().append(FrameKind::records, bytes, 1, fill));
        outcome.bytes = bytes;
        outcome.end = end;
        return {};
    }

    Engine<P>& engine_;
    State<P>& state_;
    Reader<P> reader_;
};

} // namespace kvilt::engine
