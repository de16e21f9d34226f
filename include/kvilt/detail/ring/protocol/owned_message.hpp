// A Message that owns its bytes, so that it can wait in a queue or in a simulated network.
#pragma once

#include <kvilt/detail/core/containers/lean_vector.hpp>
#include <kvilt/detail/core/schema_check.hpp>
#include <kvilt/env/message.hpp>

#include <memory>
#include <string>
#include <tuple>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Not copyable, because the message points into the other fields.
class OwnedMessage {
public:
    explicit OwnedMessage(const Message& message)
        : message_(message), key_(message.key), context_(message.context), payload_(message.payload) {
        message_.key = key_;
        message_.context = context_;
        message_.payload = payload_;
        if (message.cell) set_cell(*message.cell);
        if (message.schema_checks.empty()) return;
        for (const auto& schema_check : message.schema_checks) schema_checks_.push_back(schema_check);
        message_.schema_checks = {schema_checks_.begin(), schema_checks_.size()};
    }
    OwnedMessage(const OwnedMessage&) = delete;
    OwnedMessage& operator=(const OwnedMessage&) = delete;

    const Message& message() const noexcept { return message_; }

    // Lets fault injection tests modify the message. Any new bytes that it refers to must outlive it.
    Message& message() noexcept { return message_; }
    void set_cell(const Cell& cell) {
        std::tie(stamp_, value_) = std::pair(std::string(cell.stamp), std::string(cell.value)); // they may alias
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
    detail::LeanVector<std::weak_ptr<const detail::SchemaCheck>> schema_checks_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
