// Reads the commits of an engine in order, from its log and from what log::WithHistory keeps of it.
// docs/decisions/0036-followers-read-the-log.md
#pragma once

#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/engine/engine.hpp>

#include <mutex>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::engine {

// A place between two commits of an engine.
struct HistoryPosition {
    std::uint64_t timeline = 0; // see log::Timeline
    Sequence seen = 0;          // the last commit before it
    LogPosition log{};          // of the next frame, or of an earlier one
};

// The place after everything that a snapshot sees. `end` is an end of the log that was read before the snapshot was
// taken.
template <class P>
HistoryPosition present_position(Engine<P>& engine, LogPosition end, Sequence snapshot) {
    return {engine.state().log->history().timeline().id, snapshot, end};
}

// The last sequence of each engine of a store, at a moment when no batch is written to some of them only.
template <class Local>
std::vector<Sequence> last_sequences(Local& backend) {
    std::vector<std::unique_lock<typename Local::Policies::Threads::Mutex>> locks;
    if (backend.engine_count() > 1)
        for (std::size_t shard = 0; shard < backend.engine_count(); ++shard)
            locks.emplace_back(backend.engine_at(shard).state().writer);
    std::vector<Sequence> last;
    for (std::size_t shard = 0; shard < backend.engine_count(); ++shard)
        last.push_back(backend.engine_at(shard).last_sequence());
    return last;
}

[[gnu::cold]] inline std::unexpected<Error> history_gap(const std::string& why) {
    return failure(Errc::gap, "read changes", why + "; copy the store anew with kvilt::copy_and_subscribe()");
}

// For one thread. Holds no lock and no pin, so the store does not wait for it. It keeps the segment that it reads.
template <class P>
class CommitReader {
public:
    // Errc::gap: the position is of another store, or of a history that this store does not have.
    static Result<CommitReader> open(Engine<P>& engine, HistoryPosition position) {
        const State<P>& state = engine.state();
        const auto& history = state.log->history();
        if (!history.contains(position.timeline, position.seen) || position.seen > state.published.load())
            return history_gap("the position is not in the history of this store, which may be a restored copy");
        // A crash may have cut frames without commits before the position, and the segment may have been reopened
        // since. Then the offset is no longer the beginning of a frame.
        if (position.timeline != history.timeline().id) position.log.offset = 0;
        position.timeline = history.timeline().id;
        return CommitReader(state, position);
    }

    const HistoryPosition& position() const noexcept { return position_; }
    Sequence seen() const noexcept { return position_.seen; }

    // Returns the next frame with commits up to `last`, or null if this reader has passed them all. The frame stays
    // valid until advance().
    Result<const Frame*> peek(Sequence last) {
        const auto entered = state_->exclusive_use.enter();
        while (!frame_ && position_.seen < last) {
            if (part_.number == 0 || position_.log.offset >= part_.bytes().size()) {
                KVILT_TRY(enter_next_part());
                continue;
            }
            const auto frame = frame_at(part_.bytes(), state_->log->identity(), position_.log);
            if (!frame)
                return history_gap("segment " + std::to_string(position_.log.number) +
                                   " has no valid frame at offset " + std::to_string(position_.log.offset));
            KVILT_TRY(look_at(*frame));
        }
        return frame_ ? &*frame_ : nullptr;
    }

    // Goes on behind the frame that peek() has returned.
    void advance() noexcept {
        position_.seen = highest_;
        position_.log.offset = static_cast<std::uint32_t>(frame_->end());
        frame_.reset();
    }

private:
    CommitReader(const State<P>& state, const HistoryPosition& position) : state_(&state), position_(position) {}

    // The commits that are missing are after the end of this segment.
    Result<void> enter_next_part() {
        const bool first = part_.number == 0;
        KVILT_TRY_ASSIGN(next, state_->log->find_part(first ? position_.log.number : part_.number + 1));
        if (next.number == 0) return missing();
        if (!first || next.number != position_.log.number || position_.log.offset < FileHeader::bytes)
            position_.log = {next.number, FileHeader::bytes};
        part_ = std::move(next);
        return {};
    }

    // Keeps the frame if it holds news. What the cleaner has copied is none.
    Result<void> look_at(const Frame& frame) {
        Sequence lowest = 0;
        bool descriptor = frame.kind == FrameKind::part;
        highest_ = 0;
        switch (frame.kind) {
        case FrameKind::records:
        case FrameKind::part:
            frame.for_each([&](const LogRecord& record) {
                if (std::exchange(descriptor, false)) return;
                highest_ = record.sequence();
                if (lowest == 0) lowest = highest_;
            });
            break;
        case FrameKind::copy:
        case FrameKind::seal:
            break;
        default: // a kind that was added later, and that subscribers must not miss
            return history_gap("the log has a change that this program cannot show");
        }
        if (highest_ <= position_.seen) {
            position_.log.offset = static_cast<std::uint32_t>(frame.end());
            return {};
        }
        if (lowest != position_.seen + 1) return missing();
        frame_ = frame;
        return {};
    }

    std::unexpected<Error> missing() const {
        return history_gap(
            "the changes after number " + std::to_string(position_.seen) +
            " are not in the history: they were loaded in bulk, or the history is too short for this subscriber");
    }

    const State<P>* state_;
    HistoryPosition position_;
    typename P::Log::Part part_{};
    std::optional<Frame> frame_{}; // not passed yet
    Sequence highest_ = 0;         // in frame_
};

} // namespace kvilt::engine
