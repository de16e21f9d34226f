// A Message that owns its bytes, so that it can wait in a queue or in a simulated network.
#pragma once

#include <kvilt/detail/core/fence.hpp>
#include <kvilt/detail/core/lean_vector.hpp>
#include <kvilt/env/message.hpp>

#include <memory>
#include <string>
#include <utility>

namespace kvilt::cluster {

// Not copyable, because the message points into the other fields.
class OwnedMessage {
public:
    explicit OwnedMessage(const Message& message)
        : message_(message), key_(message.key), context_(message.context), payload_(message.payload) {
        message_.key = key_;
        message_.context = context_;
        message_.payload = payload_;
        if (message.cell) set_cell(*message.cell);
        if (message.fences.empty()) return;
        for (const kvilt::detail::Fence* const fence : message.fences) {
            fences_.push_back(fence);
            fence_owners_.push_back(fence->share());
        }
        message_.fences = {fences_.begin(), fences_.size()};
    }
    OwnedMessage(const OwnedMessage&) = delete;
    OwnedMessage& operator=(const OwnedMessage&) = delete;

    const Message& message() const noexcept { return message_; }

    // Lets fault injection tests modify the message. Any new bytes that it refers to must outlive it.
    Message& message() noexcept { return message_; }
    void set_cell(const Cell& cell) {
        std::string stamp(cell.stamp);
        std::string value(cell.value);
        stamp_ = std::move(stamp);
        value_ = std::move(value);
        message_.cell = Cell{cell.kind, stamp_, value_};
    }
    void set_payload(std::string payload) {
        payload_ = std::move(payload);
        message_.payload = payload_;
    }
    void set_context(Bytes context) {
        context_ = std::string(context);
        message_.context = context_;
    }

private:
    Message message_;
    std::string key_;
    std::string context_;
    std::string payload_;
    std::string stamp_{};
    std::string value_{};
    kvilt::detail::LeanVector<const kvilt::detail::Fence*> fences_{};
    kvilt::detail::LeanVector<std::shared_ptr<const kvilt::detail::Fence>> fence_owners_{};
};

} // namespace kvilt::cluster
