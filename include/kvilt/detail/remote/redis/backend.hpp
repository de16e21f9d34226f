// The backend for a store on Redis.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/core/write_options.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/remote/forked.hpp>
#include <kvilt/detail/remote/key_prefix.hpp>
#include <kvilt/detail/remote/redis/client.hpp>
#include <kvilt/detail/remote/redis/key_list.hpp>
#include <kvilt/detail/remote/redis/script.hpp>
#include <kvilt/remote/tagged_batch.hpp>

#include <array>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::redis::detail {

// A kvilt::ext::Backend: see docs/design/backend.md. Thread-safe.
class Backend {
public:
    using PutOptions = ExpiringWriteOptions;
    using EraseOptions = WriteOptions;
    using WriteResult = Result<void>;
    using ReadPoint = NoReadPoint;
    static constexpr Capabilities provides{Capability::sharded,
                                           Trait::total_order,
                                           Capability::threads_many,
                                           Trait::survives_process,
                                           Trait::volatile_replicas,
                                           Capability::expires,
                                           Capability::conditional_writes,
                                           Trait::multi_get,
                                           Trait::consistency_levels,
                                           Trait::remote,
                                           Trait::lists_keys,
                                           Trait::pipelining,
                                           Trait::tagged_batches,
                                           Trait::schema_guard};

    static Result<std::unique_ptr<Backend>> open(const Options& options) {
        if (options.prefix.find_first_of("{}") != std::string::npos)
            return failure(
                Errc::invalid_option, "open store",
                "the prefix \"" + options.prefix +
                    "\" contains a brace, which Redis would treat as part of a hash tag: choose another prefix");
        KVILT_TRY(check_prefix(options.prefix));
        KVILT_TRY_ASSIGN(client, Client::open(options));
        std::unique_ptr<Backend> backend(new Backend(options, std::move(client)));
        const auto list = [&](auto visit) { return KeyList(*backend->client_, options.prefix).for_each(visit); };
        const auto use = [&](KeyPrefix next) { backend->prefix_ = std::move(next); };
        KVILT_TRY_ASSIGN(prefix, LayoutChooser(*backend, list, use).choose(options.prefix, options.key_layout));
        use(std::move(prefix));
        return backend;
    }

    // ---- writing

    template <class Options = PutOptions>
    Result<void> write(Bytes key, std::optional<Bytes> value, Always, const Options& options) {
        if (!value) return erase(key, {.sync = options.sync});
        return put(key, *value, detail::as_put_options<PutOptions>(options));
    }
    template <class Options = PutOptions>
    Result<bool> write(Bytes key, std::optional<Bytes> desired, const Equals& condition, const Options& options) {
        return write_if_equal(key, condition.value, desired, detail::as_put_options<PutOptions>(options));
    }

    // A put for maps and tables that takes one round trip. Returns false, without writing, if it would replace a row
    // with a different schema tag.
    Result<bool> put_over_same_tag(Bytes key, Bytes value, const PutOptions& options) {
        KVILT_TRY(check_write("put", key, value, options.sync));
        const Expiry expiry(options);
        if (expiry.passed()) return false;
        std::vector<Bytes> arguments{value};
        if (expiry.arguments() != 0) arguments.insert(arguments.end(), {expiry.name(), expiry.count()});
        KVILT_TRY_ASSIGN(answer, put_over_same_tag_script().run(*client_, "put", prefix_.bytes, {&key, 1}, arguments));
        if (answer->reply().integer == 0) return false;
        KVILT_TRY(confirm("put", answer, options.sync));
        return true;
    }

    // Writes the batch atomically, using a script.
    Result<void> commit(const TaggedBatch& batch, Always, const WriteOptions& options) {
        constexpr const char* operation = "apply batch";
        if (batch.tag().empty() || batch.tag().find('}') != std::string::npos)
            return failure(Errc::invalid_argument, operation,
                           "the hash tag must be non-empty and without braces, as in TaggedBatch(\"ann\")");
        if (batch.empty()) return check_write(operation, "{" + batch.tag() + "}", {}, options.sync);
        std::vector<Bytes> keys;
        std::vector<Bytes> arguments;
        for (const TaggedBatch::Write& write : batch.writes()) {
            KVILT_TRY(check_write(operation, write.key, write.value, options.sync));
            keys.push_back(write.key);
            arguments.insert(arguments.end(),
                             {write.erases ? "-" : "+", write.value, write.expiry.name(), write.expiry.count()});
        }
        KVILT_TRY_ASSIGN(answer, batch_script().run(*client_, operation, prefix_.bytes, keys, arguments));
        return confirm(operation, answer, options.sync);
    }

    // ---- reading

    static constexpr bool offers(ConsistencyLevel level) noexcept {
        return level == ConsistencyLevel::standard || level == ConsistencyLevel::one;
    }

    template <class Use>
    Result<bool> read(Bytes key, ReadAt<ReadPoint> at, Use&& use) const {
        KVILT_TRY(check_level(at.level));
        const auto kind = at.level == ConsistencyLevel::one ? Request::Kind::replica_read : Request::Kind::read;
        return view(key, kind, [&](Bytes value) { use(Record{.key = key, .cell = {.value = value}}); });
    }

    // Pipelines the reads. Always reads from the primaries, regardless of the consistency level.
    template <class Use>
    Result<void> read_many(std::span<const Bytes> keys, ReadAt<ReadPoint> at, Use&& use) const {
        constexpr std::size_t keys_at_once = 512;
        KVILT_TRY(check_level(at.level));
        for (std::size_t begin = 0; begin < keys.size(); begin += keys_at_once) {
            const auto some = keys.subspan(begin, std::min(keys_at_once, keys.size() - begin));
            KVILT_TRY(view_some(some, [&](std::size_t n, Bytes value) {
                use(begin + n, Record{.key = some[n], .cell = {.value = value}});
            }));
        }
        return {};
    }

    // These two functions support copying (docs/guides/moving_data.md). write_each() applies a batch's writes
    // independently and in any order, so each key may occur only once. read_each() calls use(n, const Record&) for each
    // key that exists, with the key's deadline as the record's stamp.
    Result<void> write_each(const Batch& writes) {
        std::vector<Request> requests;
        std::vector<const LogRecord*> records;
        Result<void> valid;
        writes.for_each([&](const LogRecord& record) {
            if (valid) valid = check_write("copy", record.key(), record.value(), false);
            const Expiry expiry(options_of(record));
            const bool puts = record.kind() == RecordKind::put && !expiry.passed();
            Request& request = requests.emplace_back(
                Request{.reply_type = puts ? ReplyType::ok : ReplyType::flag, .kind = Request::Kind::write});
            CommandWriter writer = begin(request, puts ? "SET" : "DEL", record.key(), puts ? 1 + expiry.arguments() : 0,
                                         record.value().size());
            if (puts) expiry.add_to(writer.add(record.value()));
            records.push_back(&record);
        });
        KVILT_TRY(valid);
        const auto check = [&](std::size_t n, const Reply* reply) -> Result<void> {
            if (reply == nullptr) return failure(Errc::outcome_unknown, "copy", "a server did not respond");
            if (!reply->is_error()) return {};
            // Repeat the write through put() or erase(), which follow redirections, retry, and wait for replicas.
            const LogRecord& record = *records[n];
            return record.kind() == RecordKind::put ? put(record.key(), record.value(), options_of(record))
                                                    : erase(record.key(), {});
        };
        return client_->call_many(requests, check, [&](Lease& written) { return confirm("copy", written, false); });
    }
    template <class Use>
    Result<void> read_each(std::span<const Bytes> keys, Use&& use) const {
        KVILT_TRY(check_connected_here(creator_));
        std::vector<Request> requests;
        for (const Bytes key : keys) {
            begin(requests.emplace_back(Request{.reply_type = ReplyType::ttl}), "PTTL", key);
            begin(requests.emplace_back(Request{.reply_type = ReplyType::value}), "GET", key);
        }
        std::optional<std::chrono::microseconds> left;
        bool left_is_known = false;
        return client_->call_many(requests, [&](std::size_t n, const Reply* reply) -> Result<void> {
            const Bytes key = keys[n / 2];
            const bool answered = reply != nullptr && !reply->is_error();
            if (n % 2 == 0) {
                left = answered ? time_of(reply->integer) : std::nullopt;
                left_is_known = answered;
                return {};
            }
            const auto use_value = [&](Bytes value) {
                const DeadlineStamp stamp(deadline_after(left.value_or(forever)));
                use(n / 2, Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = value}});
            };
            if (answered && left_is_known) {
                if (reply->type != Reply::Type::nil) use_value(reply->text);
                return {};
            }
            KVILT_TRY_ASSIGN(present, ttl(key, {}));
            left = present;
            KVILT_TRY(view(key, Request::Kind::read, use_value));
            return {};
        });
    }

    // Calls visit(Bytes key) for each key, including collection rows, in no particular order, until it returns
    // Visit::stop. Keys that are written or erased concurrently may be missed, and other keys may be visited twice.
    template <class Visitor>
    Result<void> for_each_key(Visitor visit) const {
        KVILT_TRY(check_connected_here(creator_));
        std::vector<std::string> records; // of stores with longer prefixes
        const auto visit_own = [&](Bytes key) {
            if (prefix_.owns(key)) return visit(key);
            if (KeyPrefix::is_nested_record(key)) records.emplace_back(key);
            return Visit::more;
        };
        KVILT_TRY(KeyList(*client_, prefix_.bytes).for_each(visit_own));
        for (const std::string& record : records) {
            const std::string name = prefix_.bytes + record;
            Request request{.reply_type = ReplyType::value, .slot = slot_of(name)};
            CommandWriter(request.text, 2).add("GET").add(name);
            KVILT_TRY_ASSIGN(answer, client_->call("list keys", request));
            if (answer->reply().text == plain_layout) return prefix_.overlap_error(record);
        }
        return {};
    }

    // Always reads from the primary, regardless of the consistency level.
    Result<RemainingTtl> ttl(Bytes key, ReadAt<ReadPoint> at) const {
        KVILT_TRY(check_level(at.level));
        KVILT_TRY(check_connected_here(creator_));
        KVILT_TRY(prefix_.check_owns(key));
        Request request{.reply_type = ReplyType::ttl};
        begin(request, "PTTL", key);
        KVILT_TRY_ASSIGN(answer, client_->call("get TTL", request));
        return time_of(answer->reply().integer);
    }

    // ---- for the store, and for maps and tables

    Stats stats() const { return client_->stats(); }
    std::shared_ptr<void>& collections_in_use() noexcept { return collections_in_use_; }
    Result<void> close() { return {}; } // the destructor closes the connections

private:
    Backend(const Options& options, std::unique_ptr<Client> client)
        : prefix_{options.prefix}, replicas_min_(options.replicas_min), replicas_time_max_(options.replicas_time_max),
          value_bytes_max_(options.value_bytes_max), client_(std::move(client)) {}

    static Result<void> check_level(ConsistencyLevel level) {
        if (offers(level)) return {};
        return failure(Errc::invalid_argument, "get",
                       std::string("Redis does not support the consistency level ").append(name_of(level)) +
                           ": use standard to read from the primary, or one to read from a replica");
    }

    // Converts a PTTL reply.
    static std::optional<std::chrono::microseconds> time_of(std::int64_t milliseconds) noexcept {
        if (milliseconds == -2) return std::nullopt; // absent
        return milliseconds == -1 ? Duration(forever) : Duration(std::chrono::milliseconds(milliseconds));
    }
    static Deadline deadline_after(std::chrono::microseconds left) {
        return kvilt::detail::deadline_after(left, system_time());
    }
    static PutOptions options_of(const LogRecord& record) {
        PutOptions options;
        if (const Deadline deadline = DeadlineStamp::read(record.cell()); deadline != no_deadline)
            options.expires_at.emplace(std::chrono::microseconds(static_cast<std::int64_t>(deadline)));
        return options;
    }

    // Writes a command's name and key. `more` is the number of arguments that follow the key.
    CommandWriter begin(Request& request, Bytes command, Bytes key, std::size_t more = 0, std::size_t bytes = 0) const {
        request.text.reserve(prefix_.bytes.size() + key.size() + bytes + 128);
        CommandWriter writer(request.text, 2 + more);
        writer.add(command);
        request.slot = writer.add_key(prefix_.bytes, key);
        return writer;
    }

    Result<void> check_write(const char* operation, Bytes key, Bytes value, bool sync) const {
        KVILT_TRY(check_connected_here(creator_));
        KVILT_TRY(prefix_.check_owns(key));
        if (key.size() > key_bytes_max)
            return failure(Errc::invalid_argument, operation,
                           "the key has " + std::to_string(key.size()) + " bytes; the limit is " +
                               std::to_string(key_bytes_max));
        if (value.size() > value_bytes_max_)
            return failure(Errc::invalid_argument, operation,
                           "the value has " + std::to_string(value.size()) + " bytes; the limit is " +
                               std::to_string(value_bytes_max_));
        if (!sync || can_sync_.load(std::memory_order_relaxed)) return {};
        return check_can_sync(operation, key);
    }

    // Checks that the server supports WAITAOF. This must happen before the first synced write, because otherwise we
    // would find out only after the write had been executed, when it is too late to reject it.
    Result<void> check_can_sync(const char* operation, Bytes key) const {
        Request request{.reply_type = ReplyType::two_counts, .slot = slot_of(name_of(prefix_.bytes, key))};
        CommandWriter(request.text, 4).add("WAITAOF").add(1).add(0).add(1);
        const Result<Lease> answer = client_->call(operation, request);
        if (answer) {
            can_sync_.store(true, std::memory_order_relaxed);
            return {};
        }
        if (answer.error() != Errc::io || answer.error().os_code != 0) return std::unexpected(answer.error());
        return failure(Errc::invalid_argument, operation,
                       ".sync requires Redis 7.2 or later with \"appendonly yes\": upgrade or reconfigure the server, "
                       "or omit .sync");
    }

    Result<void> put(Bytes key, Bytes value, const PutOptions& options) {
        KVILT_TRY(check_write("put", key, value, options.sync));
        const Expiry expiry(options);
        if (expiry.passed()) return erase(key, {.sync = options.sync});
        Request request{.reply_type = ReplyType::ok, .kind = Request::Kind::write};
        CommandWriter writer = begin(request, "SET", key, 1 + expiry.arguments(), value.size());
        writer.add(value);
        expiry.add_to(writer);
        KVILT_TRY_ASSIGN(answer, client_->call("put", request));
        return confirm("put", answer, options.sync);
    }

    Result<void> erase(Bytes key, const WriteOptions& options) {
        KVILT_TRY(check_write("erase", key, {}, options.sync));
        Request request{.reply_type = ReplyType::flag, .kind = Request::Kind::write};
        begin(request, "DEL", key);
        KVILT_TRY_ASSIGN(answer, client_->call("erase", request));
        return confirm("erase", answer, options.sync);
    }

    // If `options` sets no TTL, the value keeps its current one.
    Result<bool> write_if_equal(Bytes key, std::optional<Bytes> expected, std::optional<Bytes> desired,
                                const PutOptions& options) {
        constexpr const char* operation = "compare and set";
        KVILT_TRY(check_write(operation, key, desired.value_or(Bytes()), options.sync));
        const Expiry expiry(options);
        if (expiry.passed()) desired.reset();
        if (!expected && desired) return put_if_absent(key, *desired, expiry, options.sync);
        std::vector<Bytes> arguments;
        for (const std::optional<Bytes>& value : {expected, desired}) {
            arguments.push_back(value ? "+" : "-");
            arguments.push_back(value.value_or(Bytes()));
        }
        if (!expiry.given()) arguments.push_back("KEEPTTL");
        if (expiry.arguments() != 0) arguments.insert(arguments.end(), {expiry.name(), expiry.count()});
        KVILT_TRY_ASSIGN(answer,
                         compare_and_set_script().run(*client_, operation, prefix_.bytes, {&key, 1}, arguments));
        if (answer->reply().integer == 0) return false;
        KVILT_TRY(confirm(operation, answer, options.sync));
        return true;
    }

    Result<bool> put_if_absent(Bytes key, Bytes value, const Expiry& expiry, bool sync) {
        Request request{.reply_type = ReplyType::ok_or_nil, .kind = Request::Kind::write};
        CommandWriter writer = begin(request, "SET", key, 2 + expiry.arguments(), value.size());
        writer.add(value).add("NX");
        expiry.add_to(writer);
        KVILT_TRY_ASSIGN(answer, client_->call("put if absent", request));
        if (answer->reply().type == Reply::Type::nil) return false;
        KVILT_TRY(confirm("put if absent", answer, sync));
        return true;
    }

    // Waits until `replicas_min_` replicas have the write and, if `sync` is set, until it is on the primary's disk.
    Result<void> confirm(const char* operation, Lease& written, bool sync) const {
        if (sync) {
            std::string request;
            const std::chrono::milliseconds time_max = client_->request_timeout();
            CommandWriter(request, 4).add("WAITAOF").add(1).add(0).add(std::uint64_t(time_max.count()));
            KVILT_TRY(wait(operation, written, request, ReplyType::two_counts, 1, time_max, "did not sync it in time"));
        }
        if (replicas_min_ == 0) return {};
        std::string request;
        CommandWriter(request, 3).add("WAIT").add(replicas_min_).add(std::uint64_t(replicas_time_max_.count()));
        return wait(operation, written, request, ReplyType::count, replicas_min_, replicas_time_max_,
                    "too few replicas acknowledged it in time");
    }

    // WAIT and WAITAOF cover the writes made on one connection, so they must be sent on the connection that wrote.
    Result<void> wait(const char* operation, Lease& written, Bytes request, ReplyType type, std::size_t wanted,
                      std::chrono::milliseconds time_max, const char* otherwise) const {
        const TimeLimit until(time_max + client_->request_timeout());
        if (written->exchange(request, until) != Delivery::answered)
            return failure(Errc::outcome_unknown, operation,
                           "the server accepted the write, but the connection was lost before it was confirmed",
                           written->error());
        const Reply& reply = written->reply();
        const Reply& count = reply.elements.empty() ? reply : reply.elements[0];
        if (!has_type(reply, type))
            written->abandon();
        else if (static_cast<std::uint64_t>(count.integer) >= wanted)
            return {};
        return failure(Errc::outcome_unknown, operation,
                       std::string("the primary has the write, but ")
                           .append(reply.is_error() ? "then reported: " + shown_text(reply) : otherwise));
    }

    template <class Use>
    Result<bool> view(Bytes key, Request::Kind kind, const Use& use) const {
        KVILT_TRY(check_connected_here(creator_));
        KVILT_TRY(prefix_.check_owns(key));
        Request request{.reply_type = ReplyType::value, .kind = kind};
        begin(request, "GET", key);
        KVILT_TRY_ASSIGN(answer, client_->call("get", request));
        // A replica does not redirect: it reports the keys that have left in a slot migration as absent.
        if (answer->reply().type == Reply::Type::nil)
            return kind == Request::Kind::replica_read && client_->cluster().has_slots()
                       ? view(key, Request::Kind::read, use)
                       : false;
        use(Bytes(answer->reply().text));
        return true;
    }

    template <class Use>
    Result<void> view_some(std::span<const Bytes> keys, const Use& use) const {
        KVILT_TRY(check_connected_here(creator_));
        for (const Bytes key : keys) KVILT_TRY(prefix_.check_owns(key));
        std::vector<Request> requests(keys.size(), Request{.reply_type = ReplyType::value});
        for (std::size_t n = 0; n < keys.size(); ++n) begin(requests[n], "GET", keys[n]);
        return client_->call_many(requests, [&](std::size_t n, const Reply* reply) -> Result<void> {
            if (reply == nullptr || reply->is_error()) { // the slow path redirects and retries
                KVILT_TRY(view(keys[n], Request::Kind::read, [&](Bytes value) { use(n, value); }));
            } else if (reply->type != Reply::Type::nil) {
                use(n, Bytes(reply->text));
            }
            return {};
        });
    }

    KeyPrefix prefix_; // constant once open() has returned
    const std::size_t replicas_min_;
    const std::chrono::milliseconds replicas_time_max_;
    const std::size_t value_bytes_max_;
    const std::unique_ptr<Client> client_;
    mutable std::atomic<bool> can_sync_{false};
    std::shared_ptr<void> collections_in_use_{};
    detail::CreatorProcess creator_{};
};

static_assert(kvilt::ext::Backend<Backend>);

} // namespace kvilt::inline KVILT_ABI::remote::redis::detail
