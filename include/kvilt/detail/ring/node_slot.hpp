// The slot of a node in its ring: messages for the node arrive here, whether it is running or down.
#pragma once

#include <kvilt/detail/ring/in_flight_calls.hpp>
#include <kvilt/detail/ring/member.hpp>
#include <kvilt/detail/ring/open/node_record.hpp>

#include <memory>
#include <mutex>
#include <string>
#include <utility>

namespace kvilt::cluster {

// A node that is down answers no message. Messages may come from any thread; nodes are attached and detached by one
// thread at a time.
template <class Ring>
class NodeSlot final : public Endpoint {
public:
    using Threads = typename Ring::Threads;
    using CallGuard = typename InFlightCalls<Threads>::CallGuard;

    explicit NodeSlot(const Clock& clock) : clock_(clock) { record_.down_since_us = to_us(clock.monotonic_time()); }

    void receive(const Message& request, ReplySink& sink) override {
        if (const CallGuard guard(in_flight_); guard) member_->receive(request, sink);
    }

    // Puts a running node into the slot. Others can reach it at once, or after open().
    void attach(std::unique_ptr<Member<Ring>> member, bool opens = true) {
        member_ = std::move(member);
        change_record([&](NodeRecord& record) {
            const auto& metadata = member_->metadata();
            const bool in_doubt = !metadata.is_first_run() && (record.runs != 0 || !metadata.lost_nothing());
            const std::uint64_t settled = metadata.is_first_run() ? record.doubts : record.settled_doubts;
            if constexpr (Ring::P::on_disk) record.directory = member_->engine().disk().directory;
            record = {.directory = std::move(record.directory),
                      .runs = record.runs + 1,
                      .doubts = record.doubts + in_doubt,
                      .settled_doubts = settled,
                      .must_be_checked = record.must_be_checked && !metadata.is_first_run()};
        });
        if (opens) in_flight_.open();
    }
    void open() noexcept { in_flight_.open(); }
    void close() noexcept { in_flight_.close(); }

    // Closes the slot, waits for the calls inside the node, and returns the node; null if it was down.
    std::unique_ptr<Member<Ring>> detach() {
        in_flight_.close();
        if (member_ != nullptr)
            change_record([this](NodeRecord& record) { record.down_since_us = to_us(clock_.monotonic_time()); });
        return std::move(member_);
    }

    // For any thread.
    NodeRecord record() const {
        const std::lock_guard lock(record_mutex_);
        return record_;
    }
    // change(NodeRecord&)
    template <class Change>
    void change_record(Change change) {
        const std::lock_guard lock(record_mutex_);
        change(record_);
    }
    // How long a node that is down has been down.
    std::uint64_t down_us() const {
        const std::uint64_t since_us = record().down_since_us; // before the clock, which another thread may read now
        return to_us(clock_.monotonic_time()) - since_us;
    }
    void set_directory(const std::string& directory) {
        change_record([&](NodeRecord& record) { record.directory = directory; });
    }
    // Records why the node could not be started.
    void set_down_reason(const Error& why) {
        change_record([&](NodeRecord& record) { record.down_reason = why; });
    }

    // While a thread has a CallGuard that is true, it may use member().
    InFlightCalls<Threads>& in_flight() noexcept { return in_flight_; }

    bool is_running() const noexcept { return in_flight_.is_open(); }

    // Calls act(Member&) and returns true if the node is running.
    template <class Act>
    bool with(Act act) {
        const CallGuard guard(in_flight_);
        if (guard) act(*member_);
        return static_cast<bool>(guard);
    }
    // For threads with a CallGuard, and for the thread that attaches and detaches the node.
    Member<Ring>* member() noexcept { return member_.get(); }

private:
    InFlightCalls<Threads> in_flight_{};
    std::unique_ptr<Member<Ring>> member_{};
    const Clock& clock_;
    [[no_unique_address]] mutable typename Threads::Mutex record_mutex_{};
    NodeRecord record_{};
};

} // namespace kvilt::cluster
