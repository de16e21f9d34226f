// The slot of a node in its ring: messages for the node arrive here, whether it is running or down.
#pragma once

#include <kvilt/detail/core/function_ref.hpp>
#include <kvilt/detail/ring/in_flight_calls.hpp>
#include <kvilt/detail/ring/member.hpp>
#include <kvilt/detail/ring/open/node_record.hpp>

#include <memory>
#include <mutex>
#include <string>
#include <utility>

namespace kvilt::cluster {

// The part of a NodeSlot that does not depend on the type of the node.
template <ThreadsTag Threads>
class NodeSlotBase : public Endpoint {
public:
    using CallGuard = typename InFlightCalls<Threads>::CallGuard;

    explicit NodeSlotBase(const Clock& clock) : clock_(clock) { record_.down_since_us = to_us(clock.monotonic_time()); }
    virtual ~NodeSlotBase() = default;

    void open() noexcept { in_flight_.open(); }
    void close() noexcept { in_flight_.close(); }

    // For any thread.
    NodeRecord record() const {
        const std::lock_guard lock(record_mutex_);
        return record_;
    }
    void change_record(kvilt::detail::FunctionRef<void(NodeRecord&)> change) {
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

protected:
    // Begins the record of a new run. An empty `directory` keeps the recorded one.
    void record_start(bool is_first_run, bool lost_nothing, const std::string& directory) {
        change_record([&](NodeRecord& record) {
            const bool in_doubt = !is_first_run && (record.runs != 0 || !lost_nothing);
            const std::uint64_t settled = is_first_run ? record.doubts : record.settled_doubts;
            if (!directory.empty()) record.directory = directory;
            record = {.directory = std::move(record.directory),
                      .runs = record.runs + 1,
                      .doubts = record.doubts + in_doubt,
                      .settled_doubts = settled,
                      .must_be_checked = record.must_be_checked && !is_first_run};
        });
    }
    void record_stop() {
        change_record([this](NodeRecord& record) { record.down_since_us = to_us(clock_.monotonic_time()); });
    }

private:
    InFlightCalls<Threads> in_flight_{};
    const Clock& clock_;
    [[no_unique_address]] mutable typename Threads::Mutex record_mutex_{};
    NodeRecord record_{};
};

// A node that is down answers no message. Messages may come from any thread; nodes are attached and detached by one
// thread at a time.
template <class Ring>
class NodeSlot final : public NodeSlotBase<typename Ring::Threads> {
public:
    using Base = NodeSlotBase<typename Ring::Threads>;
    using typename Base::CallGuard;

    using Base::Base;

    void receive(const Message& request, ReplySink& sink) override {
        if (const CallGuard guard(this->in_flight()); guard) member_->receive(request, sink);
    }

    // Puts a running node into the slot. Others can reach it at once, or after open().
    void attach(std::unique_ptr<Member<Ring>> member, bool opens = true) {
        member_ = std::move(member);
        std::string directory;
        if constexpr (Ring::P::on_disk) directory = member_->engine().disk().directory;
        this->record_start(member_->metadata().is_first_run(), member_->metadata().lost_nothing(), directory);
        if (opens) this->open();
    }

    // Closes the slot, waits for the calls inside the node, and returns the node; null if it was down.
    std::unique_ptr<Member<Ring>> detach() {
        this->close();
        if (member_ != nullptr) this->record_stop();
        return std::move(member_);
    }

    // Calls act(Member&) and returns true if the node is running.
    template <class Act>
    bool with(Act act) {
        const CallGuard guard(this->in_flight());
        if (guard) act(*member_);
        return static_cast<bool>(guard);
    }
    // For threads with a CallGuard, and for the thread that attaches and detaches the node.
    Member<Ring>* member() noexcept { return member_.get(); }

private:
    std::unique_ptr<Member<Ring>> member_{};
};

} // namespace kvilt::cluster
