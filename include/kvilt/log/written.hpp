// The log that writes each commit to its file with a system call. It works on every file system.
// docs/policies/log.md
#pragma once

#include <kvilt/detail/core/platform.hpp>
#include <kvilt/detail/log/anonymous_memory.hpp>
#include <kvilt/detail/log/segment_log.hpp>

namespace kvilt::log {

namespace detail {

class WrittenMemory : public AnonymousMemory {
public:
    static constexpr const char* policy = "log::Written";

    Result<void> append(File& file, std::size_t from, std::size_t count) {
        return file.write_at(from, {data() + from, count});
    }
    Result<void> flush(File&) noexcept { return {}; }
    void reopen(std::size_t) noexcept {}
    void file_replaced(std::size_t) noexcept {}
    void will_sync(std::size_t, std::size_t) const noexcept {}
    void will_append(std::size_t, std::size_t) const noexcept {}
};

} // namespace detail

// Commits survive a killed process, at the price of one system call each, and power loss once sync() has returned.
// Provides: durable, syncs. Needs: nothing.
struct Written {
    using Options = log::Options;
    static constexpr Slot slot = Slot::log;
    static constexpr std::string_view name = "log::Written";
    static constexpr std::string_view format = "log/1";
    static constexpr Capabilities provides{Capability::durable, Capability::syncs, Capability::survives_process};
    static constexpr Capabilities needs{};
    static constexpr bool survives_process = true;
    static Result<void> validate(const Options& options) { return options.validate("log::Written"); }

    template <ThreadsTag Threads>
    using Log = detail::SegmentLog<Threads, detail::WrittenMemory>;
};

KVILT_PRECOMPILED(detail::SegmentLog<threads::One, detail::WrittenMemory>);
KVILT_PRECOMPILED(detail::SegmentLog<threads::Many, detail::WrittenMemory>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::One, detail::WrittenMemory>);
KVILT_PRECOMPILED(detail::SegmentFilePool<threads::Many, detail::WrittenMemory>);

} // namespace kvilt::log
