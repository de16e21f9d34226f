// The steady workloads. Each loads its initial rows, and returns a function that makes one round of requests.
#pragma once

#include "cells.hpp"
#include "client.hpp"
#include "scheduler.hpp"

namespace soak {

using Round = std::function<void()>;

inline Round queue(Client& client, int bytes) {
    constexpr int waiting = 500;
    client.fill(1, waiting, bytes);
    return [&client, bytes, next = waiting]() mutable {
        for (int job = 0; job < 24; ++job) {
            client.insert({1, next++}, bytes);
            const auto popped = client.database().rows.pop_first();
            if (client.count(popped) && popped.value()) client.live_bytes -= bytes;
        }
    };
}

// Devices take turns to append `batch` lines and trim as many. The lines in between are the unrelated data.
inline Round time_series(Client& client, double kept_bytes, int bytes, int batch, int lines_per_round) {
    constexpr int devices = 40;
    const int kept = static_cast<int>(kept_bytes / devices / bytes);
    for (int device = 1; device <= devices; ++device) client.fill(device, kept, bytes);
    return [=, &client, line = 0]() mutable {
        auto& lines = client.database().rows;
        for (const int end = line + lines_per_round; line < end; ++line) {
            const int device = 1 + line / batch % devices, oldest = line / batch / devices * batch;
            client.put({device, oldest + kept + line % batch}, bytes);
            if ((line + 1) % batch == 0) client.count(lines.erase(lines.query(device).less_than(oldest + batch)));
        }
    };
}

inline Round sessions(Client& client, int bytes, int rounds_per_second) {
    constexpr int logins = 16, ttl_seconds = 10;
    client.live_bytes += logins * bytes * ttl_seconds * rounds_per_second;
    return [&client, bytes, next = 0]() mutable {
        const auto key = [](int session) { return Key{1 + session * 37 % 101, session}; };
        for (int login = 0; login < logins; ++login, ++next) {
            client.put(key(next), bytes, std::chrono::seconds(+ttl_seconds));
            client.count(client.store->read(key(std::max(next - client.random(64), 0))));
        }
    };
}

inline Round logger(Client& client, int flushes) {
    return [&client, flushes, next = 0]() mutable {
        for (int flush = 0; flush < flushes; ++flush) {
            for (int reading = 0; reading < 4; ++reading) client.insert({1, next++}, 50);
            client.count(client.database().db.flush());
            Scheduler::spend(0.02); // time for background work
        }
    };
}

// A report asks its snapshot for the latest event, while more are appended.
inline Round report(Client& client) {
    using Snapshot = decltype(client.database().db.snapshot());
    client.fill(1, 100, 100);
    return [&client, snapshot = std::shared_ptr<Snapshot>(), next = 100]() mutable {
        if (!snapshot) snapshot = std::make_shared<Snapshot>(client.database().db.snapshot());
        for (int event = 0; event < 20; ++event) client.insert({1, next++}, 100);
        for (int page = 0; page < 16; ++page)
            client.count(snapshot->in(client.database().rows).query().reverse().first());
    };
}

// A report reads each row from its snapshot, and updates it once. The snapshot pins the old versions.
inline Round update_loop(Client& client, int rounds, int rows_per_round) {
    using Snapshot = decltype(client.database().db.snapshot());
    kvilt::Batch batch;
    for (int row = 0; row < rounds * rows_per_round; ++row, client.live_bytes += 20)
        batch.in(client.database().rows).put({1, row}, std::string(20, 'p')).value();
    client.count(client.database().db.apply(batch));
    return [&client, rows_per_round, snapshot = std::shared_ptr<Snapshot>(), next = 0]() mutable {
        if (!snapshot) snapshot = std::make_shared<Snapshot>(client.database().db.snapshot());
        client.count(snapshot->in(client.database().rows).get({1, next}));
        for (int row = 0; row < rows_per_round; ++row) client.insert({1, next++}, 20);
    };
}

// With 24 writes per round, this writes at a fifth of the rate at which a disk can be read.
inline Round overwrites(Client& client, int rows, int writes) {
    constexpr int bytes = 32'000;
    client.fill(1, rows, bytes);
    return [&client, rows, writes] {
        for (int write = 0; write < writes; ++write) client.put({1, client.random(rows)}, bytes);
    };
}

// A light load, next to which the cost of an event stands out.
inline Round trickle(Client& client) {
    constexpr int rows = 200, bytes = 100;
    client.fill(1, rows, bytes);
    return [&client] {
        for (int write = 0; write < 8; ++write) client.put({1, client.random(rows)}, bytes);
        client.count(client.store->read({1, client.random(rows)}));
        if (auto* const ordered = dynamic_cast<DatabaseStore*>(client.store.get()))
            client.count(ordered->rows.query().first());
    };
}

// The caller makes `cell.size` rounds per second, and `rounds` in all.
inline Round start_workload(const Cell& cell, Client& client, double unrelated_bytes, int rounds) {
    if (cell.has("time_series")) return time_series(client, unrelated_bytes, 400, 100 * cell.size, 300);
    if (cell.has("small_trims")) return time_series(client, unrelated_bytes, 1'900, 12, cell.has("disk") ? 60 : 24);
    const int row_bytes = cell.has("postgres") ? 1'900 : 8'000; // the server would move larger values out of its table
    client.fill(archive_series, static_cast<int>(unrelated_bytes / row_bytes), row_bytes);
    const int bytes = cell.has("disk") ? 4'000 : 200; // one disk is fast enough for many flushes
    if (cell.has("queue")) return queue(client, bytes);
    if (cell.has("sessions")) return sessions(client, bytes, cell.size);
    if (cell.has("logger")) return logger(client, 1 + 14 / cell.size);
    if (cell.has("report")) return report(client);
    if (cell.has("update_loop")) return update_loop(client, rounds, 1 + 80 / cell.size);
    if (cell.has("overwrites"))
        return cell.has("small") ? overwrites(client, 400 * cell.size, 16) : overwrites(client, 16 * cell.size, 24);
    if (cell.has("trickle")) return trickle(client);
    throw std::runtime_error("no such workload");
}

} // namespace soak
