// Compares kvilt's slots with the Redis documentation and, if Redis is installed, with a real server.
#include <kvilt/core/storage/checksum.hpp>
#include <kvilt/partition/redis_slots.hpp>

#include <doctest/doctest.h>

#include "../../remote/redis/redis_servers.hpp"
#include "../seed.hpp"

using namespace kvilt;
using namespace kvilt::ext;
using partition::detail::crc16;
using partition::detail::hash_tag;
namespace {

ShardId slot_of(Bytes key) { return partition::RedisSlots::Map({}).shard_of(key); }

// The first line of the answer to CLUSTER KEYSLOT.
std::string ask_for_slot(const ServerAddress& server, const std::string& key) {
    const std::string command = "*3\r\n$7\r\nCLUSTER\r\n$7\r\nKEYSLOT\r\n$" + std::to_string(key.size()) + "\r\n";
    const auto is_whole = [](const std::string& answer) { return answer.ends_with("\r\n"); };
    return request(server, command + key + "\r\n", is_whole);
}

// Random bytes with many braces, so that all forms of hash tags occur. A key is never only a tag.
std::string random_key(std::uint64_t n) {
    std::string key;
    const std::uint64_t size = mix(seed(), 2 * n) % 24;
    for (std::uint64_t at = 0; at < size; ++at) {
        const std::uint64_t draw = mix(mix(seed(), 2 * n + 1), at);
        key.push_back(draw % 5 == 0 ? '{' : draw % 5 == 1 ? '}' : static_cast<char>(draw >> 32));
    }
    return key;
}

} // namespace

TEST_CASE("the checksum is CRC-16/XMODEM") {
    CHECK(crc16("123456789") == 0x31c3);
    CHECK(crc16("") == 0);
    CHECK(crc16("A") == 0x58e5);
}

TEST_CASE("hash tags follow the Redis Cluster specification") {
    CHECK(hash_tag("{user1000}.following") == "user1000");
    CHECK(hash_tag("{user1000}.followers") == "user1000");
    CHECK(hash_tag("foo{}{bar}") == "foo{}{bar}"); // the first pair is empty
    CHECK(hash_tag("foo{{bar}}zap") == "{bar");
    CHECK(hash_tag("foo{bar}{zap}") == "bar");
    CHECK(hash_tag("foo{bar") == "foo{bar");
    CHECK(hash_tag("foo}bar{") == "foo}bar{");
    CHECK(hash_tag("}{a}") == "a");
    CHECK(hash_tag("") == "");
}

TEST_CASE("keys are in the same slots as in Redis") {
    CHECK(slot_of("foo") == 12182);
    CHECK(slot_of("bar") == 5061);
    CHECK(slot_of("hello") == 866);
    CHECK(slot_of("somekey") == 11058);
    CHECK(slot_of("foo{hash_tag}") == 2515);
    CHECK(slot_of("bar{hash_tag}") == 2515);
    CHECK(slot_of("123456789") == 12739);
    CHECK(slot_of("{user1000}.following") == slot_of("{user1000}.followers"));
}

TEST_CASE("three nodes own the same ranges of slots that redis-cli assigns") {
    const partition::RedisSlots::Map map({});
    const std::pair<ShardId, ShardId> runs[] = {{0, 5460}, {5461, 10922}, {10923, 16383}};
    for (std::uint32_t node = 0; node < 3; ++node)
        for (ShardId slot = runs[node].first; slot <= runs[node].second; ++slot)
            REQUIRE(map.owner(slot) == NodeId{node});
}

TEST_CASE("a real server puts random and tagged keys into the same slots") {
    MESSAGE("KVILT_SEED=", seed());
    if (!RedisServers::installed()) return;
    const RedisServers servers({.masters = 1, .replicas = 0});
    std::size_t tagged = 0;
    for (std::uint64_t n = 0; n < 1000; ++n) {
        const std::string key = random_key(n);
        tagged += hash_tag(key) != key;
        REQUIRE(ask_for_slot(servers.address(0), key) == ":" + std::to_string(slot_of(key)) + "\r\n");
    }
    CHECK(tagged > 100);
    MESSAGE("1000 keys agree, ", tagged, " of them with a tag");
}
