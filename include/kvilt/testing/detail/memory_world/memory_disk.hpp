// The state that all files in a MemoryWorld share: the directory tree, disk space, locks, faults and call counters.
#pragma once

#include <kvilt/detail/env/os_error.hpp>
#include <kvilt/testing/detail/memory_world/memory_tree.hpp>
#include <kvilt/testing/memory_world/fault.hpp>
#include <kvilt/testing/memory_world/file_rules.hpp>

#include <array>
#include <functional>
#include <mutex>

/// @cond
namespace kvilt::inline KVILT_ABI::detail::memory {

// Open files and mappings share ownership of the disk, which lets them outlive the MemoryWorld.
struct Disk {
    using Hook = std::function<void(const testing::Call&)>;

    std::mutex mutex;
    Tree tree;
    testing::FaultInjector faults;
    std::shared_ptr<const Hook> hook;
    std::uint64_t calls = 0;
    std::array<std::uint64_t, testing::call_kind_count> calls_of{};
    std::map<NodePtr, int> locks; // number of shared holders, or -1 for an exclusive one
    std::vector<std::weak_ptr<Node>> opened;
    std::uint64_t capacity_bytes = unlimited;
    std::size_t file_bytes_max = 0;
    testing::FileRules rules = testing::FileRules::posix;

    // Whether the rules forbid replacing, moving or removing `node`, because it or something below it is open.
    bool is_in_use(const NodePtr& node) const {
        return rules == testing::FileRules::windows && node && node->has_open_part();
    }

    // Executes one call: counts it, runs the hook, and then either fails it with an injected fault or runs `act` under
    // the lock. The hook runs without the lock and may throw. `on_fault(fault)` applies the side effects of a failed
    // call.
    template <class Act, class Spoil>
    std::invoke_result_t<Act> perform(testing::Call call, Act act, Spoil on_fault) {
        std::optional<testing::Fault> fault;
        std::shared_ptr<const Hook> callback;
        {
            const std::lock_guard lock(mutex);
            call.number = ++calls;
            ++calls_of[static_cast<std::size_t>(call.kind)];
            fault = faults.match(call.kind, call.path);
            callback = hook;
        }
        if (callback) (*callback)(call);
        auto result = [&]() -> std::invoke_result_t<Act> {
            const std::lock_guard lock(mutex);
            if (!fault) return act();
            on_fault(*fault);
            return detail::os_failure(name_of(call.kind), call.path, fault->os_code);
        }();
        if (callback) {
            call.done = true;
            call.failed = !result.ok();
            (*callback)(call);
        }
        return result;
    }

    template <class Act>
    std::invoke_result_t<Act> perform(testing::Call call, Act act) {
        return perform(std::move(call), std::move(act), [](const testing::Fault&) {});
    }

    // A removed file keeps its space until it is closed.
    std::uint64_t pages_taken() {
        auto nodes = tree.named();
        std::erase_if(opened, [](const auto& node) { return node.expired(); });
        for (const auto& weak : opened)
            if (auto node = weak.lock(); node && node->handles != 0) nodes.insert(std::move(node));
        std::uint64_t taken = 0;
        for (const NodePtr& node : nodes)
            if (node->content) taken += node->content->pages_taken();
        return taken;
    }

    std::uint64_t pages_free() {
        if (capacity_bytes == unlimited) return unlimited;
        const std::uint64_t taken = pages_taken();
        return capacity_bytes / page_bytes - std::min(capacity_bytes / page_bytes, taken);
    }
};

} // namespace kvilt::inline KVILT_ABI::detail::memory
/// @endcond
