// Feeds arbitrary bytes to the Redis client's parsers, as if a server had sent them.
#include <kvilt/detail/remote/redis/reply_type.hpp>
#include <kvilt/detail/remote/redis/server_error.hpp>

#include <cstddef>
#include <cstdint>
#include <cstdio>
#include <cstdlib>
#include <string>
#include <vector>

namespace {

using namespace kvilt;
using namespace kvilt::remote::redis::detail;

constexpr std::size_t text_bytes_max = 1'000;

void expect(bool holds, const char* invariant) {
    if (holds) return;
    std::fprintf(stderr, "violated: %s\n", invariant);
    std::abort();
}

struct Size {
    std::size_t text_bytes = 0;
    std::size_t objects = 0;
};

// Checks a reply, and returns a text that differs for different replies.
std::string describe(const Reply& reply, std::size_t depth, Size& size) {
    using enum Reply::Type;
    const bool has_text = reply.type == text || reply.type == status || reply.type == error;
    expect(has_text || reply.text.empty(), "no text of an earlier reply remains");
    expect(reply.type == integer || reply.integer == 0, "no integer of an earlier reply remains");
    expect(reply.type == array || reply.elements.empty(), "no element of an earlier reply remains");
    expect(depth <= ReplyReader::depth_max, "nesting is limited");
    expect(reply.elements.capacity() <= 2 * reply.elements.size() || depth == 0, "declared sizes reserve no memory");
    size.text_bytes += reply.text.size();
    ++size.objects;
    std::string all = std::to_string(static_cast<int>(reply.type)) + " " + std::to_string(reply.integer) + " " +
                      std::to_string(reply.text.size()) + " " + reply.text + "(";
    for (const Reply& element : reply.elements) all += describe(element, depth + 1, size);
    return all + ")";
}

void check_endpoint(const remote::detail::Endpoint& endpoint) {
    expect(endpoint.host.size() <= 255 && !endpoint.host.contains('\0'), "a host can be resolved");
    expect(std::stoi(endpoint.port) >= 1 && std::stoi(endpoint.port) <= 65'535, "a port is in range");
}

void check_topology(const Reply& reply) {
    if (const auto ranges = parse_slots(reply)) {
        std::size_t slots = 0;
        for (const SlotRange& range : *ranges) {
            expect(range.first <= range.last && range.last < slot_count, "slots are in range");
            expect(!range.nodes.empty(), "each range has a primary");
            for (const SlotRange::Node& node : range.nodes) check_endpoint(node.endpoint);
            slots += range.last - range.first + 1;
        }
        expect(slots <= slot_count, "no slot is assigned twice");
    }
    if (const auto target = parse_redirection(reply)) check_endpoint(*target);
    for (const std::string& id : parse_node_ids(reply)) expect(id.size() == 40, "a node ID has 40 bytes");
    if (reply.type == Reply::Type::text) expect(!field_of(reply, "run_id").contains("\r\n"), "a field is one line");
    static_cast<void>(field_of(reply, "role"));
}

// Reads the reply as the callers of each type do, with checked access.
void check_types(const Reply& reply) {
    bool has_some_type = false;
    for (auto type = ReplyType::ok; type <= ReplyType::page_of_scan; type = ReplyType(static_cast<int>(type) + 1))
        has_some_type = has_type(reply, type) || has_some_type;
    expect(!reply.is_error() || !has_some_type, "an error is no result");
    expect(reply.is_error() || retry_action_of(reply) == RetryAction::none, "only errors are retried");
    if (reply.is_error()) expect(!server_failure("put", reply).error().subject.contains(", with args"), "no arguments");
    if (has_type(reply, ReplyType::value))
        expect(reply.type == Reply::Type::text || reply.text.empty(), "nil is empty");
    if (has_type(reply, ReplyType::two_counts)) expect(reply.elements.at(0).integer >= 0, "a count is not negative");
    const bool is_page = has_type(reply, ReplyType::page_of_scan);
    if (!is_page && !has_type(reply, ReplyType::names)) return;
    for (const Reply& name : (is_page ? reply.elements.at(1) : reply).elements)
        if (const auto key = key_of("p/", name.text))
            expect(name.text.starts_with("p/") && key->size() <= name.text.size(), "a key comes from its own prefix");
}

// Returns the descriptions of the complete replies, when the bytes arrive in pieces of this size.
std::vector<std::string> read_replies(Bytes bytes, std::size_t piece_bytes) {
    std::vector<std::string> replies;
    ReplyReader reader(text_bytes_max);
    for (std::size_t at = 0; at < bytes.size(); at += piece_bytes) {
        if (!reader.feed(bytes.substr(at, piece_bytes))) break;
        std::optional<bool> complete = reader.next();
        for (; complete == true; complete = reader.next()) {
            Size size;
            replies.push_back(describe(reader.reply(), 0, size));
            expect(size.text_bytes <= text_bytes_max, "the size of strings is limited");
            expect(size.objects <= bytes.size(), "every object has arrived");
            if (piece_bytes < bytes.size()) continue;
            check_topology(reader.reply());
            check_types(reader.reply());
        }
        if (!complete) break;
    }
    return replies;
}

} // namespace

extern "C" int LLVMFuzzerTestOneInput(const std::uint8_t* data, std::size_t size) {
    const Bytes bytes(reinterpret_cast<const char*>(data), size);
    const std::vector<std::string> replies = read_replies(bytes, size);
    if (size < ReplyReader::line_bytes_max)
        expect(read_replies(bytes, 1 + size % 7) == replies, "replies do not depend on how the network cuts them");
    return 0;
}
