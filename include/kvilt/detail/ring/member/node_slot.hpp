// A node's network endpoint in its ring. Messages for the node arrive here, whether it is running or down.
#pragma once

#include <kvilt/detail/ring/control/replica_slot.hpp>
#include <kvilt/detail/ring/leader/replica_pin.hpp>
#include <kvilt/detail/ring/member/member.hpp>
#include <kvilt/detail/ring/protocol/refuse_when_down.hpp>

namespace kvilt::inline KVILT_ABI::detail::ring {

// Whether the ring keeps a slow disk from delaying requests, provided that its executor dedicates threads.
template <class Ring>
inline constexpr bool isolates_disks = Ring::Threads::many && Ring::P::on_disk;

// A node that is down refuses updates and ignores other requests. Messages may arrive from any thread.
template <class Ring>
class NodeSlot final : public ReplicaSlot {
public:
    using CallGuard = InFlightCalls::GuardOf<typename Ring::Threads>;

    using ReplicaSlot::ReplicaSlot;
    ~NodeSlot() override { isolated_.reset(); }

    // The threads of the queue have no ClientRequest, so they take the direct path.
    void receive(const Message& request, ReplySink& sink) override {
        if constexpr (isolates_disks<Ring>)
            if (ClientRequest* const client = ClientRequest::current()) {
                if (!receive_without_waiting(request, sink)) isolated_->defer(request, sink, *client);
                return;
            }
        if (const CallGuard guard(in_flight()); guard) return member()->receive(request, sink);
        refuse_when_down(request, sink);
    }

    // Calls act(Member&) and returns true if the node is running.
    template <class Act>
    bool with(Act act) {
        const CallGuard guard(in_flight());
        if (guard) act(*member());
        return static_cast<bool>(guard);
    }
    // For threads with a CallGuard, and for the thread that attaches and detaches the node.
    Member<Ring>* member() noexcept { return static_cast<Member<Ring>*>(replica()); }

    auto& pins() noexcept { return pins_; }

private:
    struct NoPins {};

    void release_snapshots() override {
        if constexpr (Ring::has_commits) pins_.unset_all();
    }

    // Returns false if the request has had no effect, and must be queued.
    [[KVILT_ALWAYS_INLINE]] bool receive_without_waiting(const Message& request, ReplySink& sink) {
        const CallGuard guard(in_flight());
        if (!guard) {
            refuse_when_down(request, sink);
            return true;
        }
        const bool is_durable = member()->engine().syncs({.sync = request.sync});
        if (!isolated_->may_try(request, is_durable)) return false;
        const detail::NoWait no_wait(is_durable);
        member()->receive(request, sink);
        return !no_wait.must_repeat();
    }

    [[KVILT_NO_UNIQUE_ADDRESS]] std::conditional_t<Ring::has_commits, ReplicaPins<engine::EngineOf<typename Ring::P>>,
                                                   NoPins> pins_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
