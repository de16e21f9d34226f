// Checks that a snapshot of a remote store is consistent if a value expires while it is being taken.
#pragma once

#include <kvilt/transaction.hpp>

#include <doctest/doctest.h>

#include "postgres/faulty_proxy.hpp"
#include "server_process.hpp"
#include <atomic>
#include <string>
#include <thread>

namespace kvilt {

// Both are clients of one empty store. Only `reader` is connected through `proxy`.
template <class S>
void check_late_snapshots(S& reader, FaultyProxy& proxy, S& writer) {
    const auto delay = [&](bool requests, auto meanwhile, Bytes containing = {}) {
        proxy.set_filter([=](bool to_server, std::string& bytes) {
            if (to_server == requests && bytes.contains(containing)) meanwhile();
            return FaultyProxy::Fate::pass;
        });
    };
    const auto expire_and_write = [&] {
        writer.put("old", "", {.expires_in = 20ms}).value();
        wait_until([&] { return !writer.contains("old").value(); });
        writer.put("new", "").value();
    };
    const auto keys_in = [&](auto&& scan) {
        proxy.set_filter({});
        std::string keys;
        for (const auto [key, value] : scan) keys += key;
        return keys;
    };

    delay(true, expire_and_write);
    SUBCASE("snapshot") { CHECK(keys_in(reader.snapshot().scan()) == "new"); }
    SUBCASE("scan") { CHECK(keys_in(reader.scan()) == "new"); }
    SUBCASE("transaction") {
        delay(true, expire_and_write, "new"); // a write after the first read would be a conflict
        auto transaction = begin_transaction(reader).value();
        CHECK(transaction.contains("new").value());
        proxy.set_filter({});
        CHECK(!transaction.contains("old").value());
        transaction.put("result", "").value();
        CHECK(transaction.commit());
    }
    SUBCASE("and a late reply does not hide a value that was renewed in time") {
        writer.put("lock", "", {.expires_in = 300ms}).value();
        std::atomic<bool> was_in_time = false;
        delay(false, [&] {
            was_in_time = writer.compare_and_set("lock", "", "", {.expires_in = 1h}).value();
            std::this_thread::sleep_for(300ms);
        });
        const std::string keys = keys_in(reader.snapshot().scan());
        if (was_in_time) CHECK(keys == "lock");
    }
}

} // namespace kvilt
