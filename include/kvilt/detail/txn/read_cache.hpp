// Remembers what a transaction has read from a remote or replicated store, where reading a key again is expensive.
#pragma once

#include <kvilt/detail/backend/operations.hpp>

#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// All calls must pass the same snapshot, whose values never change. Not thread-safe.
template <class Backend>
class ReadCache {
public:
    // Like Backend::read().
    template <class Use>
    Result<bool> read(const Backend& backend, Bytes key, ReadAtOf<Backend> at, Use&& use) {
        if (!values_.contains(key)) KVILT_TRY(fetch(backend, {&key, 1}, at));
        const std::optional<StoredValue> found = values_.find(key)->second; // a copy, because `use` may read too
        if (!found) return false;
        const DeadlineStamp stamp(found->deadline);
        use(Record{.key = key, .cell = {.stamp = stamp.bytes(), .value = found->value}});
        return true;
    }

    // Makes sure that the cache holds all of `keys`, with at most one call of the backend.
    Result<void> fetch(const Backend& backend, std::span<const Bytes> keys, ReadAtOf<Backend> at) {
        if (bytes_ > bytes_max) *this = {};
        std::vector<Bytes> missing;
        for (const Bytes key : keys)
            if (!values_.contains(key)) missing.push_back(key);
        std::vector<std::optional<StoredValue>> found(missing.size());
        KVILT_TRY(detail::read_many_stored(backend, missing, at, found.data()));
        for (std::size_t n = 0; n < missing.size(); ++n) {
            bytes_ += node_bytes + missing[n].size() + (found[n] ? found[n]->value.size() : 0);
            values_.emplace(missing[n], std::move(found[n]));
        }
        return {};
    }

private:
    static constexpr std::size_t bytes_max = 4_MiB;
    static constexpr std::size_t node_bytes = 128;

    std::map<std::string, std::optional<StoredValue>, std::less<>> values_{};
    std::size_t bytes_ = 0;
};

// The last small entry that a transaction has read from its snapshot. An update compares the key with that very value.
class LastRead {
public:
    void assign(Bytes key, Bytes value, Deadline deadline) noexcept {
        if (key.size() + value.size() > sizeof bytes_) return;
        key_bytes_ = key.copy(bytes_, key.size());
        value_bytes_ = value.copy(bytes_ + key_bytes_, value.size());
        deadline_ = deadline;
    }

    // Returns nothing unless the snapshot is known to have this entry.
    std::optional<Deadline> deadline_of(Bytes key, std::optional<Bytes> value) const noexcept {
        if (key != Bytes(bytes_, key_bytes_) || value != Bytes(bytes_ + key_bytes_, value_bytes_)) return std::nullopt;
        return deadline_;
    }

private:
    std::optional<Deadline> deadline_{};
    std::size_t key_bytes_ = 0, value_bytes_ = 0;
    char bytes_[512] = {};
};

// Takes the place of both in a local store.
struct NoReadCache {};

} // namespace kvilt::inline KVILT_ABI::detail
