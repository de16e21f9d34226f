// Snapshots of a node's engine that stand for a position in one of its groups.
// docs/design/ring_commits.md
#pragma once

#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/ring/leader/position.hpp>

#include <atomic>
#include <mutex>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::ring {

template <class Engine>
class ReplicaPin;

// The pins that are set on one node. A client may hold a pin for longer than the node runs, so the node's slot unsets
// them all when the node stops. Thread-safe, and must outlive its pins.
template <class Engine>
class ReplicaPins {
public:
    // Call while no thread is inside the node.
    void unset_all() noexcept {
        const std::lock_guard lock(mutex_);
        while (first_ != nullptr) first_->unset();
    }

private:
    friend ReplicaPin<Engine>;

    std::mutex mutex_{};
    ReplicaPin<Engine>* first_ = nullptr;
};

// hold_time(), set() and snapshot() must be called inside the node, which keeps it from stopping. Any thread may
// destroy the pin.
template <class Engine>
class ReplicaPin {
public:
    using Snapshot = typename Engine::ReadPoint;

    ReplicaPin() = default;
    ReplicaPin(const ReplicaPin&) = delete;
    ReplicaPin& operator=(const ReplicaPin&) = delete;
    ~ReplicaPin() {
        if (pins_ == nullptr || !creator_.is_current()) return;
        const std::lock_guard lock(pins_->mutex_);
        if (engine_ != nullptr) unset();
    }

    // Call once, before the pin is handed to the node.
    void belong_to(ReplicaPins<Engine>& pins) noexcept { pins_ = &pins; }

    // Makes the pin read at the current time, however late it is set.
    void hold_time(Engine& engine) {
        KVILT_ASSERT(pins_ != nullptr && engine_ == nullptr);
        snapshot_ = engine.take_snapshot();
        const std::lock_guard lock(pins_->mutex_);
        engine_ = &engine;
        next_ = std::exchange(pins_->first_, this);
        if (next_ != nullptr) next_->previous_ = this;
    }

    void set(Engine& engine) {
        engine_ == nullptr ? hold_time(engine) : engine.advance_snapshot(snapshot_);
        is_set_.store(true, std::memory_order_release);
    }

    bool is_set() const noexcept { return is_set_.load(std::memory_order_acquire); }
    const Snapshot& snapshot() const noexcept { return snapshot_; }

private:
    friend ReplicaPins<Engine>;

    void unset() noexcept {
        is_set_.store(false, std::memory_order_release);
        (previous_ != nullptr ? previous_->next_ : pins_->first_) = next_;
        if (next_ != nullptr) next_->previous_ = previous_;
        std::exchange(engine_, nullptr)->release_snapshot(snapshot_);
    }

    ReplicaPins<Engine>* pins_ = nullptr;
    Engine* engine_ = nullptr;
    Snapshot snapshot_{};
    ReplicaPin* previous_ = nullptr;
    ReplicaPin* next_ = nullptr;
    std::atomic<bool> is_set_{false};
    detail::CreatorProcess creator_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::ring
