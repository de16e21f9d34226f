// Implements the closing of a CallGate, and its lists of resources.
#pragma once

#include <kvilt/detail/core/process/call_scope.hpp>
#include <kvilt/detail/env/call_gate.hpp>

#include <mutex>

namespace kvilt::inline KVILT_ABI::detail {

KVILT_DECL void CallGate::Resource::attach(CallGate* gate, Kind kind) noexcept {
    if (gate == nullptr || !gate->creator_.is_current()) return;
    gate_ = gate;
    kind_ = kind;
    line_ = &gate->find_line();
    const std::lock_guard lock(line_->lock);
    older_ = line_->newest;
    line_->newest = this;
    if (older_ != nullptr) older_->newer_ = this;
}

KVILT_DECL CallGate::Resource::~Resource() {
    if (gate_ == nullptr || !gate_->creator_.is_current()) {
        if (!is_closed_.load()) release_(object_);
        return;
    }
    line_->lock.lock();
    if (gate_->phase_.load() >= releasing) {
        line_->lock.unlock();
        gate_->wait_for(released);
        return;
    }
    (newer_ != nullptr ? newer_->older_ : line_->newest) = older_;
    if (older_ != nullptr) older_->newer_ = newer_;
    line_->calls.fetch_add(1);
    line_->lock.unlock();
    release_(object_);
    line_->calls.fetch_sub(1, std::memory_order_release);
}

KVILT_DECL void CallGate::close() noexcept {
    phase_.store(draining);
    drain(); // the passes
    drain(); // the resources that they attached to earlier lines
    phase_.store(releasing);
    drain(); // the owners that are releasing a resource
    for (const Kind kind : {Kind::other, Kind::snapshot, Kind::transaction})
        for (const Line& line : lines_)
            for (const Resource* one = line.newest; one != nullptr; one = one->older_)
                if (one->kind_ == kind) one->release_(one->object_);
    phase_.store(released);
}

// Returns whether the line is idle.
KVILT_DECL bool CallGate::close_line(Line& line) noexcept {
    const std::lock_guard lock(line.lock);
    bool is_idle = line.calls.load() == 0;
    for (Resource* one = line.newest; one != nullptr; one = one->older_) {
        one->is_closed_.store(true);
        if (one->in_use_.load()) is_idle = false;
    }
    return is_idle;
}

KVILT_DECL void CallGate::drain() noexcept {
    for (Line& line : lines_)
        while (!close_line(line)) os::pause_ns(poll_ns);
}

KVILT_DECL void CallGate::wait_for(Phase phase) const noexcept {
    while (phase_.load() < phase) os::pause_ns(poll_ns);
}

KVILT_DECL void CallGate::wait_until_finished() const noexcept {
    if (creator_.is_current() && !ScopeEntry::any_exists()) wait_for(finished);
}

} // namespace kvilt::inline KVILT_ABI::detail
