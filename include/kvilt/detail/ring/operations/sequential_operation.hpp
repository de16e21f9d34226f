// Base class for operations, such as repairs, that send one request at a time and wait for its reply.
#pragma once

#include <kvilt/detail/ring/protocol/coordinator.hpp>
#include <kvilt/detail/ring/protocol/operation.hpp>

#include <algorithm>
#include <cstdint>
#include <string>

namespace kvilt::inline KVILT_ABI::detail::ring {

// A derived class sends the next request in send_next() and handles its reply in handle_reply(). On a network that
// delivers synchronously within send(), the steps run in a loop rather than recursively.
template <class Coordinator>
class SequentialOperation : public Operation {
public:
    SequentialOperation(Coordinator& coordinator, const char* name)
        : Operation(coordinator.next_operation()), coordinator_(coordinator), name_(name),
          placement_version_(coordinator.placement().placement_version()), fence_epoch_(coordinator.fence_epoch()) {}

    void start() final { advance(); }

    void reply(const Message& message) final {
        if (done() || !awaits_reply_ || message.operation != tag(step_) || message.from != asked_) return;
        awaits_reply_ = false;
        coordinator_.learn_from(message);
        bytes_ += message.bytes();
        if (message.error)
            finish(failure(*message.error, name_, std::string(message.payload)));
        else if (auto taken = handle_reply(message); !taken)
            finish(std::move(taken));
        if (!advancing_) advance();
    }

    void expire() final { fail(Errc::unavailable, name_, name_of(asked_) + " is not responding"); }

    void run_part(std::uint64_t bytes) final {
        pause_at_ = bytes_ + std::max<std::uint64_t>(bytes, 1);
        advance();
        if (awaits_reply_) expire();
    }

    std::uint64_t bytes() const noexcept { return bytes_; } // message bytes, sent and received

protected:
    // Calls ask() or finish(). If it calls neither, it is called again.
    virtual Result<void> send_next() = 0;
    virtual Result<void> handle_reply(const Message& reply) = 0;

    void ask(NodeId node, Message message) {
        step_ = (step_ + 1) % phases;
        message.operation = tag(step_);
        message.placement_version = placement_version_;
        message.fence_epoch = fence_epoch_;
        asked_ = node;
        awaits_reply_ = true;
        bytes_ += message.bytes();
        if (!coordinator_.send(message, node, *this) && awaits_reply_) expire();
    }

    Coordinator& coordinator() noexcept { return coordinator_; }
    // Returns whether this node's placement is unchanged since the operation started.
    bool has_current_placement() const noexcept {
        return placement_version_ == coordinator_.placement().placement_version();
    }
    std::uint64_t fence_epoch() const noexcept { return fence_epoch_; }
    void set_fence_epoch(std::uint64_t fence_epoch) noexcept { fence_epoch_ = fence_epoch; } // for all later requests

private:
    void advance() {
        advancing_ = true;
        while (!done() && !awaits_reply_ && bytes_ < pause_at_)
            if (auto asked = send_next(); !asked) finish(std::move(asked));
        advancing_ = false;
    }

    Coordinator& coordinator_;
    const char* name_;
    PlacementVersion placement_version_; // when the operation started
    std::uint64_t fence_epoch_;
    NodeId asked_ = no_node;
    unsigned step_ = 0;
    bool awaits_reply_ = false;
    bool advancing_ = false;
    std::uint64_t bytes_ = 0;
    std::uint64_t pause_at_ = ~std::uint64_t{0}; // threshold for bytes_
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
