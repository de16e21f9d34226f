// The kvilt::remote::ext::Driver for PostgreSQL.
// docs/guides/postgres.md
#pragma once

#include <kvilt/detail/core/process/brief_scan.hpp>
#include <kvilt/detail/remote/postgres/committer.hpp>
#include <kvilt/detail/remote/postgres/sweeper.hpp>
#include <kvilt/remote/driver.hpp>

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
        bool may_idle = false;            // see LimitsIdleTime
        std::optional<Pool::Slot> slot{}; // empty again once a read has failed, which ends the transaction
        std::optional<Committer::Ticket> ticket{};
    };

    static Result<std::unique_ptr<Driver>> open(const Options& options) {
        if (options.connections_max < 2 || options.request_timeout.count() <= 0)
            return failure(Errc::invalid_option, "open store",
                           ".connections_max must be at least 2, and .request_timeout must be positive");
        KVILT_TRY_ASSIGN(hosts, Hosts::parse(options));
        KVILT_TRY_ASSIGN(tables, Tables::of(options.table));
        auto driver = std::make_unique<Driver>(options, std::move(hosts), std::move(tables));
        KVILT_TRY(driver->connect());
        KVILT_TRY(driver->sweeper_.start());
        return driver;
    }
    Driver(const Options& options, Hosts hosts, Tables tables)
        : client_{Connector(std::move(hosts), std::move(tables), options), Pool(options.connections_max),
                  StoreClock(options.clock), options.request_timeout},
          is_read_only_(options.read_only), committer_(client_),
          sweeper_(client_, options.read_only ? Timeout() : options.sweep_interval) {}

    static Limits limits() noexcept {
        return {key_bytes_max, value_bytes_max, std::numeric_limits<std::int64_t>::max()};
    }
    Deadline now() const { return client_.clock.now(); }
    bool shares_connections() const noexcept { return client_.connector.is_pooled(); }
    Stats stats() const {
        return {client_.requests.load(),         client_.retries.load(),       client_.errors.load(),
                from_us(client_.time_us.load()), client_.connector.endpoint(), client_.pool.connections()};
    }

    Result<void> snapshot(Snapshot& at) {
        KVILT_TRY(read("take snapshot", client_.sql().get, &at, Bytes())); // BEGIN alone does not pin it
        return {};
    }

    Result<Deadline> last_commit_time(Snapshot& at) {
        if (!client_.clock.follows_server()) return 0;
        KVILT_TRY_ASSIGN(rows, run("read snapshot", client_.sql().last_commit_time, &at));
        return rows.number(0, 0).value_or(0);
    }

    Result<std::vector<Entry>> get_many(std::span<const Bytes> keys, Snapshot* at) {
        if (keys.size() == 1) return entries_in(read("get", client_.sql().get, at, keys.front()));
        Array wanted(Array::bytea);
        for (const Bytes key : keys) wanted.add(key);
        if (wanted.bytes().size() > value_bytes_max)
            return failure(Errc::invalid_argument, "get", "the keys have over 256 MiB in total: read fewer at once");
        return entries_in(read("get", client_.sql().get_many, at, wanted.bytes()));
    }

    // A request visits a limited number of rows, so it takes several to pass a large range that has yet to be swept.
    Result<Page> scan_page(const PageRequest& request, Snapshot& at) {
        const Read& scan = request.reverse ? client_.sql().scan_down : client_.sql().scan_up;
        std::string low = request.range.from;
        std::string high = end_of(request.range);
        for (std::size_t limit = request.entries_max;; limit = std::min<std::size_t>(8 * limit, 32'768)) {
            const Result<Rows> rows = read("scan", scan, &at, low, high, limit);
            KVILT_TRY_ASSIGN(entries, entries_in(rows));
            KVILT_TRY(check_order(*rows, low, high, request.reverse));
            const int last = rows->size() - 1;
            const bool is_cut =
                !rows->is_null(last, key_column) && (static_cast<std::size_t>(rows->size()) == limit ||
                                                     rows->number(last, extra_column) >= page_value_bytes);
            const bool more = is_cut || entries.size() > request.entries_max;
            entries.resize(std::min(entries.size(), request.entries_max));
            if (!entries.empty() || !more) return Page{std::move(entries), more};
            if (request.reverse) high = rows->bytes(last, key_column);
            if (!request.reverse) low.assign(rows->bytes(last, key_column)).push_back('\0');
        }
    }

    // The claim is an advisory lock. It ends with `at` or its commit, or if this client is silent for too long. If all
    // entries are claimed, the caller would take one that it may have passed over, so their owners first get some time.
    Result<std::vector<Entry>> claim_first(const Range& range, Snapshot& at) {
        const TimeLimit patience(client_.request_timeout / 8);
        Committer::Ticket& ticket = at.ticket.emplace(committer_);
        if (is_read_only_) return Connector::opened_read_only();
        KVILT_TRY(committer_.prepare(ticket));
        for (std::uint64_t pause_ms = 1;; pause_ms = std::min<std::uint64_t>(2 * pause_ms, 32)) {
            KVILT_TRY_ASSIGN(rows, run("scan", {client_.sql().claim_first, range.from, end_of(range), now()}, &at));
            const std::optional<std::uint64_t> claim = rows.number(0, extra_column);
            if (claim) ticket.claim = *claim;
            if (claim || rows.is_null(0, key_column) || patience.passed()) return entries_in(std::move(rows));
            at.slot.reset();
            at.is_pinned = false;
            detail::os::pause_ns(pause_ms * 1'000'000);
        }
    }

    Result<bool> commit(const Guards& guards, const Mutations& writes, Snapshot* at) {
        if (is_read_only_) return Connector::opened_read_only();
        const TimeLimit sweep_limit(client_.request_timeout / 2);
        KVILT_TRY_ASSIGN(status, send_commit(guards, writes, at));
        if (status == CommitStatus::applied_with_tombstone) sweeper_.reclaim_ranges(sweep_limit);
        return status != CommitStatus::rejected;
    }

private:
    Result<void> connect() {
        Call call(client_, "open store");
        KVILT_TRY(call.take_slot(SlotUse::read));
        KVILT_TRY(call.connect(true));
        const Statement script[]{client_.sql().configure, {client_.sql().get.exact, Bytes()}};
        KVILT_TRY_ASSIGN(rows, call.run_until_done(script)); // sets the clock
        header_ = rows.xid(0, header_column);
        return {};
    }

    // A transaction commits on the connection of its snapshot, so it never waits for a second one.
    Result<CommitStatus> send_commit(const Guards& guards, const Mutations& writes, Snapshot* at) {
        Call call(client_, "commit");
        const bool in_snapshot = at != nullptr && at->slot;
        if (in_snapshot) hand_over(at->slot, call.slot);
        return call.counted([&]() -> Result<CommitStatus> {
            const CommitCall arguments(client_, guards, writes);
            KVILT_TRY(arguments.check_size());
            if (!in_snapshot) KVILT_TRY(call.take_slot(SlotUse::write));
            if (at != nullptr && at->ticket) return committer_.commit(*at->ticket, call, arguments, in_snapshot);
            Committer::Ticket ticket(committer_);
            return committer_.commit(ticket, call, arguments, in_snapshot);
        }());
    }

    static void hand_over(std::optional<Pool::Slot>& from, std::optional<Pool::Slot>& to) noexcept {
        to.emplace(std::move(*from));
        from.reset();
    }

    static Result<std::vector<Entry>> entries_in(const Result<Rows>& rows) {
        if (!rows) return std::unexpected(rows.error());
        std::vector<Entry> entries;
        entries.reserve(static_cast<std::size_t>(rows->size()));
        for (int row = 0; row < rows->size(); ++row)
            if (!rows->is_null(row, value_column))
                entries.push_back({std::string(rows->bytes(row, key_column)),
                                   std::string(rows->bytes(row, value_column)),
                                   rows->number(row, deadline_column).value_or(no_deadline),
                                   rows->number(row, version_column).value_or(0)});
        return entries;
    }

    // The next page starts at the last key, so a misplaced one would make the scan skip or repeat rows.
    static Result<void> check_order(const Rows& rows, Bytes low, Bytes high, bool reverse) {
        for (int row = 0; row < rows.size(); ++row) {
            if (rows.is_null(row, key_column) && rows.is_null(row, value_column)) continue;
            const Bytes key = rows.bytes(row, key_column);
            if (key < low || key >= high || (row != 0 && !reverse && key == low))
                return failure(Errc::corruption, "scan", "the server returned keys out of order: REINDEX the table");
            (reverse ? high : low) = key;
        }
        return {};
    }

    // Once a quick read was in vain, the next ones are exact. A pooler may switch servers, so it gets only those.
    template <class... Arguments>
    Result<Rows> read(const char* operation, const Read& query, Snapshot* at, const Arguments&... arguments) {
        constexpr std::uint64_t exact_requests = 1'000;
        if (const std::uint32_t header = header_;
            header != 0 && client_.requests >= quick_from_request_ && !shares_connections()) {
            Result<Rows> rows = run(operation, {query.quick, arguments...}, at, header);
            if (!rows || Read::is_valid_if_quick(*rows, header)) return rows;
            quick_from_request_ = client_.requests + exact_requests;
        }
        Result<Rows> rows = run(operation, {query.exact, arguments...}, at);
        if (rows) header_ = rows->xid(0, header_column);
        return rows;
    }

    // `header` is 0 unless the query is a quick one.
    Result<Rows> run(const char* operation, const Statement& query, Snapshot* at, std::uint32_t header = 0) {
        Call call(client_, operation);
        return call.counted(at != nullptr ? read_in(*at, call, query, header) : read_latest(call, query));
    }

    Result<Rows> read_latest(Call& call, const Statement& query) const {
        KVILT_TRY(call.take_slot(SlotUse::read));
        const Statement script[]{client_.sql().configure, query};
        return call.run_until_done(script);
    }

    Result<Rows> read_in(Snapshot& at, Call& call, const Statement& query, std::uint32_t header) {
        const std::lock_guard lock(at.mutex);
        if (!at.is_pinned) {
            KVILT_TRY(call.take_slot(detail::BriefScan::is_running() ? SlotUse::read : SlotUse::snapshot));
            const Sql& configure = at.may_idle ? client_.sql().configure_for_idling : client_.sql().configure;
            const Statement script[]{client_.sql().begin_snapshot, configure, query};
            KVILT_TRY_ASSIGN(rows, call.run_until_done(script));
            // The exact read may have to reconnect, which it cannot do within a snapshot.
            if (header != 0 && !Read::is_valid_if_quick(rows, header)) return rows;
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
    const bool is_read_only_;
    std::atomic<std::uint64_t> quick_from_request_ = 0;
    std::atomic<std::uint32_t> header_ = 0; // as the last exact read found it: see Read
    Committer committer_;
    Sweeper sweeper_; // last, because its thread uses the other members
};

static_assert(ext::Driver<Driver>);

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
