// Maps one store's keys into etcd's key space, and builds the requests that read and write them.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/remote/etcd/client.hpp>
#include <kvilt/detail/remote/etcd/deadline.hpp>
#include <kvilt/detail/remote/etcd/messages.hpp>
#include <kvilt/detail/remote/etcd/read_point.hpp>
#include <kvilt/detail/remote/etcd/transaction_request.hpp>
#include <kvilt/detail/remote/key_prefix.hpp>

#include <algorithm>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::remote::etcd {

// Normalizes a batch for an etcd transaction, which may not write a key twice. Keeps the last write to each key, and
// splits erased ranges around those keys. The batch must outlive this object.
class BatchOperations {
public:
    explicit BatchOperations(const Batch& batch) {
        batch.for_each([this](const LogRecord& record) {
            if (record.kind() != Kind::range_tombstone)
                writes_.insert_or_assign(record.key(), &record);
            else
                erase(record);
        });
        for (const Range& range : std::exchange(ranges_, {})) add_without_writes(range);
    }

    const std::map<Bytes, const LogRecord*>& writes() const noexcept { return writes_; }
    const std::vector<Range>& ranges() const noexcept { return ranges_; }

private:
    void erase(const LogRecord& record) {
        Range range{std::string(record.key()), std::nullopt};
        if (!record.value().empty()) range.to = record.value();
        if (range.empty()) return;
        writes_.erase(writes_.lower_bound(range.from), range.to ? writes_.lower_bound(*range.to) : writes_.end());
        ranges_.push_back(std::move(range));
    }

    // Adds `range` to the ranges to erase, splitting it so as to leave out the keys that the batch writes later.
    void add_without_writes(Range range) {
        for (auto write = writes_.lower_bound(range.from); write != writes_.end() && range.before_end(write->first);
             ++write) {
            Range part{range.from, std::string(write->first)};
            if (!part.empty()) ranges_.push_back(std::move(part));
            range.from = std::string(write->first) + '\0';
        }
        if (!range.empty()) ranges_.push_back(std::move(range));
    }

    std::map<Bytes, const LogRecord*> writes_{};
    std::vector<Range> ranges_{};
};

// Returns the smallest key greater than every key with this prefix.
inline std::string end_of(Bytes prefix) { return kvilt::prefix(prefix).to.value_or(std::string(no_end)); }

// Converts a non-empty range of store keys to etcd keys.
inline StoredRange stored_range(const std::string& prefix, const Range& range) {
    StoredRange stored{prefix + range.from, range.to ? prefix + *range.to : end_of(prefix)};
    if (stored.from.empty()) stored.from.push_back('\0'); // the smallest key that etcd allows
    return stored;
}

// Calls visit(StoredRange), unless the range contains no valid etcd key.
template <class Visitor>
void visit_stored(const std::string& prefix, const Range& range, Visitor visit) {
    if (range.empty()) return;
    StoredRange stored = stored_range(prefix, range);
    // Skip the range ["", "\0") of a store without a prefix, because etcd would interpret that end as `no_end`. The
    // only key in that range is the empty key.
    if (!range.to || stored.from < stored.end) visit(std::move(stored));
}

// Calls visit(StoredRange), in key order, for each part of `range` that lies in the key space `rows`. KeySpace::user
// excludes collection rows, so it yields the parts before and after them.
template <class Visitor>
void visit_parts(const std::string& prefix, const Range& range, KeySpace rows, Visitor visit) {
    const auto pass_on = [&](const Range& part) { visit_stored(prefix, part, visit); };
    if (rows == KeySpace::all) return pass_on(range);
    const std::string marker(row_marker);
    pass_on({range.from, range.to ? std::min(*range.to, marker) : marker});
    pass_on({std::max(range.from, std::string(rows_end)), range.to});
}

// Thread-safe.
class PrefixedKeys {
public:
    PrefixedKeys(const Options& options, std::unique_ptr<Client> client)
        : prefix_{options.prefix},
          clock_(options.clock == nullptr ? conflict::Expiring::system_clock() : *options.clock),
          client_(std::move(client)) {}

    // May be called only while the store is being opened.
    void set_prefix(KeyPrefix prefix) noexcept { prefix_ = std::move(prefix); }

    const std::string& prefix() const noexcept { return prefix_.bytes; }
    bool owns(Bytes key) const noexcept { return prefix_.owns(key); }
    Client& client() const noexcept { return *client_; }
    Deadline now() const { return to_us(clock_.wall_time()); }

    StoredKey stored(Bytes key) const noexcept { return {prefix(), key}; }

    Result<void> check_key(Bytes key) const {
        if (key.size() > key_bytes_max)
            return failure(Errc::invalid_argument, "use key",
                           "the key has " + std::to_string(key.size()) + " bytes; the limit is " +
                               std::to_string(key_bytes_max));
        if (!key.empty() || !prefix().empty()) [[likely]]
            return prefix_.check_owns(key);
        return failure(Errc::invalid_argument, "use key",
                       "etcd does not allow an empty key: open the store with a .prefix, or use another key");
    }

    // Builds a message with write(pbf_writer&), sends it and returns the reply. Unless `writes` is true, the request
    // may be sent more than once.
    template <class Write>
    Result<Slice> send(Method method, const char* operation, Write write, bool writes, bool needs_leader = true) const {
        std::string bytes;
        pbf_writer to(bytes);
        write(to);
        return client_->send({method, operation, Slice(std::move(bytes)), writes, needs_leader});
    }

    // ---- reading

    // Calls use(const KeyValue&) and returns true if the key exists and has not expired.
    template <class Use>
    Result<bool> find(Bytes key, RangeOptions options, const std::optional<ReadPoint>& at, Use&& use) const {
        KVILT_TRY(check_key(key));
        if (at) {
            KVILT_TRY_ASSIGN(revision, at->revision_to_read());
            options.revision = revision;
        }
        const auto write = [&](pbf_writer& to) { write_get(to, stored(key), options); };
        KVILT_TRY_ASSIGN(reply, send(Method::range, "get", write, false, !options.serializable));
        bool found = false;
        KVILT_TRY_ASSIGN(header, parse(reply.bytes(), [&](pbf_reader message) {
                             return read_get_reply(message, stored(key), [&](const KeyValue& one) {
                                 const Deadline deadline = deadline_of(one.lease);
                                 found = deadline == no_deadline || deadline > (at ? at->now : now());
                                 if (at) at->note(one, key, deadline);
                                 if (found) use(one);
                             });
                         }));
        if (at) at->note(header.revision);
        return found;
    }

    // Returns the cluster ID and the current revision.
    Result<Header> current_header() const { return client_->current_header(); }

    // Calls visit(Bytes key) for each etcd key in the range, in order, until it returns Visit::stop. Includes the keys
    // of other stores, and does not read from a snapshot.
    template <class Visitor>
    Result<void> for_each_name(const Range& range, Visitor visit) const {
        constexpr std::int64_t page_keys = 8'192;
        std::optional<StoredRange> rest;
        visit_stored(prefix(), range, [&](StoredRange all) { rest = std::move(all); });
        while (rest) {
            const auto write = [&](pbf_writer& to) { write_range(to, *rest, {.limit = page_keys, .keys_only = true}); };
            KVILT_TRY_ASSIGN(reply, send(Method::range, "list keys", write, false));
            std::vector<Bytes> names;
            KVILT_TRY_ASSIGN(page, parse(reply.bytes(), [&](pbf_reader message) {
                                 return read_page_reply(message, *rest, false,
                                                        [&](const KeyValue& one) { names.push_back(one.key); });
                             }));
            for (const Bytes name : names)
                if (visit(name.substr(prefix().size())) == Visit::stop) return {};
            if (!page.more) break;
            rest->from = std::string(names.back()) + '\0';
        }
        return {};
    }

    // ---- writing

    // Returns a lease that expires at or after the deadline. Values with the same deadline share a lease.
    Result<std::int64_t> grant_lease(Deadline deadline) const {
        const std::int64_t lease = lease_of(deadline);
        if (lease == 0) return lease;
        const auto left_s = static_cast<std::int64_t>((deadline - std::min(deadline, now())) / 1'000'000) + 1;
        const auto write = [&](pbf_writer& to) {
            to.add_int64(1, left_s);
            to.add_int64(2, lease);
        };
        auto granted = send(Method::grant_lease, "grant lease", write, false);
        if (!granted && granted.error() != Errc::exists) return std::unexpected(std::move(granted).error());
        return lease;
    }

    void add_write(TransactionRequest& request, Bytes key, std::optional<Bytes> value, std::int64_t lease) const {
        if (value)
            request.then(Operation::put, [&](pbf_writer& to) { write_put(to, stored(key), *value, lease); });
        else
            request.then(Operation::erase, [&](pbf_writer& to) { write_erase(to, stored(key)); });
    }

    // Adds a batch's writes, after granting the leases that they need.
    Result<void> add_writes(TransactionRequest& request, const BatchOperations& operations) const {
        Deadline granted = no_deadline;
        for (const auto& [key, record] : operations.writes()) {
            KVILT_TRY(check_key(key));
            const Deadline deadline = DeadlineStamp::read(record->cell());
            if (record->kind() != Kind::put || deadline <= now()) {
                add_write(request, key, std::nullopt, 0);
                continue;
            }
            if (deadline != granted) KVILT_TRY(grant_lease(deadline));
            granted = deadline;
            add_write(request, key, record->value(), lease_of(deadline));
        }
        for (const Range& range : operations.ranges()) {
            KVILT_TRY_ASSIGN(parts, own_parts(range));
            for (const Range& part : parts)
                visit_stored(prefix(), part, [&](const StoredRange& stored) {
                    request.then(Operation::erase, [&](pbf_writer& to) { write_range(to, stored); });
                });
        }
        return {};
    }

    // Returns whether the comparisons held. If they did not, calls use(n, pbf_reader) with each reply from the
    // `otherwise` branch. Fails with Errc::not_found if a lease has expired.
    template <class Use>
    Result<bool> commit(const TransactionRequest& request, Use use) const {
        auto reply = client_->send({Method::transaction, "commit", Slice(request.encode()), true});
        if (!reply) {
            if (reply.error() == Errc::conflict) return false; // see TransactionRequest
            return std::unexpected(std::move(reply).error());
        }
        const auto result = parse(reply->bytes(), [&](pbf_reader message) {
            return read_transaction_reply(message, [&](bool succeeded, std::size_t n, pbf_reader one) {
                if (!succeeded) use(n, one);
            });
        });
        if (result) return result->succeeded;
        return failure(Errc::unknown, "commit", "the reply is malformed, so the commit may have been executed");
    }

    // Commits a batch conditionally. `add` is called with the TransactionRequest and adds the comparisons. Returns
    // whether they held. Fails with Errc::conflict if one of the batch's fences is broken.
    template <class Add>
    Result<bool> commit_batch(const Batch& batch, Add add) const {
        const BatchOperations operations(batch);
        for (;;) {
            TransactionRequest request(prefix());
            add(request);
            add_fences(request, batch);
            KVILT_TRY(add_writes(request, operations));
            if (request.operation_count() == 0) return true;
            auto committed = commit(request, [](std::size_t, pbf_reader) {});
            if (committed == false) KVILT_TRY(check_fences(batch));
            if (committed || committed.error() != Errc::not_found) return committed;
        }
    }

    // Multi-key compare-and-set. Commits only if every key in `expected` has its expected value (or is absent) and, if
    // `first` is given, the first key has that deadline. Returns whether it committed. `add` supplies the writes: it
    // takes the TransactionRequest and the first key's lease ID, and returns Result<void>.
    //
    // The first request guesses the leases. If it fails, the reply contains each key's value and lease, which reveals
    // whether the value has expired. If the values match after all, the next request compares their revisions instead.
    //
    // Fails with Errc::not_found if the current value's lease or one that `add` used has expired; the caller should
    // then retry. Fails with Errc::conflict if a fence of `fenced` is broken.
    template <class List, class Add>
    Result<bool> commit_if(const List& expected, std::optional<Deadline> first, const Batch& fenced, Add add) const {
        const std::int64_t usual_lease = first && *first != no_deadline ? lease_of(*first) : 0;
        std::vector<KeyValue> present; // only the revisions and leases
        for (;;) {
            TransactionRequest request(prefix());
            for (std::size_t n = 0; n < expected.size(); ++n) {
                const auto& [key, value] = expected[n];
                const auto compare = [&](Target target, std::int64_t wanted) {
                    request.compare([&](pbf_writer& to) { write_comparison(to, stored(key), target, wanted); });
                };
                if (!present.empty()) {
                    compare(Target::changed_at, present[n].changed_at);
                } else if (!value) {
                    compare(Target::changed_at, 0); // the key must be absent
                } else {
                    request.compare([&](pbf_writer& to) { write_comparison(to, stored(key), *value); });
                    compare(Target::lease, usual_lease);
                }
                request.otherwise(Operation::get, [&](pbf_writer& to) { write_get(to, stored(key)); });
            }
            add_fences(request, fenced);
            KVILT_TRY(add(request, present.empty() ? usual_lease : present.front().lease));
            present.assign(expected.size(), {});
            bool same = true;
            std::size_t read = 0;
            const auto take = [&](std::size_t n, pbf_reader message) {
                require(n < expected.size());
                same = read_expected(message, expected[n], n == 0 ? first : std::nullopt, present[n]) && same;
                ++read;
            };
            auto committed = commit(request, take);
            if (!committed || *committed) return committed;
            if (read != expected.size())
                // A nested request has no `otherwise` branch to read the keys when it fails, so read them separately.
                KVILT_TRY(get_all(expected, take));
            if (!same) return false;
            KVILT_TRY(check_fences(fenced));
        }
    }

private:
    // Returns the parts of a range that may be erased. It skips the keys of other stores that use KeyLayout::terminated
    // and whose prefixes start with ours. Fails with Errc::incompatible if the range contains a store that uses
    // KeyLayout::plain, because its keys are indistinguishable from ours.
    Result<std::vector<Range>> own_parts(const Range& range) const {
        const bool is_within_rows = is_row_key(range.from) && range.to && *range.to <= rows_end;
        if (!prefix_.shared || is_within_rows) return std::vector<Range>{range};
        std::vector<Range> parts;
        std::optional<std::string> from = range.from; // the start of the next part
        while (from) {
            std::optional<std::string> foreign;
            KVILT_TRY(for_each_name({*from, range.to}, [&](Bytes key) {
                if (!owns(key) || nested_prefix_of(key)) foreign = key;
                return foreign ? Visit::stop : Visit::more;
            }));
            if (!foreign) break;
            KVILT_TRY_ASSIGN(skipped, keys_to_skip(*foreign));
            parts.push_back({std::move(*from), std::move(skipped.from)});
            from = std::move(skipped.to);
        }
        if (from) parts.push_back({std::move(*from), range.to});
        return parts;
    }

    // Returns the range to skip around `key`, which belongs to another store or is our layout record.
    Result<Range> keys_to_skip(Bytes key) const {
        // Check for a key that was written by a store whose prefix is shorter than ours.
        for (const Bytes word : {prefix_terminator, layout_key})
            if (const std::size_t bytes = prefix_.completed_bytes(word, key); bytes != 0)
                return kvilt::prefix(key.substr(0, bytes));
        if (const std::size_t at = key.find(reserved_word); at != Bytes::npos)
            return kvilt::prefix(key.substr(0, at + reserved_word.size()));
        const Range only_this = between(key, key);
        if (key == layout_key) return only_this;
        const std::string longer = prefix() + std::string(nested_prefix_of(key).value_or(key));
        const auto write = [&](pbf_writer& to) { write_get(to, {longer, layout_key}); };
        KVILT_TRY_ASSIGN(reply, send(Method::range, "erase range", write, false));
        bool terminated = false;
        KVILT_TRY(parse(reply.bytes(), [&](pbf_reader message) {
            return read_get_reply(message, {longer, layout_key},
                                  [&](const KeyValue& one) { terminated = one.value == terminated_layout; });
        }));
        if (terminated) return only_this;
        return failure(Errc::incompatible, "erase range",
                       "the range contains the store with the prefix \"" + longer +
                           "\": erase smaller ranges, or open this store with .key_layout = KeyLayout::plain to "
                           "erase the keys of both");
    }

    void add_fences(TransactionRequest& request, const Batch& batch) const {
        for (const auto& fence : batch.fences())
            request.compare([&](pbf_writer& to) {
                if (fence->value)
                    write_comparison(to, stored(fence->key), Bytes(*fence->value));
                else
                    write_comparison(to, stored(fence->key), Target::changed_at, 0); // the key must be absent
            });
    }

    // A transaction's reply does not say which comparison failed, so this reads the fences' keys to find out.
    Result<void> check_fences(const Batch& batch) const {
        for (const auto& fence : batch.fences()) {
            std::optional<std::string> present;
            KVILT_TRY(find(fence->key, {}, std::nullopt, [&](const KeyValue& one) { present = one.value; }));
            if (present != fence->value) fence->broken.store(true);
        }
        return batch.check_fences();
    }

    // Calls use(n, pbf_reader) with the reply for each key.
    template <class List, class Use>
    Result<void> get_all(const List& expected, Use use) const {
        const auto write = [&](pbf_writer& to) {
            for (const auto& [key, value] : expected) {
                const StoredKey wanted = stored(key);
                add_operation(to, Operation::get, [&](pbf_writer& get) { write_get(get, wanted); });
            }
        };
        KVILT_TRY_ASSIGN(reply, send(Method::transaction, "commit", write, false));
        KVILT_TRY(
            parse(reply.bytes(), [&](pbf_reader message) { return read_gets_reply(message, expected.size(), use); }));
        return {};
    }

    // Parses one key's current state into `present`, and returns whether it matches `expected`.
    template <class Expected>
    bool read_expected(pbf_reader message, const Expected& expected, std::optional<Deadline> wanted,
                       KeyValue& present) const {
        const auto& [key, value] = expected;
        bool same = !value;
        read_get_reply(message, stored(key), [&](const KeyValue& one) {
            const Deadline deadline = deadline_of(one.lease);
            const bool expired = deadline <= now();
            present.changed_at = one.changed_at;
            present.lease = expired ? 0 : one.lease;
            same = expired ? !value : value && *value == one.value && (!wanted || *wanted == deadline);
        });
        return same;
    }

    KeyPrefix prefix_;
    const Clock& clock_;
    std::unique_ptr<Client> client_;
};

} // namespace kvilt::remote::etcd
