// A thread on Windows.
#pragma once

#include <kvilt/detail/env/windows/handle.hpp>

#include <functional>
#include <optional>

namespace kvilt::inline KVILT_ABI::detail {

// Behaves like PosixThread. Each copy holds the thread open, so that its ID is not reused. If the system has no handle
// left for a copy, join() on that copy returns at once.
class WindowsThread {
public:
    static std::optional<WindowsThread> start(std::function<void()> run) {
        constexpr std::size_t stack_bytes = std::size_t{8} << 20; // as on Linux; the default is 1 MiB
        auto* const task = new std::function<void()>(std::move(run));
        WindowsThread thread;
        thread.handle_ = WindowsHandle(win32::CreateThread(nullptr, stack_bytes, run_task, task,
                                                           win32::stack_size_param_is_a_reservation, &thread.id_));
        if (thread.handle_) return thread;
        delete task;
        return std::nullopt;
    }
    static WindowsThread current() noexcept { return WindowsThread(win32::GetCurrentThreadId()); }

    WindowsThread(const WindowsThread& other) noexcept : WindowsThread(other.id_) {}
    WindowsThread(WindowsThread&&) noexcept = default;
    WindowsThread& operator=(WindowsThread other) noexcept {
        id_ = other.id_;
        handle_ = std::move(other.handle_);
        return *this;
    }

    bool is_current() const noexcept { return id_ == win32::GetCurrentThreadId(); }
    void join() const noexcept {
        if (handle_) win32::WaitForSingleObject(handle_.get(), win32::infinite);
    }
    void detach() const noexcept {}

private:
    WindowsThread() = default;
    explicit WindowsThread(win32::Dword id) noexcept : id_(id), handle_(win32::OpenThread(win32::synchronize, 0, id)) {}

    static win32::Dword run_task(void* given) noexcept {
        auto* const task = static_cast<std::function<void()>*>(given);
        (*task)();
        delete task;
        return 0;
    }

    win32::Dword id_ = 0;
    WindowsHandle handle_{};
};

} // namespace kvilt::inline KVILT_ABI::detail
