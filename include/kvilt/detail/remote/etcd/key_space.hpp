// Maps one store's keys into etcd's key space.
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/remote/etcd/client.hpp>
#include <kvilt/detail/remote/etcd/deadline.hpp>
#include <kvilt/detail/remote/etcd/messages.hpp>
#include <kvilt/detail/remote/key_prefix.hpp>

#include <algorithm>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

// Returns the smallest key greater than every key with this prefix.
inline std::string end_of(Bytes prefix) { return kvilt::prefix(prefix).to.value_or(std::string(no_end)); }

// Converts a non-empty range of store keys to etcd keys.
inline StoredRange stored_range(const std::string& prefix, const Range& range) {
    StoredRange stored{prefix + range.from, range.to ? prefix + *range.to : end_of(prefix)};
    if (stored.from.empty()) stored.from.push_back('\0'); // the smallest key that etcd allows
    return stored;
}

// Returns nothing if the range contains no valid etcd key.
inline std::optional<StoredRange> stored_part(const std::string& prefix, const Range& range) {
    if (range.empty()) return std::nullopt;
    StoredRange stored = stored_range(prefix, range);
    // Skip the range ["", "\0") of a store without a prefix, because etcd would interpret that end as `no_end`. The
    // only key in that range is the empty key.
    if (range.to && stored.from >= stored.end) return std::nullopt;
    return stored;
}

// The prefix of the hidden keys of change feeds, DeadlineLease and TimeKey. They cannot collide with row keys, in
// which the second 0xFF would have to be followed by an eight-byte collection number.
inline constexpr Bytes marker_prefix{"\xffkvilt:m\xff"
                                     "f"};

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

    // Returns whether reads show this entry of the store's range. Fails if it reveals a store whose keys mix with ours.
    Result<bool> shows(const KeyValue& one) const {
        const Bytes key = one.key.substr(prefix().size());
        if (owns(key)) return !key.starts_with(marker_prefix);
        if (KeyPrefix::is_nested_record(key) && one.value == plain_layout) return prefix_.overlap_error(key);
        return false;
    }

    // Reads one page of the range, and calls use(const KeyValue&) for each etcd key in it.
    template <class Use>
    Result<RangeReply> read_page(const StoredRange& range, const RangeOptions& options, Use use) const {
        const auto write = [&](pbf_writer& to) { write_range(to, range, options); };
        KVILT_TRY_ASSIGN(reply, send(Method::range, "scan", write, false));
        return parse(reply.bytes(),
                     [&](pbf_reader message) { return read_page_reply(message, range, options.descending, use); });
    }

    // Calls visit(const KeyValue&), which returns a Visit, for each etcd key in the range, in order. Pages
    // start at `options.limit` entries, and then adapt to the size of the entries.
    template <class Visitor>
    Result<void> for_each(StoredRange rest, RangeOptions options, Visitor visit) const {
        for (bool more = true; more;) {
            std::string last;
            std::size_t bytes = 1;
            KVILT_TRY_ASSIGN(page, read_page(rest, options, [&](const KeyValue& one) {
                                 last = one.key;
                                 bytes += one.key.size() + one.value.size();
                                 more = more && visit(one) == Visit::more;
                             }));
            more = more && page.more;
            const auto fitting = options.limit * static_cast<std::int64_t>(512_KiB) / static_cast<std::int64_t>(bytes);
            options.limit = std::clamp<std::int64_t>(fitting, 16, 8'192);
            rest.from = last + '\0';
        }
        return {};
    }

    // Returns the cluster ID and the current revision.
    Result<Header> current_header() const { return client_->current_header(); }

    // Calls visit(Bytes key) for each etcd key in the range, in order, until it returns Visit::stop. Includes the keys
    // of other stores, and does not read from a snapshot.
    template <class Visitor>
    Result<void> for_each_name(const Range& range, Visitor visit) const {
        const std::optional<StoredRange> names = stored_part(prefix(), range);
        if (!names) return {};
        return for_each(*names, {.limit = 8'192, .keys_only = true},
                        [&](const KeyValue& one) { return visit(one.key.substr(prefix().size())); });
    }

    // ---- writing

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

private:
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

    KeyPrefix prefix_;
    const Clock& clock_;
    std::unique_ptr<Client> client_;
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
