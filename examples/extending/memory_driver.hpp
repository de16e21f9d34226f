// A complete remote::ext::Driver. A real one would talk to a server. This one shares a map in memory, and copies it for
// every commit, so that a snapshot is just a pointer.
#pragma once

#include <kvilt/remote/driver.hpp>

#include <chrono>
#include <map>
#include <mutex>

using MemoryEntries = std::map<std::string, kvilt::remote::ext::Entry, std::less<>>;

struct MemoryServer {
    std::mutex mutex{};
    std::shared_ptr<const MemoryEntries> entries = std::make_shared<const MemoryEntries>();
    kvilt::remote::ext::Version last_version = 0;
};

class MemoryDriver {
public:
    static constexpr std::string_view name = "MemoryDriver";
    struct Options {
        std::shared_ptr<MemoryServer> server = std::make_shared<MemoryServer>();
    };
    using Snapshot = std::shared_ptr<const MemoryEntries>; // null until it is pinned

    static kvilt::Result<std::unique_ptr<MemoryDriver>> open(const Options& options) {
        return std::make_unique<MemoryDriver>(options);
    }
    explicit MemoryDriver(const Options& options) : server_(options.server) {}

    static kvilt::remote::ext::Limits limits() { return {.key_bytes_max = 1'000}; }
    static kvilt::Deadline now() {
        return static_cast<kvilt::Deadline>(
            kvilt::WallTime(std::chrono::system_clock::now()).time_since_epoch().count());
    }

    kvilt::Result<void> snapshot(Snapshot& at) {
        const std::lock_guard lock(server_->mutex);
        if (at == nullptr) at = server_->entries;
        return {};
    }

    kvilt::Result<std::vector<kvilt::remote::ext::Entry>> get_many(std::span<const kvilt::Bytes> keys, Snapshot* at) {
        Snapshot latest;
        Snapshot& state = at != nullptr ? *at : latest;
        KVILT_TRY(snapshot(state));
        std::vector<kvilt::remote::ext::Entry> found;
        for (const kvilt::Bytes key : keys)
            if (const auto entry = state->find(key); entry != state->end()) found.push_back(entry->second);
        return found;
    }

    kvilt::Result<kvilt::remote::ext::Page> scan_page(const kvilt::remote::ext::PageRequest& request, Snapshot& at) {
        KVILT_TRY(snapshot(at));
        auto [first, last] = bounds(*at, request.range);
        kvilt::remote::ext::Page page;
        while (first != last && page.entries.size() < request.entries_max)
            page.entries.push_back((request.reverse ? --last : first++)->second);
        page.more = first != last;
        return page;
    }

    kvilt::Result<bool> commit(const kvilt::remote::ext::Guards& guards, const kvilt::remote::ext::Mutations& writes,
                               Snapshot*) {
        const std::lock_guard lock(server_->mutex);
        if (!hold(guards, *server_->entries)) return false;
        MemoryEntries next = *server_->entries;
        std::erase_if(next, [&](const auto& one) { return guards.expired.contains(one.second.deadline); });
        for (const kvilt::Range& range : writes.erased_ranges) {
            const auto [first, last] = bounds(next, range);
            next.erase(first, last);
        }
        for (const kvilt::remote::ext::Mutation& write : writes.keys) {
            const std::string key(write.key);
            next.erase(key);
            if (write.value) next[key] = {key, std::string(*write.value), write.deadline, ++server_->last_version};
        }
        server_->entries = std::make_shared<const MemoryEntries>(std::move(next));
        return true;
    }

private:
    using Iterator = MemoryEntries::const_iterator;

    static std::pair<Iterator, Iterator> bounds(const MemoryEntries& entries, const kvilt::Range& range) {
        return {entries.lower_bound(range.from), range.to ? entries.lower_bound(*range.to) : entries.end()};
    }

    static bool holds(const kvilt::remote::ext::KeyGuard& guard, const MemoryEntries& entries) {
        using enum kvilt::remote::ext::KeyGuard::Wants;
        const auto found = entries.find(guard.key);
        if (found == entries.end() || guard.wants == absence) return found == entries.end() && guard.wants == absence;
        if (guard.wants == version) return found->second.version == guard.version;
        return found->second.value == guard.value && found->second.deadline == guard.deadline;
    }

    static bool hold(const kvilt::remote::ext::Guards& guards, const MemoryEntries& entries) {
        bool all = true;
        for (const kvilt::remote::ext::KeyGuard& guard : guards.keys) all = all && holds(guard, entries);
        for (const kvilt::remote::ext::RangeGuard& guard : guards.ranges) {
            const auto [first, last] = bounds(entries, guard.range);
            all = all && std::distance(first, last) == std::ssize(guard.entries);
            for (const kvilt::remote::ext::KeyGuard& entry : guard.entries) all = all && holds(entry, entries);
        }
        return all;
    }

    std::shared_ptr<MemoryServer> server_;
};
