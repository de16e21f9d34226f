// A driver in memory that counts requests and connections, and lets a test interfere with them.
#pragma once

#include <kvilt/database/handle.hpp>
#include <kvilt/remote/driver_store.hpp>

#include "../../../examples/extending/memory_driver.hpp"
#include <atomic>
#include <functional>

// The state of one client. As in PostgreSQL, a pinned snapshot holds a connection until it commits or is destroyed.
struct Wire {
    std::atomic<int> requests = 0;
    std::atomic<int> commits = 0;
    std::atomic<int> held = 0;
    std::atomic<int> second_connections = 0; // requests that were made outside a held snapshot
    bool is_pooled = true;
    std::optional<kvilt::Errc> next_error{}; // fails one request
    std::function<void()> before_commit{};   // runs once
};

class PooledDriver : public MemoryDriver {
public:
    struct Options {
        MemoryDriver::Options server{};
        Wire* wire = nullptr;
    };
    struct Snapshot {
        MemoryDriver::Snapshot state{};
        std::shared_ptr<Wire> connection{};
    };

    static kvilt::Result<std::unique_ptr<PooledDriver>> open(const Options& options) {
        return std::make_unique<PooledDriver>(options);
    }
    explicit PooledDriver(const Options& options) : MemoryDriver(options.server), wire_(*options.wire) {}

    bool shares_connections() const { return wire_.is_pooled; }

    kvilt::Result<void> snapshot(Snapshot& at) {
        KVILT_TRY(send(&at));
        return MemoryDriver::snapshot(at.state);
    }
    kvilt::Result<std::vector<kvilt::remote::ext::Entry>> get_many(std::span<const kvilt::Bytes> keys, Snapshot* at) {
        KVILT_TRY(send(at));
        return MemoryDriver::get_many(keys, at != nullptr ? &at->state : nullptr);
    }
    kvilt::Result<kvilt::remote::ext::Page> scan_page(const kvilt::remote::ext::PageRequest& request, Snapshot& at) {
        KVILT_TRY(send(&at));
        return MemoryDriver::scan_page(request, at.state);
    }
    kvilt::Result<bool> commit(const kvilt::remote::ext::Guards& guards, const kvilt::remote::ext::Mutations& writes,
                               Snapshot* at) {
        if (wire_.before_commit) std::exchange(wire_.before_commit, nullptr)();
        if (at != nullptr) at->connection.reset();
        KVILT_TRY(send(nullptr));
        ++wire_.commits;
        return MemoryDriver::commit(guards, writes, nullptr);
    }

private:
    kvilt::Result<void> send(Snapshot* at) {
        ++wire_.requests;
        if (wire_.next_error) return kvilt::failure(*std::exchange(wire_.next_error, {}), "send", "injected");
        if (at != nullptr && at->connection) return {};
        if (wire_.held != 0) ++wire_.second_connections;
        if (at == nullptr) return {};
        ++wire_.held;
        at->connection.reset(&wire_, [](Wire* wire) { --wire->held; });
        return {};
    }

    Wire& wire_;
};

using PooledStore = kvilt::remote::DriverStore<PooledDriver>;

// `S` is PooledStore or Database.
template <class S>
struct PooledClient : Wire {
    explicit PooledClient(const MemoryDriver::Options& server = {})
        : store(PooledStore::open({server, this}).value()) {}
    S store;
};
