// One request of a client, or one repair, as a state machine that sends and receives messages. Simulations run the same
// code as stores.
#pragma once

#include <kvilt/core/result.hpp>
#include <kvilt/env/message.hpp>

#include <optional>
#include <utility>

namespace kvilt::cluster {

// Call start() once and reply() for each reply: replies may come in any order, twice, late or never. Call retry() when
// replies are overdue, and expire() to give up; the operation is done then at the latest. For one thread at a time.
// Over a network that delivers within send(), call start(), retry() and expire() one after the other: see run().
class Operation : public ReplySink {
public:
    explicit Operation(std::uint64_t number) : number_(number) {}
    virtual ~Operation() = default;

    virtual void start() = 0;
    // Replies are late, but may still arrive: asks other nodes where that helps. May be called any number of times.
    virtual void hedge() {}
    virtual void retry() {}
    virtual void expire() = 0;

    // The lowest bits of a message's number tell the phase of the operation, so that a late reply to one phase or
    // repair step is not mistaken for a reply to a later one.
    static constexpr std::uint64_t phases = std::uint64_t{1} << 16;
    static std::uint64_t number_of(const Message& reply) noexcept { return reply.operation / phases; }
    std::uint64_t number() const noexcept { return number_; }

    bool done() const noexcept { return done_; }
    const Result<void>& result() const noexcept { return result_; }

    // Runs the operation over a network that delivers within send().
    const Result<void>& run() {
        start();
        if (!done_) retry();
        if (!done_) expire();
        return result_;
    }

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

} // namespace kvilt::cluster
