// A client request or a repair, as a state machine driven by messages. Simulations run the same code as real stores.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/env/message.hpp>

#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A key whose cell a repair still has to send or request.
using RepairKey = std::pair<ShardId, std::string>;

// The progress of a repair operation.
struct RepairTotals {
    std::uint64_t bytes = 0; // requests and replies
    std::uint64_t cells = 0; // copied in either direction
    std::uint64_t items = 0; // hints delivered, keys that differed, keys purged or followers caught up
};

// Call start() once, and reply() for each reply. Replies may be reordered, duplicated, late or lost. Call retry() when
// replies are overdue, and expire() to give up; after expire() the operation is always done. Not thread-safe. On a
// network that delivers synchronously within send(), call start(), retry() and expire() in turn: see run().
class Operation : public ReplySink {
public:
    explicit Operation(std::uint64_t number) : number_(number) {}
    virtual ~Operation() = default;

    virtual void start() = 0;
    // Replies are late, but may still arrive: asks other nodes where that helps. May be called any number of times.
    virtual void hedge() {}
    virtual void retry() {}
    virtual void expire() = 0;
    // The time to add to the request timeout because of the size of the request.
    virtual std::uint64_t extra_time_us() const noexcept { return 0; }

    // The low bits of Message::operation hold the phase, so that a late reply from one phase or repair step is not
    // mistaken for a reply to a later one.
    static constexpr std::uint64_t phases = std::uint64_t{1} << 16;
    static std::uint64_t number_of(const Message& reply) noexcept { return reply.operation / phases; }
    std::uint64_t number() const noexcept { return number_; }

    bool done() const noexcept { return done_; }
    const Result<void>& result() const noexcept { return result_; }

    // Runs the operation to completion on a network that delivers synchronously within send().
    const Result<void>& run() {
        start();
        if (!done_) retry();
        if (!done_) expire();
        return result_;
    }

    // Like run(), but may pause once about `bytes` more bytes have been exchanged. Call it again until done().
    virtual void run_part(std::uint64_t /*bytes*/) { (void)run(); }
    virtual RepairTotals totals() const noexcept { return {}; }

protected:
    std::uint64_t tag(unsigned phase) const noexcept { return number_ * phases + phase; }
    static unsigned phase_of(const Message& reply) noexcept { return static_cast<unsigned>(reply.operation % phases); }

    void finish() {
        if (!std::exchange(done_, true)) finished();
    }
    void finish(Result<void> result) {
        if (std::exchange(done_, true)) return;
        result_ = std::move(result);
        finished();
    }
    void fail(Errc code, const char* operation, std::string why) { finish(failure(code, operation, std::move(why))); }

    // Called once, when the operation is done.
    virtual void finished() {}

private:
    std::uint64_t number_;
    bool done_ = false;
    Result<void> result_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
