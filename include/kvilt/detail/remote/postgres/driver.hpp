// The kvilt::remote::ext::Driver for PostgreSQL.
// docs/guides/postgres.md
#pragma once

#include <kvilt/conflict/expiring.hpp>
#include <kvilt/detail/core/process/brief_scan.hpp>
#include <kvilt/detail/remote/postgres/committer.hpp>
#include <kvilt/detail/remote/postgres/sweeper.hpp>
#include <kvilt/remote/driver.hpp>

#include <bit>
#include <limits>
#include <memory>
#include <mutex>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

class Driver {
public:
    using Options = postgres::Options;
    static constexpr std::string_view name = "remote::Postgres";

    // A read-only transaction at REPEATABLE READ, on a connection of its own.
    struct Snapshot {
        std::mutex mutex{};
        bool is_pinned = false;
        std::optional<Pool::Slot> slot{}; // empty again once a read has failed, which ends the transaction
    };

    static Result<std::unique_ptr<Driver>> open(const Options& options) {
        if (options.connections_max < 2 || options.request_timeout.count() <= 0)
            return failure(Errc::invalid_option, "open store",
                           ".connections_max must be at least 2, and .request_timeout must be positive");
        KVILT_TRY_ASSIGN(hosts, Hosts::parse(options));
        KVILT_TRY_ASSIGN(tables, Tables::of(options.table));
        auto driver = std::make_unique<Driver>(options, std::move(hosts), std::move(tables));
        {
            Call call(driver->client_, "open store");
            KVILT_TRY(call.take_slot(false));
            KVILT_TRY(call.connect(true));
        }
        KVILT_TRY(driver->sweeper_.start());
        return driver;
    }
    Driver(const Options& options, Hosts hosts, Tables tables)
        : client_{Connector(std::move(hosts), std::move(tables), options.request_timeout),
                  Pool(options.connections_max), options.request_timeout},
          clock_(options.clock == nullptr ? conflict::Expiring::system_clock() : *options.clock), committer_(client_),
          sweeper_(client_, clock_, options.sweep_interval) {}

    static Limits limits() noexcept {
        return {key_bytes_max, value_bytes_max, std::numeric_limits<std::int64_t>::max()};
    }
    Deadline now() const { return to_us(clock_.wall_time()); }
    Stats stats() const {
        return {client_.requests.load(),         client_.retries.load(),       client_.errors.load(),
                from_us(client_.time_us.load()), client_.connector.endpoint(), client_.pool.connections()};
    }

    Result<void> snapshot(Snapshot& at) {
        KVILT_TRY(read("take snapshot", {client_.sql().get, Bytes()}, &at)); // BEGIN alone does not pin it
        return {};
    }

    Result<std::vector<Entry>> get_many(std::span<const Bytes> keys, Snapshot* at) {
        if (keys.size() == 1) return read("get", {client_.sql().get, keys.front()}, at);
        std::size_t bytes = 0;
        for (const Bytes key : keys) bytes += key.size() + 4;
        if (bytes > value_bytes_max)
            return failure(Errc::invalid_argument, "get", "the keys have over 256 MiB in total: read fewer at once");
        return read("get", {client_.sql().get_many, array_of(keys)}, at);
    }

    Result<Page> scan_page(const PageRequest& request, Snapshot& at) {
        const Sql& scan = request.reverse ? client_.sql().scan_down : client_.sql().scan_up;
        std::string end;
        KVILT_TRY_ASSIGN(
            entries, read("scan", {scan, request.range.from, end_of(request.range, end), request.entries_max}, &at));
        std::size_t bytes = 0;
        for (const Entry& entry : entries) bytes += entry.value.size();
        const bool more = entries.size() == request.entries_max || bytes >= page_value_bytes;
        return Page{std::move(entries), more};
    }

    // A transaction commits on the connection of its snapshot, so it never waits for a second one.
    Result<bool> commit(const Guards& guards, const Mutations& writes, Snapshot* at) {
        Call call(client_, "commit");
        const bool in_snapshot = at != nullptr && at->slot;
        if (in_snapshot) hand_over(at->slot, call.slot);
        return call.counted([&]() -> Result<bool> {
            if (!in_snapshot) KVILT_TRY(call.take_slot(false));
            return committer_.commit(call, guards, writes, in_snapshot);
        }());
    }

private:
    static void hand_over(std::optional<Pool::Slot>& from, std::optional<Pool::Slot>& to) noexcept {
        to.emplace(std::move(*from));
        from.reset();
    }

    // Returns a bytea[] in the binary format.
    static std::string array_of(std::span<const Bytes> keys) {
        constexpr std::size_t bytea_oid = 17;
        std::string array;
        const auto add = [&](std::size_t n) { coding::append(array, std::byteswap(static_cast<std::uint32_t>(n))); };
        // The number of dimensions, whether there are NULLs, the type, the size and the first index.
        for (const std::size_t field : {std::size_t{1}, std::size_t{0}, bytea_oid, keys.size(), std::size_t{1}})
            add(field);
        for (const Bytes key : keys) {
            add(key.size());
            array += key;
        }
        return array;
    }

    Result<std::vector<Entry>> read(const char* operation, const Statement& query, Snapshot* at) {
        Call call(client_, operation);
        KVILT_TRY_ASSIGN(rows, call.counted(at != nullptr ? read_in(*at, call, query) : read_latest(call, query)));
        std::vector<Entry> entries;
        entries.reserve(static_cast<std::size_t>(rows.size()));
        for (int row = 0; row < rows.size(); ++row)
            entries.push_back({std::string(rows.bytes(row, 0)), std::string(rows.bytes(row, 1)),
                               rows.number(row, 2).value_or(no_deadline), rows.number(row, 3).value_or(0)});
        return entries;
    }

    static Result<Rows> read_latest(Call& call, const Statement& query) {
        KVILT_TRY(call.take_slot(false));
        return call.run_until_done({&query, 1});
    }

    Result<Rows> read_in(Snapshot& at, Call& call, const Statement& query) {
        const std::lock_guard lock(at.mutex);
        if (!at.is_pinned) {
            KVILT_TRY(call.take_slot(!detail::BriefScan::is_running()));
            const Statement script[]{client_.sql().begin_snapshot, query};
            KVILT_TRY_ASSIGN(rows, call.run_until_done(script));
            at.is_pinned = true;
            hand_over(call.slot, at.slot);
            return rows;
        }
        if (!at.slot) return snapshot_is_lost("an earlier read has failed");
        hand_over(at.slot, call.slot);
        Reply reply = call.run({&query, 1});
        if (!reply.ok())
            return is_transient(reply) ? snapshot_is_lost(reply.message) : rejection("read snapshot", reply);
        hand_over(call.slot, at.slot);
        return std::move(reply.rows);
    }

    static std::unexpected<Error> snapshot_is_lost(const std::string& why) {
        return failure(Errc::unavailable, "read snapshot",
                       "the server has ended this scan, snapshot or transaction, so start it again: " + why);
    }

    Client client_;
    const Clock& clock_;
    Committer committer_;
    Sweeper sweeper_; // last, because its thread uses the other members
};

static_assert(ext::Driver<Driver>);

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
