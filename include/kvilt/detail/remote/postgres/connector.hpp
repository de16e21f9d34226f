// Chooses a server, and opens connections to it.
//
// Invariants:
//   1. Every connection leads to a supported server. That is a primary, unless the store was opened read-only.
//   2. The first connection pins the store's schema and random ID, and no later one is used unless it finds that ID.
//   3. A pooled connection changes nothing in a session that lasts beyond its transaction.
//   4. Tables that have gone back to an old format are not upgraded again, because that would undo a rollback.
//   5. A connection reads under a header without a stamp only if it knew beforehand that its restore had ended.
//   6. A change of host stays within the cluster, because a restored copy in another one has the same ID.
#pragma once

#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/remote/postgres/hosts.hpp>
#include <kvilt/detail/remote/postgres/installer.hpp>
#include <kvilt/detail/remote/postgres/statements.hpp>

#include <algorithm>
#include <atomic>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

// Thread-safe, once the first connect() has succeeded.
class Connector {
public:
    Connector(Hosts hosts, Tables tables, const Options& options)
        : hosts_(std::move(hosts)), tables_(std::move(tables)), request_timeout_(options.request_timeout),
          is_read_only_(options.read_only), creates_(options.create && !options.read_only) {}

    // Tries each host once, starting with the one that worked last. `patience` is the time for each but an only host.
    // A primary that refuses writes is the last resort.
    //
    // Fails with Errc::read_only if all hosts are standbys, and with Errc::unavailable if another attempt may succeed.
    // `os_code` is then ETIMEDOUT if a host was silent.
    Result<std::unique_ptr<Connection>> connect(const TimeLimit& limit, TimeLimit::Clock::duration patience) {
        const std::size_t first = host_;
        std::unique_ptr<Connection> last_resort;
        std::optional<Error> refusal;
        Error all{Errc::read_only, 0, "connect"};
        for (std::size_t n = 0; n < hosts_.size(); ++n) {
            const TimeLimit part = hosts_.size() == 1 ? limit : limit.at_most(std::min(patience, limit.left() / 2));
            std::unique_ptr<Connection> connection = hosts_.start_connecting((first + n) % hosts_.size());
            connection->host = (first + n) % hosts_.size();
            Result<void> ready = connection->establish(part);
            if (ready) ready = inspect(*connection, part);
            if (ready && !connection->may_write && !is_read_only_) {
                if (last_resort == nullptr) last_resort = std::move(connection);
                continue;
            }
            if (ready) ready = set_up(*connection, part);
            if (ready) return connection;
            const Error& error = ready.error();
            if (error != Errc::unavailable && error != Errc::read_only && !refusal) refusal = error;
            if (error != Errc::read_only) all.code = Errc::unavailable;
            if (part.passed()) all.os_code = os::timed_out;
            all.subject += (n == 0 ? "" : "; ") + error.subject;
        }
        if (last_resort == nullptr) return std::unexpected(refusal.value_or(all));
        KVILT_TRY(set_up(*last_resort, limit));
        return last_resort;
    }

    // A connection to the previous primary would not see the writes to the new one.
    bool is_current(const Connection& connection) const noexcept { return connection.host == host_; }
    bool is_pooled() const noexcept { return is_pooled_; }
    const Statements& sql() const noexcept { return *sql_; }
    std::string endpoint() const {
        const std::lock_guard lock(mutex_);
        return endpoint_;
    }

    static std::unexpected<Error> opened_read_only() {
        return failure(Errc::read_only, "commit",
                       "the store was opened with .read_only: leave writes, new collections and migrations to a client "
                       "without that option");
    }

private:
    // A pooler cannot announce the process ID of a session that it has yet to choose.
    Result<void> inspect(Connection& connection, const TimeLimit& limit) {
        if (connection.server_version() < 13'00'00)
            return unsupported(connection.endpoint() + " runs PostgreSQL " +
                               std::to_string(connection.server_version() / 1'00'00) + ": upgrade it to 13 or later");
        const Sql facts{
            "SELECT version()::text, EXISTS (SELECT 1 FROM pg_catalog.pg_extension WHERE extname = 'citus'), "
            "pg_is_in_recovery(), current_setting('transaction_read_only') = 'on', pg_backend_pid()::int8"};
        KVILT_TRY_ASSIGN(rows, run_once(connection, {facts}, limit));
        if (rows.bytes(0, 0).contains("CockroachDB") || rows.bytes(0, 0).contains("-YB-"))
            return unsupported("commits rely on the locks and procedures of PostgreSQL itself: use that instead of "
                               "CockroachDB or YugabyteDB");
        if (rows.is_true(0, 1))
            return unsupported("the database has the Citus extension, which has no snapshots across shards: use a "
                               "database without it");
        if (hosts_.size() > 1) KVILT_TRY(check_cluster(connection, limit));
        if (rows.is_true(0, 2) && !is_read_only_)
            return failure(Errc::read_only, "connect",
                           connection.endpoint() + " is a standby: list the primary in the URI, or set .read_only");
        if (rows.is_true(0, 3))
            connection.may_write =
                failure(Errc::read_only, "commit",
                        connection.endpoint() + " refuses writes (default_transaction_read_only), as "
                                                "hosted servers do when their disk is nearly full");
        if (is_read_only_) connection.may_write = opened_read_only();
        connection.is_pooled = rows.number(0, 4) != connection.process_id();
        return {};
    }

    Result<Installer::Found> find_or_create(Installer& installer, const Connection& connection) const {
        KVILT_TRY_ASSIGN(found, installer.find());
        if (!found && !sql_ && creates_) {
            KVILT_TRY(connection.may_write);
            KVILT_TRY(installer.create());
            KVILT_TRY_ASSIGN(created, installer.find());
            found = created;
        }
        if (found && (!sql_ || found->store == sql_->store())) return *found;
        if (!sql_)
            return failure(Errc::not_found, "open store",
                           "there is no store in " + installer.tables().rows() +
                               ": check the database and .table, or open it once with .create and without .read_only");
        return unsupported(connection.endpoint() + " does not have the store that was opened in " + tables_.rows() +
                           ": list only servers of one cluster, or reopen the store if it was replaced on purpose");
    }

    // The first host that answers determines the cluster. Only the current host may change it, as after pg_upgrade.
    Result<void> check_cluster(Connection& connection, const TimeLimit& limit) {
        const Sql may_ask{"SELECT has_function_privilege('pg_catalog.pg_control_system()', 'EXECUTE')"};
        KVILT_TRY_ASSIGN(permission, run_once(connection, {may_ask}, limit));
        if (!permission.is_true(0, 0)) return {};
        const Sql ask{"SELECT system_identifier FROM pg_catalog.pg_control_system()"};
        KVILT_TRY_ASSIGN(answer, run_once(connection, {ask}, limit));
        connection.cluster = answer.number(0, 0);
        const std::lock_guard lock(mutex_);
        if (!cluster_) cluster_ = connection.cluster;
        if (connection.cluster == cluster_ || (sql_ && connection.host == host_)) return {};
        return unsupported(connection.endpoint() + " belongs to another cluster: list only a primary and its standbys, "
                                                   "or reopen the store if it was moved on purpose");
    }

    Result<void> set_up(Connection& connection, const TimeLimit& limit) {
        Installer installer(connection, tables_, limit);
        KVILT_TRY_ASSIGN(found, find_or_create(installer, connection));
        connection.header = found.header;
        if (connection.may_write && found.format != format_version && was_up_to_date_)
            connection.may_write =
                failure(Errc::incompatible, "commit",
                        tables_.rows() + " has gone back to an old format: reopen the store to upgrade it");
        if (connection.may_write && (found.format != format_version || !found.has_procedures)) {
            connection.may_write = installer.upgrade();
            if (!connection.may_write && connection.may_write.error() == Errc::unavailable) return connection.may_write;
        }
        connection.format = connection.may_write ? format_version : found.format;
        if (connection.may_write && !found.is_stamped) {
            connection.may_write = installer.stamp();
            if (!connection.may_write && connection.may_write.error() == Errc::unavailable) return connection.may_write;
        }
        if (connection.format == format_version) was_up_to_date_ = true;
        if (!sql_) sql_.emplace(tables_ = installer.tables(), found.store, is_read_only_, request_timeout_);
        if (!connection.is_pooled)
            KVILT_TRY(run_once(connection, sql_->set_up_session(connection.may_write.ok()), limit));
        const std::lock_guard lock(mutex_);
        host_ = connection.host;
        is_pooled_ = connection.is_pooled;
        endpoint_ = connection.endpoint();
        if (connection.cluster) cluster_ = connection.cluster;
        return {};
    }

    const Hosts hosts_;
    Tables tables_;
    const Timeout request_timeout_;
    const bool is_read_only_;
    const bool creates_;
    std::optional<Statements> sql_{};
    std::atomic<bool> was_up_to_date_ = false;

    // These describe the last connection.
    std::atomic<std::size_t> host_ = 0;
    std::atomic<bool> is_pooled_ = false;
    mutable std::mutex mutex_{};
    std::string endpoint_{};
    std::optional<std::uint64_t> cluster_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
