// Hinted handoff: delivers the hints that this node holds for another node.
#pragma once

#include <kvilt/detail/ring/node/hints.hpp>
#include <kvilt/detail/ring/operations/sequential_operation.hpp>

#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Sends hints in batches, with their original stamps, so that the receiver syncs once per batch. A hint is removed only
// after the receiver has made it durable.
template <class P, class Coordinator>
class HintDelivery final : public SequentialOperation<Coordinator> {
public:
    HintDelivery(Coordinator& coordinator, Hints<P>& hints, NodeId to)
        : SequentialOperation<Coordinator>(coordinator, "deliver hints"), hints_(hints), to_(to) {}

    RepairTotals totals() const noexcept override { return {this->bytes(), 0, hints_delivered_}; }

private:
    static constexpr std::size_t bytes_per_message = 256 * 1024;

    // Continues after the previous batch, to avoid scanning removed hints. Hints that changed in the meantime remain,
    // so it starts over until it finds none.
    Result<void> send_next() override {
        if (!this->has_current_placement()) // the hints may have been readdressed
            return failure(Errc::unavailable, "deliver hints", "the ring's membership has changed: try again");
        KVILT_TRY_ASSIGN(batch, hints_.next(to_, batch_.empty() ? nullptr : &batch_.back(), bytes_per_message));
        const bool from_the_first = batch_.empty();
        batch_ = std::move(batch);
        if (batch_.empty()) {
            if (from_the_first) this->finish();
            return {};
        }
        std::string cells;
        for (const auto& hint : batch_) payload::append_cell(cells, hint.shard, hint.key, hint.cell());
        this->ask(to_, {.kind = MessageKind::exchange, .sync = P::durable, .payload = cells});
        return {};
    }

    Result<void> handle_reply(const Message&) override {
        for (const auto& hint : batch_) KVILT_TRY(hints_.remove_delivered(to_, hint));
        hints_delivered_ += batch_.size();
        return {};
    }

    Hints<P>& hints_;
    NodeId to_;
    std::vector<Hint> batch_{};
    std::uint64_t hints_delivered_ = 0;
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
