// Encodes and decodes the etcd messages that kvilt uses. Field numbers come from etcd's rpc.proto and kv.proto, and
// have not changed since version 3.3.
// docs/decisions/0039-talk-to-etcd-without-generated-code.md
#pragma once

#include <kvilt/core/bytes.hpp>
#include <kvilt/core/result.hpp>
#include <kvilt/detail/remote/namespaces.hpp>

#include <cstdint>
#include <optional>
#include <protozero/pbf_reader.hpp>
#include <protozero/pbf_writer.hpp>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

using protozero::pbf_reader;
using protozero::pbf_writer;

// A revision numbers a cluster's transactions, starting at 1. In a request, 0 means the current revision.
using Revision = std::int64_t;

// An etcd key: the store's prefix followed by the user's key.
struct StoredKey {
    Bytes prefix{};
    Bytes key{};

    bool is(Bytes name) const noexcept { return name.starts_with(prefix) && name.substr(prefix.size()) == key; }
};

// A range of etcd keys. `end` is exclusive; if it is empty, the range is the single key `from`.
struct StoredRange {
    std::string from{};
    std::string end{};
};

// When used as StoredRange::end, this selects every key from `from` onwards.
inline constexpr Bytes no_end("\0", 1);

struct KeyValue {
    Bytes key{};
    Bytes value{};
    Revision changed_at = 0; // `mod_revision`
    std::int64_t lease = 0;
    std::int64_t version = 0; // the number of writes since the key was created
};

// Rejects a reply that is well-formed but makes no sense for its request. Call it only within parse().
inline void require(bool holds) {
    if (!holds) throw protozero::exception();
}

inline Revision read_revision(pbf_reader& message) {
    const Revision revision = message.get_int64();
    require(revision >= 0 && revision < Revision{1} << 62); // so that no later revision overflows
    return revision;
}

// These helpers combine a field number with its expected wire type, because a corrupt message may use another type.
constexpr std::uint32_t text(protozero::pbf_tag_type number) noexcept {
    return protozero::tag_and_type(number, protozero::pbf_wire_type::length_delimited);
}
constexpr std::uint32_t integer(protozero::pbf_tag_type number) noexcept {
    return protozero::tag_and_type(number, protozero::pbf_wire_type::varint);
}

inline Bytes to_bytes(protozero::data_view view) noexcept { return {view.data(), view.size()}; }

inline KeyValue read_key_value(pbf_reader message) {
    KeyValue one;
    while (message.next()) {
        switch (message.tag_and_type()) {
        case text(1):
            one.key = to_bytes(message.get_view());
            break;
        case integer(3):
            one.changed_at = read_revision(message);
            break;
        case integer(4):
            one.version = message.get_int64();
            break;
        case text(5):
            one.value = to_bytes(message.get_view());
            break;
        case integer(6):
            one.lease = message.get_int64();
            break;
        default:
            message.skip();
        }
    }
    return one;
}

// The response header: which server answered, and at which revision.
struct Header {
    std::uint64_t cluster = 0;
    Revision revision = 0;
    std::uint64_t member = 0;
};
inline Header read_header(pbf_reader message) {
    Header header;
    while (message.next()) {
        switch (message.tag_and_type()) {
        case integer(1):
            header.cluster = message.get_uint64();
            break;
        case integer(2):
            header.member = message.get_uint64();
            break;
        case integer(3):
            header.revision = read_revision(message);
            break;
        default:
            message.skip();
        }
    }
    return header;
}

// ---- requests: each function writes one message

struct RangeOptions {
    std::int64_t limit = 0;
    Revision revision = 0;
    bool descending = false;
    bool serializable = false; // one member answers without consulting the others
    bool keys_only = false;
    bool count_only = false;
};

inline void write_range_options(pbf_writer& to, const RangeOptions& options) {
    if (options.limit != 0) to.add_int64(3, options.limit);
    if (options.revision != 0) to.add_int64(4, options.revision);
    if (options.descending) to.add_enum(5, 2);
    if (options.serializable) to.add_bool(7, true);
    if (options.keys_only) to.add_bool(8, true);
    if (options.count_only) to.add_bool(9, true);
}
inline void write_get(pbf_writer& to, const StoredKey& key, const RangeOptions& options = {}) {
    to.add_bytes_vectored(1, key.prefix, key.key);
    write_range_options(to, options);
}
inline void write_range(pbf_writer& to, const StoredRange& range, const RangeOptions& options = {}) {
    to.add_bytes(1, range.from);
    if (!range.end.empty()) to.add_bytes(2, range.end);
    write_range_options(to, options);
}

inline void write_put(pbf_writer& to, const StoredKey& key, Bytes value, std::int64_t lease) {
    to.add_bytes_vectored(1, key.prefix, key.key);
    to.add_bytes(2, value.data(), value.size());
    if (lease != 0) to.add_int64(3, lease);
}

// Writes a put that leaves the key attached to its lease. The key must exist.
inline void write_put_in_lease(pbf_writer& to, const StoredKey& key, Bytes value) {
    write_put(to, key, value, 0);
    to.add_bool(6, true); // `ignore_lease`
}

inline void write_erase(pbf_writer& to, const StoredKey& key) { to.add_bytes_vectored(1, key.prefix, key.key); }

// The property of a key that a transaction compares.
enum class Target : std::uint8_t { created_at = 1, changed_at = 2, value = 3, lease = 4 };

// Compares a numeric property of the key with `wanted`. An absent key has a created_at and changed_at of 0.
inline void write_comparison(pbf_writer& to, const StoredKey& key, Target target, std::int64_t wanted) {
    to.add_enum(2, static_cast<std::int32_t>(target));
    to.add_bytes_vectored(3, key.prefix, key.key);
    to.add_int64(target == Target::lease ? 8 : static_cast<protozero::pbf_tag_type>(target) + 4, wanted);
}

enum class Relation : std::uint8_t { equal = 0, greater = 1, less = 2 };

// Checks that the key exists, and that its value has this relation to `value`.
inline void write_comparison(pbf_writer& to, const StoredKey& key, Bytes value, Relation relation = Relation::equal) {
    if (relation != Relation::equal) to.add_enum(1, static_cast<std::int32_t>(relation));
    to.add_enum(2, static_cast<std::int32_t>(Target::value));
    to.add_bytes_vectored(3, key.prefix, key.key);
    to.add_bytes(7, value.data(), value.size());
}

// Writes a comparison that holds if the property `target` of every key in the range is less than `bound`. It also holds
// if the range has no keys.
inline void write_bound(pbf_writer& to, const StoredRange& range, Target target, std::int64_t bound) {
    to.add_enum(1, static_cast<std::int32_t>(Relation::less));
    to.add_enum(2, static_cast<std::int32_t>(target));
    to.add_bytes(3, range.from);
    to.add_int64(static_cast<protozero::pbf_tag_type>(target) + 4, bound);
    if (!range.end.empty()) to.add_bytes(64, range.end);
}

// An operation in a transaction. A nested transaction counts as one operation.
enum class Operation : std::uint8_t { get = 1, put = 2, erase = 3, transaction = 4 };

// These add a comparison, a success operation or a failure operation to a transaction. `write` fills in the message.
template <class Write>
void add_comparison(pbf_writer& transaction, Write write) {
    pbf_writer comparison(transaction, 1);
    write(comparison);
}
template <class Write>
void add_operation(pbf_writer& transaction, Operation kind, Write write) {
    pbf_writer operation(transaction, 2);
    pbf_writer message(operation, static_cast<protozero::pbf_tag_type>(kind));
    write(message);
}
template <class Write>
void add_otherwise(pbf_writer& transaction, Operation kind, Write write) {
    pbf_writer operation(transaction, 3);
    pbf_writer message(operation, static_cast<protozero::pbf_tag_type>(kind));
    write(message);
}

// ---- replies: call these functions within parse()

// Every reply has a header.
inline Header read_reply_header(pbf_reader message) {
    require(message.next(1, protozero::pbf_wire_type::length_delimited));
    return read_header(message.get_message());
}

// Calls use() with each key in a reply to LeaseTimeToLive, and returns the seconds that the lease has left.
std::int64_t read_lease_reply(pbf_reader message, auto use) {
    for (pbf_reader keys = message; keys.next(5, protozero::pbf_wire_type::length_delimited);) use(keys.get_string());
    return message.next(3, protozero::pbf_wire_type::varint) ? message.get_int64() : 0;
}

// Returns the ID of the leader in a reply to Status, or 0.
inline std::uint64_t read_leader(pbf_reader message) {
    return message.next(4, protozero::pbf_wire_type::varint) ? message.get_uint64() : 0;
}

// Returns the token from an Authenticate reply. It must be printable, because it is sent back as HTTP metadata.
inline std::string read_token(pbf_reader message) {
    std::string token = message.next(2, protozero::pbf_wire_type::length_delimited) ? message.get_string() : "";
    for (const char one : token) require(one >= ' ' && one <= '~');
    return token;
}

// Returns the number of erased keys in a reply to DeleteRange.
inline std::int64_t read_erased_count(pbf_reader message) {
    return message.next(2, protozero::pbf_wire_type::varint) ? message.get_int64() : 0;
}

struct Member {
    std::uint64_t id = 0;
    std::vector<std::string> client_urls{};
    bool is_learner = false;
};
struct MemberList {
    Header header{};
    std::vector<Member> members{};
};
inline MemberList read_member_list(pbf_reader message) {
    constexpr std::size_t count_max = 64; // members, and URLs per member; etcd recommends at most 7 members
    MemberList list{.header = read_reply_header(message)};
    while (list.members.size() < count_max && message.next(2, protozero::pbf_wire_type::length_delimited)) {
        Member& member = list.members.emplace_back();
        for (pbf_reader fields = message.get_message(); fields.next();) {
            if (fields.tag_and_type() == integer(1))
                member.id = fields.get_uint64();
            else if (fields.tag_and_type() == text(4) && member.client_urls.size() < count_max)
                member.client_urls.push_back(fields.get_string());
            else if (fields.tag_and_type() == integer(5))
                member.is_learner = fields.get_uint64() != 0;
            else
                fields.skip();
        }
    }
    return list;
}

// read_range_reply() calls use(const KeyValue&) for each entry in the reply.
struct RangeReply {
    Header header{};
    bool more = false;
    std::int64_t count = 0;
};
template <class Use>
RangeReply read_range_reply(pbf_reader message, Use&& use) {
    RangeReply reply;
    while (message.next()) {
        switch (message.tag_and_type()) {
        case text(1):
            reply.header = read_header(message.get_message());
            break;
        case text(2):
            use(read_key_value(message.get_message()));
            break;
        case integer(3):
            reply.more = message.get_uint64() != 0;
            break;
        case integer(4):
            reply.count = message.get_int64();
            break;
        default:
            message.skip();
        }
    }
    return reply;
}

// Like read_range_reply(), for a single key. Calls `use` at most once, and only with that key.
template <class Use>
Header read_get_reply(pbf_reader message, const StoredKey& key, Use&& use) {
    std::optional<KeyValue> found;
    const RangeReply reply = read_range_reply(message, [&](const KeyValue& one) {
        require(!found && key.is(one.key));
        found = one;
    });
    if (found) use(*found);
    return reply.header;
}

// Like read_range_reply(), for one page of a range. Checks that the keys are in range and in order, and that a page
// with `more` set is not empty, so that paging always makes progress.
template <class Use>
RangeReply read_page_reply(pbf_reader message, const StoredRange& range, bool descending, Use&& use) {
    std::optional<Bytes> last;
    const RangeReply reply = read_range_reply(message, [&](const KeyValue& one) {
        require(one.key >= range.from && (range.end == no_end || one.key < range.end));
        require(!last || (descending ? one.key < *last : one.key > *last));
        last = one.key;
        use(one);
    });
    require(last || !reply.more);
    return reply;
}

// read_transaction_reply() calls use(succeeded, n, pbf_reader) with the reply to the nth executed operation.
struct TransactionReply {
    bool succeeded = false;
    std::size_t operations = 0;
};
template <class Use>
TransactionReply read_transaction_reply(pbf_reader message, Use&& use) {
    TransactionReply reply;
    while (message.next()) {
        switch (message.tag_and_type()) {
        case integer(2):
            reply.succeeded = message.get_uint64() != 0;
            break;
        case text(3): {
            pbf_reader operation = message.get_message();
            require(operation.next() && operation.wire_type() == protozero::pbf_wire_type::length_delimited);
            use(reply.succeeded, reply.operations++, operation.get_message());
            break;
        }
        default:
            message.skip();
        }
    }
    return reply;
}

// Reads the reply to a transaction of `count` gets, calling use(n, pbf_reader) exactly once for each.
template <class Use>
TransactionReply read_gets_reply(pbf_reader message, std::size_t count, Use&& use) {
    const TransactionReply reply = read_transaction_reply(message, [&](bool, std::size_t n, pbf_reader one) {
        require(n < count);
        use(n, one);
    });
    require(reply.operations == count);
    return reply;
}

struct WatchEvent {
    KeyValue pair{};
    bool erased = false;
    std::optional<KeyValue> previous{}; // absent if the key is new, or if etcd has compacted its previous version
};
inline WatchEvent read_watch_event(pbf_reader message) {
    WatchEvent event;
    while (message.next()) {
        if (message.tag_and_type() == integer(1))
            event.erased = message.get_enum() == 1;
        else if (message.tag_and_type() == text(2))
            event.pair = read_key_value(message.get_message());
        else if (message.tag_and_type() == text(3))
            event.previous = read_key_value(message.get_message());
        else
            message.skip();
    }
    return event;
}

// One message from a watch stream. read_watch_reply() calls use(const WatchEvent&) for each event in it. It first
// checks that the event's key starts with `prefix`, and that its revision is greater than `seen` and not less than the
// previous event's.
struct WatchReply {
    Header header{};
    bool created = false;
    bool canceled = false;
    Revision compacted = 0; // etcd has discarded the changes before this revision
    std::string reason{};   // why the watch was canceled
};
template <class Use>
WatchReply read_watch_reply(pbf_reader message, Bytes prefix, Revision seen, Use&& use) {
    WatchReply reply;
    Revision least = seen + 1;
    while (message.next()) {
        switch (message.tag_and_type()) {
        case text(1):
            reply.header = read_header(message.get_message());
            break;
        case integer(3):
            reply.created = message.get_uint64() != 0;
            break;
        case integer(4):
            reply.canceled = message.get_uint64() != 0;
            break;
        case integer(5):
            reply.compacted = message.get_int64();
            break;
        case text(6):
            reply.reason = message.get_string();
            break;
        case text(11): {
            const WatchEvent event = read_watch_event(message.get_message());
            require(event.pair.key.starts_with(prefix) && event.pair.changed_at >= least);
            least = event.pair.changed_at;
            use(event);
            break;
        }
        default:
            message.skip();
        }
    }
    return reply;
}

// Calls read(pbf_reader) on a message. Fails with Errc::corruption if the message is malformed.
template <class Read>
auto parse(Bytes message, Read&& read) -> Result<decltype(read(pbf_reader()))> {
    try {
        return read(pbf_reader(message.data(), message.size()));
    } catch (const protozero::exception&) {
        return failure(Errc::corruption, "read reply", "the server's reply is not a valid etcd protocol message");
    }
}

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
