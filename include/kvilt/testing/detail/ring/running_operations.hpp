// The operations that a simulated node coordinates, with their timers for hedging, retries and expiry.
// docs/design/testing.md
#pragma once

#include <kvilt/detail/ring/protocol/operation.hpp>
#include <kvilt/testing/detail/sim/network.hpp>

#include <map>
#include <memory>
#include <utility>

/// @cond
namespace kvilt::inline KVILT_ABI::testing::sim::detail {

struct OperationTimeouts {
    std::uint64_t hedge_us = 3'000; // the interval between calls of hedge(), or 0 for none
    std::uint64_t retry_us = 20'000;
    std::uint64_t expire_us = 60'000;
};

// This class does not depend on the ring's type, so it is compiled only once. `links` must outlive this object. Not
// thread-safe.
class RunningOperations {
public:
    RunningOperations(NodeId node, Network& links) : node_(node), links_(links) {}
    RunningOperations(const RunningOperations&) = delete; // not movable: timers refer to it
    RunningOperations& operator=(const RunningOperations&) = delete;

    // Starts an operation. Calls done(Op*) exactly once when it finishes, or done(nullptr) if it is abandoned first.
    template <class Op, class Done>
    void launch(std::unique_ptr<Op> operation, const OperationTimeouts& timeouts, Done done) {
        struct TypedCall final : Call {
            explicit TypedCall(Done&& given) : done(std::move(given)) {}
            void report() override { done(static_cast<Op*>(this->operation.get())); }
            Done done;
        };
        std::unique_ptr<Call> call(new TypedCall(std::move(done)));
        call->operation.reset(operation.release());
        start(std::move(call), timeouts);
    }

    // Passes a reply to its operation, if that is still running.
    void reply(const Message& message) {
        act(ring::Operation::number_of(message), [&](ring::Operation& of) { of.reply(message); });
    }

    // Destroys all operations, as a crash does.
    void abandon() {
        for (auto& [number, call] : std::exchange(calls_, {})) {
            call->operation.reset();
            call->report();
        }
    }

private:
    struct Call {
        virtual ~Call() = default;
        virtual void report() = 0;

        std::unique_ptr<ring::Operation> operation{}; // null if it was abandoned
        EventQueue::Timer hedge{};
        EventQueue::Timer retry{};
        EventQueue::Timer expire{};
    };

    void start(std::unique_ptr<Call> owned, const OperationTimeouts& timeouts) {
        const std::shared_ptr<Call> call = std::move(owned);
        const std::uint64_t number = call->operation->number();
        calls_.emplace(number, call);
        call->retry = links_.after(node_, timeouts.retry_us,
                                   [this, number] { act(number, [](ring::Operation& of) { of.retry(); }); });
        call->expire = links_.after(node_, timeouts.expire_us,
                                    [this, number] { act(number, [](ring::Operation& of) { of.expire(); }); });
        if (timeouts.hedge_us != 0) schedule_hedge(*call, timeouts.hedge_us);
        act(number, [](ring::Operation& of) { of.start(); });
    }

    void schedule_hedge(Call& call, std::uint64_t interval_us) {
        call.hedge = links_.after(node_, interval_us, [this, number = call.operation->number(), interval_us] {
            act(number, [](ring::Operation& of) { of.hedge(); });
            if (const auto found = calls_.find(number); found != calls_.end())
                schedule_hedge(*found->second, interval_us);
        });
    }

    template <class Act>
    void act(std::uint64_t number, Act what) {
        const auto found = calls_.find(number);
        if (found == calls_.end()) return;
        const std::shared_ptr<Call> call = found->second;
        what(*call->operation);
        if (!call->operation->done()) return;
        calls_.erase(number);
        links_.queue().cancel(call->hedge);
        links_.queue().cancel(call->retry);
        links_.queue().cancel(call->expire);
        call->report();
    }

    NodeId node_;
    Network& links_;
    std::map<std::uint64_t, std::shared_ptr<Call>> calls_{};
};

} // namespace kvilt::inline KVILT_ABI::testing::sim::detail
/// @endcond
