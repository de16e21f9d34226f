// Read-modify-write of a single key. A replica uses this to merge an incoming cell with its stored cell.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/engine/engine.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::detail::engine {

// True to write the cell that `decide` produced, or false to keep the current record.
using Decision = Result<bool>;

// Keys may exceed the user limit by up to key_prefix_bytes_max. The caller is responsible for checking their length.
template <class P>
class Updater {
public:
    // is_put() tells a cell with an empty value from the cell that an erase leaves behind.
    explicit Updater(Engine<P>& engine, bool (*is_put)(const Cell&) = nullptr)
        : is_put_(is_put), engine_(engine), state_(engine.state()), reader_(engine.state()) {}

    // Atomically replaces the record at `key` with the result of `decide`. Returns true if a record was written.
    //
    //   needs_current() -> bool                    whether to look up the current record; if not, decide() gets null
    //   decide(const Record*, Cell&) -> Decision   gets null for an absent key; the cell may point into the record
    //
    // Both callbacks run under the writer lock, may run more than once, and must not call back into the engine.
    // After an error, `*is_in_doubt` says whether the last cell from decide() may have reached the WAL.
    template <class NeedsCurrent, class Decide>
    Result<bool> update(Bytes key, const WriteOptions& options, NeedsCurrent&& needs_current, Decide&& decide,
                        SyncBy sync_by = SyncBy::commit, bool* is_in_doubt = nullptr) {
        // The prepare callback of commit_loop() does all the work here, and the other two callbacks only report its
        // outcome. The work cannot be split, because the frame size is unknown until the key has been looked up, and
        // the new cell may point to bytes that are valid only during that lookup.
        Outcome outcome;
        const auto attempt = [&]() KVILT_INLINE_LAMBDA KVILT_REQUIRES(writer_lock) -> Result<bool> {
            outcome = {};
            KVILT_TRY(needs_current() ? read_and_append(key, decide, outcome) : append(key, nullptr, decide, outcome));
            return !outcome.blocked;
        };
        const auto written = [&]() -> Result<bool> { return outcome.bytes != 0; };
        const auto end = [&]() -> Result<LogPosition> { return outcome.end; };
        if (auto done = engine_.commit_loop(outcome.bytes, attempt, written, end, options, sync_by); !done)
            [[unlikely]] {
            if (is_in_doubt != nullptr) *is_in_doubt = outcome.bytes != 0;
            return std::unexpected(std::move(done).error());
        }
        return outcome.bytes != 0;
    }

    // For decide(): adds a record with another key to the frame of the new cell. Copies its arguments.
    void write_also(Bytes key, const Cell& cell) {
        const Record record{.key = key, .cell = cell};
        const std::size_t at = others_count_++ == 0 ? 0 : others_.size();
        others_.resize(at + LogRecord::bytes_for(record));
        LogRecord::write(others_.data() + at, record);
    }

    // A type-erased update() for cold paths, which then share one instantiation. It always reads the current record.
    Result<bool> update_cold(Bytes key, const WriteOptions& options,
                             detail::FunctionRef<Decision(const Record*, Cell&)> decide,
                             SyncBy sync_by = SyncBy::commit) {
        return update(key, options, [] { return true; }, decide, sync_by);
    }

    // Does the part of an update that can wait for the device, and writes nothing: reads the record at `key`, and makes
    // room for one that is larger by `extra_bytes`. See Writer::prepare() for `grows`.
    Result<void> prepare(Bytes key, std::size_t extra_bytes, bool grows) {
        std::size_t bytes = 0;
        KVILT_TRY(update_cold(key, {}, [&](const Record* current, Cell&) -> Decision {
            bytes = LogRecord::bytes_for(current != nullptr ? *current : Record{.key = key}) + extra_bytes;
            return false;
        }));
        return engine_.make_room(grows ? bytes : key.size() + extra_bytes, grows);
    }

private:
    struct Outcome {
        bool blocked = false;  // there was no room
        std::size_t bytes = 0; // size of the frame's body, or 0 if no append was attempted
        LogPosition end{};
    };

    template <class Decide>
    Result<void> read_and_append(Bytes key, Decide& decide, Outcome& outcome) KVILT_REQUIRES(writer_lock) {
        const typename Engine<P>::Pin pin(state_.epochs);
        bool found = false;
        Result<void> appended;
        // find_newest() calls its callback before it returns, so the lock is held.
        const auto append_to = [&](const Record* current)
                                   KVILT_UNCHECKED { appended = append(key, current, decide, outcome); };
        KVILT_TRY(reader_.find_newest(pin, key, [&](const Record& record) {
            found = true;
            append_to(record.cell.kind == RecordKind::put ? &record : nullptr);
        }));
        if (!found) append_to(nullptr);
        return appended;
    }

    template <class Decide>
    [[KVILT_ALWAYS_INLINE]] Result<void> append(Bytes key, const Record* current, Decide& decide, Outcome& outcome)
        KVILT_REQUIRES(writer_lock) {
        Record record{.key = key};
        others_count_ = 0;
        KVILT_TRY_ASSIGN(wanted, decide(current, record.cell));
        if (!wanted) return {};
        KVILT_TRY(check_sizes(0, record.cell.value.size()));
        const std::size_t own_bytes = LogRecord::bytes_for(record), others = others_count_;
        const std::size_t bytes = own_bytes + (others == 0 ? 0 : others_.size());
        // An erase has an empty value. It frees memory overall, even though it leaves a cell behind.
        const bool grows =
            engine_.needs_headroom(!record.cell.value.empty() ||
                                   (record.cell.kind == RecordKind::put && is_put_ != nullptr && is_put_(record.cell)));
        KVILT_TRY_ASSIGN(ready, engine_.writer().prepare(bytes, grows));
        outcome.blocked = !ready;
        if (!ready) return {};
        const auto fill = [&](char* at, Sequence first) KVILT_INLINE_LAMBDA {
            record.sequence = first;
            LogRecord::write(at, record);
            if (others != 0) Writer<P>::copy_numbered(at + own_bytes, {others_.data(), others_.size()}, first + 1);
        };
        outcome.bytes = bytes;
        KVILT_TRY_ASSIGN(end, engine_.writer().append(FrameKind::records, bytes, 1 + others, fill));
        outcome.end = end;
        return {};
    }

    bool (*is_put_)(const Cell&);
    Engine<P>& engine_;
    State<P>& state_;
    Reader<P> reader_;
    std::vector<char> others_{}; // both guarded by the writer lock
    std::size_t others_count_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
