// A thread that competes with a transaction.
#pragma once

#include <atomic>
#include <chrono>
#include <thread>

// Calls `write` in a loop on a thread of its own.
class BusyWriter {
public:
    template <class Write>
    explicit BusyWriter(Write write)
        : thread_([this, write] {
              for (; !stop_; ++writes_) write();
          }) {}
    ~BusyWriter() {
        stop_ = true;
        thread_.join();
    }

    int writes() const { return writes_; }

    // Waits for a whole further write, but not for long: the writer may be held back.
    void await_write() const {
        const int end = writes_ + 2;
        for (int naps = 0; naps < 30 && writes_ < end; ++naps)
            std::this_thread::sleep_for(std::chrono::milliseconds(1));
    }

private:
    std::atomic<bool> stop_ = false;
    std::atomic<int> writes_ = 0;
    std::thread thread_;
};
