// One libpq connection, which sends statements as a pipeline and never waits beyond a time limit.
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/core/coding.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/detail/env/thread.hpp>
#include <kvilt/detail/remote/time_limit.hpp>

#include <array>
#include <bit>
#include <condition_variable>
#include <cstdint>
#include <memory>
#include <mutex>
#include <optional>
#include <poll.h>
#include <span>
#include <string>
#include <utility>
#include <vector>

#if __has_include(<libpq-fe.h>)
#include <libpq-fe.h>
#else
#include <postgresql/libpq-fe.h> // Debian
#endif

#ifndef LIBPQ_HAS_PIPELINING
#error "kvilt: remote::Postgres needs libpq 14 or later."
#endif

namespace kvilt::inline KVILT_ABI::remote::postgres::detail {

struct Sql {
    std::string text{};
    std::string name{};                   // empty unless direct connections prepare the statement
    std::vector<std::string> old_texts{}; // for tables in formats 1 to 3, if they differ
    bool is_only_pooled = false;          // direct connections skip it
};

// A bytea, text or int8 in the binary format, or NULL. Does not own its bytes.
class Parameter {
public:
    Parameter() = default;
    Parameter(Bytes bytes) noexcept : data_(bytes.empty() ? "" : bytes.data()), size_(static_cast<int>(bytes.size())) {}
    Parameter(const std::string& bytes) noexcept : Parameter(Bytes(bytes)) {}
    Parameter(std::uint64_t number) noexcept : number_(std::byteswap(number)), size_(sizeof number) {}

    const char* data() const noexcept {
        return data_ != nullptr || size_ == 0 ? data_ : reinterpret_cast<const char*>(&number_);
    }
    int size() const noexcept { return size_; }

private:
    const char* data_ = nullptr;
    std::uint64_t number_ = 0;
    int size_ = 0;
};

// Builds a bytea[] or an int8[] in the binary format.
class Array {
public:
    enum Type : std::uint8_t { bytea = 17, int8 = 20 };

    // The header has the number of dimensions, whether there may be NULLs, the type, the size and the first index.
    explicit Array(Type type) {
        for (const int field : {1, 1, int{type}, 0, 1}) append(field);
    }

    void add(const Parameter& element) {
        append(element.data() == nullptr ? -1 : element.size());
        if (element.data() != nullptr) bytes_.append(element.data(), static_cast<std::size_t>(element.size()));
        coding::store(bytes_.data() + 12, std::byteswap(++count_));
    }

    const std::string& bytes() const noexcept { return bytes_; }
    Parameter or_null() const noexcept { return count_ == 0 ? Parameter() : Parameter(bytes_); }

private:
    void append(int number) { coding::append(bytes_, std::byteswap(static_cast<std::uint32_t>(number))); }

    std::string bytes_{};
    std::uint32_t count_ = 0;
};

struct Statement {
    static constexpr std::size_t parameters_max = 22;

    template <class... Parameters>
    Statement(const Sql& text, const Parameters&... values)
        : sql(&text), parameters{Parameter(values)...}, count(sizeof...(values)) {}

    const Sql* sql;
    std::array<Parameter, parameters_max> parameters;
    std::size_t count;
    bool prepares = false; // instead of executing
};
using Script = std::vector<Statement>;

// A result in the binary format. Fields that it lacks read as NULL.
class Rows {
public:
    explicit Rows(PGresult* result = nullptr) noexcept : result_(result) {}

    PGresult* get() const noexcept { return result_.get(); }
    int size() const noexcept { return PQntuples(get()); }
    bool is_null(int row, int column) const noexcept {
        return row >= size() || column >= PQnfields(get()) || PQgetisnull(get(), row, column) == 1;
    }
    bool is_true(int row, int column) const noexcept { return bytes(row, column) == "\1"; }
    Bytes bytes(int row, int column) const noexcept {
        if (row >= size() || column >= PQnfields(get())) return {};
        return {PQgetvalue(get(), row, column), static_cast<std::size_t>(PQgetlength(get(), row, column))};
    }
    std::optional<std::uint64_t> number(int row, int column) const noexcept {
        const Bytes field = bytes(row, column);
        if (field.size() != sizeof(std::uint64_t)) return std::nullopt;
        return std::byteswap(coding::load<std::uint64_t>(field.data()));
    }
    // Returns a transaction ID, or 0 for NULL.
    std::uint32_t xid(int row, int column) const noexcept {
        const Bytes field = bytes(row, column);
        return field.size() == sizeof(std::uint32_t) ? std::byteswap(coding::load<std::uint32_t>(field.data())) : 0;
    }

private:
    struct Clear {
        void operator()(PGresult* result) const noexcept { PQclear(result); }
    };
    std::unique_ptr<PGresult, Clear> result_;
};

// The outcome of a script. The server skips the statements after one that fails.
struct Reply {
    Rows rows{};       // of the last statement that returned any
    bool lost = false; // the connection failed or timed out, so any part of the script may have run or still run
    bool unreplicated = false; // a commit has stopped waiting for the synchronous standbys
    std::string state{};       // the SQLSTATE of the first error
    std::string message{};

    bool ok() const noexcept { return !lost && state.empty(); }
};

// Joins the lines of a message from libpq, without the source locations.
inline std::string one_line(Bytes text) {
    std::string joined;
    while (!text.empty()) {
        Bytes line = text.substr(0, text.find('\n'));
        text.remove_prefix(std::min(line.size() + 1, text.size()));
        line.remove_prefix(std::min(line.find_first_not_of(" \t"), line.size()));
        if (!line.empty() && !line.starts_with("LOCATION:")) joined.append(joined.empty() ? "" : " ").append(line);
    }
    return joined;
}

// Not thread-safe.
class Connection {
public:
    // `keywords` and `values` end with a null pointer.
    Connection(const char* const* keywords, const char* const* values)
        : handle_(PQconnectStartParams(keywords, values, 0)) {}
    Connection(const Connection&) = delete;
    Connection& operator=(const Connection&) = delete;
    ~Connection() { PQfinish(handle_); }

    // Fails with Errc::unavailable unless the server has refused the user or the database. `os_code` is ETIMEDOUT if
    // there was no answer.
    Result<void> establish(const TimeLimit& limit) {
        if (PQstatus(handle_) == CONNECTION_BAD) return refusal();
        PQsetErrorVerbosity(handle_, PQERRORS_VERBOSE); // the only way to get the SQLSTATE of a refused connection
        PQsetNoticeReceiver(handle_, &take_notice, this);
        for (auto state = PGRES_POLLING_WRITING; state != PGRES_POLLING_OK; state = PQconnectPoll(handle_)) {
            if (state == PGRES_POLLING_FAILED) return refusal();
            while (!wait(state == PGRES_POLLING_READING ? POLLIN : POLLOUT, limit.left_ms()))
                if (limit.passed())
                    return failure(Errc::unavailable, "connect", endpoint() + " did not answer", os::timed_out);
        }
        PQsetErrorVerbosity(handle_, PQERRORS_DEFAULT);
        if (PQsetnonblocking(handle_, 1) != 0 || PQenterPipelineMode(handle_) != 1) return refusal();
        return {};
    }

    std::string endpoint() const { return std::string(PQhost(handle_)) + ":" + PQport(handle_); }
    std::uint64_t process_id() const noexcept { return static_cast<std::uint64_t>(PQbackendPID(handle_)); }
    int server_version() const noexcept { return PQserverVersion(handle_); }

    // Finds out, without a round trip, whether the server has closed an idle connection. Its last message comes first.
    bool is_closed() noexcept { return PQconsumeInput(handle_) == 0 || PQconsumeInput(handle_) == 0; }

    // Takes one round trip. If the reply is lost, the connection must not be used again.
    Reply run(std::span<const Statement> script, const TimeLimit& limit) {
        is_ready_ = false;
        Reply reply;
        const auto catch_up = [&] {
            Reply ignored;
            return !std::exchange(is_rolling_back_, false) || receive(ignored, limit);
        };
        // A pooler may hand the session to another client as soon as the rollback is complete.
        const bool is_alive = (!is_pooled || catch_up()) && send(script, limit) && catch_up();
        unreplicated_ = false;
        reply.lost = !is_alive || !receive(reply, limit);
        if (reply.lost && limit.passed()) cancel();
        reply.unreplicated = unreplicated_;
        if (reply.lost && reply.message.empty())
            reply.message = limit.passed() ? endpoint() + " did not answer" : one_line(PQerrorMessage(handle_));
        is_ready_ = !reply.lost;
        in_transaction_ = PQtransactionStatus(handle_) != PQTRANS_IDLE;
        return reply;
    }

    // Rolls back an open transaction without waiting for the reply. Returns whether the connection can be used again.
    bool end_transaction() noexcept {
        if (is_ready_ && std::exchange(in_transaction_, false)) {
            is_ready_ = PQsendQueryParams(handle_, "ROLLBACK", 0, nullptr, nullptr, nullptr, nullptr, 1) == 1 &&
                        PQpipelineSync(handle_) == 1 && PQflush(handle_) == 0;
            is_rolling_back_ = true;
        }
        return is_ready_;
    }

    // Set by the Connector.
    std::size_t host = 0;
    bool is_pooled = false;   // each transaction may run in another session, which other programs use too
    std::uint64_t format = 1; // of the tables
    std::uint32_t header = 0; // the xmin of a header whose rows had all been loaded when the connection was set up
    std::optional<std::uint64_t> cluster{}; // its system identifier, if known
    Result<void> may_write{};

private:
    // A server process does not notice that its client has left while it waits for a lock or a standby. PQcancel() has
    // no timeout, so it gets a thread. A pooler ignores the request once this connection is closed.
    void cancel() const {
        struct Request {
            std::unique_ptr<PGcancel, void (*)(PGcancel*)> target{nullptr, &PQfreeCancel};
            std::mutex mutex{};
            std::condition_variable ended{};
            bool has_ended = false;
        };
        const auto request = std::make_shared<Request>();
        request->target.reset(PQgetCancel(handle_));
        if (request->target == nullptr) return;
        const auto thread = detail::Thread::start([request] {
            std::array<char, 256> error{};
            PQcancel(request->target.get(), error.data(), static_cast<int>(error.size()));
            const std::lock_guard lock(request->mutex);
            request->has_ended = true;
            request->ended.notify_one();
        });
        if (!thread) return;
        thread->detach();
        std::unique_lock lock(request->mutex);
        request->ended.wait_for(lock, std::chrono::milliseconds(500), [&] { return request->has_ended; });
    }

    std::unexpected<Error> refusal() const {
        const std::string message = one_line(PQerrorMessage(handle_));
        const auto has = [&](const char* state) { return message.contains(std::string(" ") + state + ": "); };
        if (PQconnectionNeedsPassword(handle_) == 1 || has("28P01") || has("28000") || has("42501"))
            return failure(Errc::io, "connect", "check the user, the password and pg_hba.conf: " + message,
                           os::access_denied);
        if (has("3D000")) return failure(Errc::not_found, "connect", "create the database first: " + message);
        return failure(Errc::unavailable, "connect", message);
    }

    // If the wait for a synchronous standby is cancelled, the server reports success with only a warning. This also
    // keeps libpq from printing notices.
    static void take_notice(void* self, const PGresult* notice) noexcept {
        const char* const function = PQresultErrorField(notice, PG_DIAG_SOURCE_FUNCTION);
        if (function != nullptr && Bytes(function) == "SyncRepWaitForLSN")
            static_cast<Connection*>(self)->unreplicated_ = true;
    }

    bool wait(short events, int milliseconds) const noexcept {
        pollfd socket{PQsocket(handle_), events, 0};
        return ::poll(&socket, 1, milliseconds) > 0;
    }
    // Also reads while it waits to write, because the server stops reading when its replies pile up.
    bool exchange(short events, const TimeLimit& limit) noexcept {
        if (limit.passed() || PQstatus(handle_) != CONNECTION_OK) return false;
        // poll() does not see the rest of a TLS record that libpq has read in part.
        wait(events, PQsslInUse(handle_) != 0 ? std::min(limit.left_ms(), 20) : limit.left_ms());
        return PQconsumeInput(handle_) == 1;
    }
    bool flush(const TimeLimit& limit) noexcept {
        for (int left = 0; (left = PQflush(handle_)) != 0;)
            if (left < 0 || !exchange(POLLIN | POLLOUT, limit)) return false;
        return true;
    }

    bool send(std::span<const Statement> script, const TimeLimit& limit) {
        std::array<int, Statement::parameters_max> binary{};
        binary.fill(1);
        for (const Statement& one : script) {
            if (one.sql->is_only_pooled && !is_pooled) continue;
            std::array<const char*, Statement::parameters_max> values{};
            std::array<int, Statement::parameters_max> sizes{};
            for (std::size_t n = 0; n < one.count; ++n) {
                values[n] = one.parameters[n].data();
                sizes[n] = one.parameters[n].size();
            }
            const char* const name = one.sql->name.c_str();
            const char* const text =
                (format <= one.sql->old_texts.size() ? one.sql->old_texts[format - 1] : one.sql->text).c_str();
            const auto count = static_cast<int>(one.count);
            const int sent =
                one.prepares ? PQsendPrepare(handle_, name, text, 0, nullptr)
                : *name != 0 && !is_pooled
                    ? PQsendQueryPrepared(handle_, name, count, values.data(), sizes.data(), binary.data(), 1)
                    : PQsendQueryParams(handle_, text, count, nullptr, values.data(), sizes.data(), binary.data(), 1);
            if (sent != 1) return false;
        }
        return PQpipelineSync(handle_) == 1 && flush(limit);
    }

    // Reads the results of one script.
    bool receive(Reply& reply, const TimeLimit& limit) {
        for (bool is_between = false;;) {
            while (PQisBusy(handle_) == 1)
                if (!exchange(POLLIN, limit)) return false;
            Rows result(PQgetResult(handle_));
            if (std::exchange(is_between, result.get() == nullptr) && is_between) return false; // no result will come
            if (is_between) continue;
            const ExecStatusType status = PQresultStatus(result.get());
            if (status == PGRES_PIPELINE_SYNC) return true;
            if (status == PGRES_TUPLES_OK) std::swap(reply.rows, result);
            if (status != PGRES_FATAL_ERROR) continue;
            const char* const state = PQresultErrorField(result.get(), PG_DIAG_SQLSTATE);
            if (state == nullptr) return false; // an error of libpq's own
            // The details of an error are left out, because they quote keys and values.
            const char* const message = PQresultErrorField(result.get(), PG_DIAG_MESSAGE_PRIMARY);
            reply.state = state;
            reply.message = std::string(message != nullptr ? message : "") + " (SQLSTATE " + state + ")";
        }
    }

    PGconn* handle_;
    bool is_rolling_back_ = false; // the reply to end_transaction() has not been read
    bool is_ready_ = true;         // false after a lost reply or an exception
    bool in_transaction_ = false;
    bool unreplicated_ = false;
};

} // namespace kvilt::inline KVILT_ABI::remote::postgres::detail
