// Feeds arbitrary bytes to every decoder of the etcd client, as if a server had sent them.
#include <kvilt/detail/remote/etcd/change_feed.hpp>
#include <kvilt/detail/remote/etcd/deadline.hpp>
#include <kvilt/detail/remote/etcd/errors.hpp>
#include <kvilt/detail/remote/etcd/members.hpp>
#include <kvilt/detail/remote/etcd/messages.hpp>

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <optional>
#include <string>

namespace {

using namespace kvilt;
using namespace kvilt::remote::etcd::detail;

void expect(bool holds, const char* invariant) {
    if (holds) return;
    std::fprintf(stderr, "violated: %s\n", invariant);
    std::abort();
}

// Decodes `message`. A decoder either succeeds or reports corruption.
template <class Read>
auto decode(Bytes message, Read read) {
    auto result = parse(message, read);
    expect(result.ok() || result.error() == Errc::corruption, "a malformed reply is corruption");
    return result;
}

void check_pair(const KeyValue& one, Bytes message) {
    for (const Bytes part : {one.key, one.value})
        expect(part.empty() || (part.data() >= message.data() && part.end() <= message.end()), "views are in bounds");
    expect(one.changed_at >= 0 && one.changed_at + 1 > one.changed_at, "a revision has a successor");
    const Deadline deadline = deadline_of(one.lease);
    expect(deadline == no_deadline || lease_of(deadline) == one.lease, "a deadline belongs to exactly one lease");
}

void check_reads(Bytes message) {
    const auto read_get = [&](pbf_reader reply) {
        int found = 0;
        return read_get_reply(reply, {"p/", "a"}, [&](const KeyValue& one) {
            check_pair(one, message);
            expect(one.key == "p/a" && ++found == 1, "a get returns its own key, at most once");
        });
    };
    static_cast<void>(decode(message, read_get));

    for (const bool descending : {false, true}) {
        std::optional<Bytes> last;
        const auto page = decode(message, [&](pbf_reader reply) {
            return read_page_reply(reply, {"p/", "p0"}, descending, [&](const KeyValue& one) {
                check_pair(one, message);
                expect(one.key.starts_with("p/"), "a scan stays within its prefix");
                expect(!last || (one.key != *last && (one.key < *last) == descending), "a scan is ordered");
                last = one.key;
            });
        });
        expect(!page || !page->more || last, "paging makes progress");
    }

    std::size_t gets = 0;
    const auto both = decode(message, [&](pbf_reader reply) {
        return read_gets_reply(reply, 2, [&](std::size_t n, pbf_reader one) {
            expect(n == gets++ && n < 2, "replies are numbered like their requests");
            read_get(one);
        });
    });
    expect(!both || gets == 2, "no key is taken for absent because its reply is missing");
}

void check_watch(Bytes message) {
    constexpr Revision seen = 5;
    Revision last = seen + 1;
    const auto reply = decode(message, [&](pbf_reader reader) {
        return read_watch_reply(reader, "p/", seen, [&](const WatchEvent& event) {
            check_pair(event.pair, message);
            if (event.previous) check_pair(*event.previous, message);
            expect(event.pair.key.starts_with("p/"), "a feed stays within its prefix");
            expect(event.pair.changed_at >= last, "a feed never goes back");
            last = event.pair.changed_at;
        });
    });
    if (!reply) return;
    expect(reply->header.revision >= 0, "a revision is not negative");
    if (outcome_of(GRPC_STATUS_UNKNOWN, reply->reason) == Outcome::refused)
        expect(rejection("follow store", reply->reason).error() != Errc::outcome_unknown, "a refusal is definite");
}

void check_cluster(Bytes message) {
    static_cast<void>(decode(message, read_reply_header));
    static_cast<void>(decode(message, read_leader));
    static_cast<void>(decode(message, read_erased_count));
    std::size_t key_bytes = 0;
    const auto count = [&](Bytes key) { key_bytes += 2 + key.size(); };
    static_cast<void>(decode(message, [&](pbf_reader reply) { return read_lease_reply(reply, count); }));
    expect(key_bytes <= message.size(), "every key of a lease has arrived");
    if (const auto token = decode(message, read_token))
        expect(!token->contains('\n') && !token->contains('\0'), "a token is valid as metadata");
    const auto list = decode(message, read_member_list);
    if (!list) return;
    expect(!are_twins(*list, *list), "a server is not its own twin");
    for (const bool tls : {false, true}) {
        const auto endpoints = other_members(*list, "10.0.0.1:2379", tls);
        expect(endpoints.size() <= 256, "the number of channels is limited");
        for (const std::string& text : endpoints) {
            const auto endpoint = remote::detail::Endpoint::parse(text);
            expect(endpoint && !is_loopback(endpoint->host), "a discovered endpoint is valid, and not this machine");
        }
    }
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const Bytes message(reinterpret_cast<const char*>(data), size);
    check_reads(message);
    check_watch(message);
    check_cluster(message);
    if (const auto position = remote::etcd::detail::ChangeFeed::decode(message))
        expect(remote::etcd::detail::ChangeFeed::encode(*position) == message, "a position has one encoding");
    return 0;
}
