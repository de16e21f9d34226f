// Reads an engine's commits in order for the change feed, from the log and from the segments that log::WithHistory has
// archived.
// docs/decisions/0036-serve-change-feeds-from-the-wal-and-its-archived-segments.md
#pragma once

#include <kvilt/core/storage/frame.hpp>
#include <kvilt/detail/engine/any_engines.hpp>
#include <kvilt/detail/engine/engine.hpp>

#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::engine {

template <class P>
class CommitReader final : public AnyCommitReader {
public:
    // See AnyHistory::read_from().
    static Result<std::unique_ptr<AnyCommitReader>> open(Engine<P>& engine, HistoryPosition position) {
        const State<P>& state = engine.state();
        const auto& history = state.log->history();
        // A backup or checkpoint has no timeline until it is opened for writing, and only its end is a valid position.
        const bool is_end_of_copy =
            history.timeline().id == 0 && position.timeline == 0 && position.seen == state.published.load();
        if (!is_end_of_copy &&
            (!history.contains(position.timeline, position.seen) || position.seen > state.published.load()))
            return history_gap("the position is not in the history of this store, which may be a restored copy, "
                               "or may have been opened more than 4,096 times since");
        // If the store has been reopened since the position was saved, recovery may have discarded empty frames before
        // the position and appended new frames in their place. The saved offset might then not be a frame boundary, so
        // start from the beginning of the segment.
        if (position.timeline != history.timeline().id) position.log.offset = 0;
        position.timeline = history.timeline().id;
        std::unique_ptr<AnyCommitReader> reader(new CommitReader(state, position));
        KVILT_TRY(reader->peek(engine.last_sequence())); // detects a gap immediately
        reader->pause();
        return reader;
    }

    void add_timelines(std::vector<std::uint64_t>& to) const override {
        state_->log->history().add_timelines_with(seen(), to);
    }

    Result<const Frame*> peek(Sequence last) override {
        const auto entered = state_->exclusive_use.enter();
        while (!frame_ && position_.seen < last) {
            if (part_.number == 0 || position_.log.offset >= part_.end()) {
                KVILT_TRY(enter_next_part());
                continue;
            }
            KVILT_TRY_ASSIGN(rest, part_.from(position_.log.offset));
            const auto frame = position_.log.offset % 8 != 0
                                   ? std::nullopt
                                   : leading_frame(rest, state_->log->identity(), position_.log);
            if (!frame)
                return history_gap("segment " + std::to_string(position_.log.number) +
                                   " has no valid frame at offset " + std::to_string(position_.log.offset));
            KVILT_TRY(examine(*frame));
        }
        return frame_ ? &*frame_ : nullptr;
    }

    void advance() noexcept override {
        position_.seen = highest_;
        position_.log.offset = static_cast<std::uint32_t>(frame_->end());
        frame_.reset();
    }

    void pause() noexcept override {
        if (!part_.is_live()) return;
        frame_.reset();
        part_ = {};
    }

private:
    CommitReader(const State<P>& state, const HistoryPosition& position) : state_(&state) { position_ = position; }

    // Moves to the next segment, once the current one has been read to its end. A new or paused reader has no current
    // segment, and starts with the one that its position names.
    Result<void> enter_next_part() {
        const bool first = part_.number == 0;
        KVILT_TRY_ASSIGN(next, state_->log->find_part(first ? position_.log.number : part_.number + 1));
        if (next.number == 0) return missing();
        if (!first || next.number != position_.log.number || position_.log.offset < FileHeader::bytes)
            position_.log = {next.number, FileHeader::bytes};
        part_ = std::move(next);
        return {};
    }

    // Stores the frame in frame_ if it contains new commits, and skips it otherwise. Records that the cleaner has
    // copied do not count as new.
    Result<void> examine(const Frame& frame) {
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
        default: // a newer frame kind, which subscribers must not silently skip
            return history_gap("the log contains a kind of change that this version does not support");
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
            "the changes after sequence " + std::to_string(position_.seen) +
            " are not in the history: they were loaded in bulk, or the history is too short for this subscriber");
    }

    const State<P>* state_;
    typename P::Log::Part part_{};
    std::optional<Frame> frame_{}; // returned by peek(), but not yet consumed
    Sequence highest_ = 0;         // the highest sequence in frame_
};

} // namespace kvilt::inline KVILT_ABI::detail::engine
