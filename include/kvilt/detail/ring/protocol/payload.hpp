// Encodes and decodes the lists that messages carry in their payload.
#pragma once

#include <kvilt/core/node_id.hpp>
#include <kvilt/core/storage/record.hpp>
#include <kvilt/detail/core/coding.hpp>

#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::ring::payload {

// u32 shard | length-prefixed key | length-prefixed stamp | length-prefixed value
struct Entry {
    ShardId shard = 0;
    Bytes key{};
    Cell cell{};
};
inline void append_cell(std::string& to, ShardId shard, Bytes key, const Cell& cell) {
    coding::append(to, shard);
    coding::append_length_prefixed(to, key);
    coding::append_length_prefixed(to, cell.stamp);
    coding::append_length_prefixed(to, cell.value);
}

// u32 shard | length-prefixed key | u64 cell digest
struct KeyDigest {
    ShardId shard = 0;
    Bytes key{};
    std::uint64_t digest = 0;
};
inline void append_key_digest(std::string& to, ShardId shard, Bytes key, std::uint64_t digest) {
    coding::append(to, shard);
    coding::append_length_prefixed(to, key);
    coding::append(to, digest);
}

// Calls visit(Entry) for each entry. Returns false if the bytes are malformed.
template <class Visit>
bool for_each_cell(Bytes bytes, Visit visit) {
    coding::Reader reader(bytes);
    while (!reader.rest().empty()) {
        Entry entry;
        entry.shard = reader.fixed<ShardId>();
        entry.key = reader.length_prefixed();
        entry.cell.stamp = reader.length_prefixed();
        entry.cell.value = reader.length_prefixed();
        if (!reader.ok()) return false;
        visit(entry);
    }
    return reader.ok();
}

// Calls visit(KeyDigest) for each entry. Returns false if the bytes are malformed.
template <class Visit>
bool for_each_key_digest(Bytes bytes, Visit visit) {
    coding::Reader reader(bytes);
    while (!reader.rest().empty()) {
        KeyDigest key_digest;
        key_digest.shard = reader.fixed<ShardId>();
        key_digest.key = reader.length_prefixed();
        key_digest.digest = reader.fixed<std::uint64_t>();
        if (!reader.ok()) return false;
        visit(key_digest);
    }
    return reader.ok();
}

template <class Integer>
std::string encode_numbers(const std::vector<Integer>& list) {
    return {reinterpret_cast<const char*>(list.data()), list.size() * sizeof(Integer)};
}
template <class Integer>
std::vector<Integer> decode_numbers(Bytes bytes) {
    std::vector<Integer> list(bytes.size() / sizeof(Integer));
    if (!list.empty()) std::memcpy(list.data(), bytes.data(), list.size() * sizeof(Integer));
    return list;
}

} // namespace kvilt::inline KVILT_ABI::detail::ring::payload
