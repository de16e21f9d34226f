// Sets on a ring: every node accepts changes at any time. No item is lost, and none comes back. Include
// <kvilt/ring/crdt.hpp>.
// docs/policies/conflict.md
#pragma once

#include <kvilt/detail/ring/client/crdt_client.hpp>

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// All sets of a store, or those whose keys begin with `prefix`. Items are strings, or of any type with a ValueCodec. A
// set that has never been changed is empty. Copyable. As thread-safe as the store, which it may outlive.
// All changes may be repeated: after Errc::unknown, do the same again.
template <class Ring>
class Sets {
public:
    // A store, or store.via(node).
    template <class S>
    explicit Sets(const S& store, std::string prefix = {}) : client_(detail::client_of(store), std::move(prefix)) {}

    // Errc: those of put(), and full if the set has no room: some 250 items.
    template <class Item>
    Result<WriteSummary> insert(KeyView key, const Item& item, const RingWriteOptions& options = {}) {
        return client_.write(key, Ring::Conflict::insert(ValueBytes<Item>(item)), options);
    }

    // Reads the set and removes the item as it was read: if somebody inserts it at the same time, it stays. Returns
    // whether it was there.
    template <class Item>
    Answer<bool> remove(KeyView key, const Item& item, const RingWriteOptions& options = {}) {
        const ValueBytes<Item> bytes(item);
        for (int attempt = 1;; ++attempt) {
            KVILT_TRY_ASSIGN(fence_epoch, client_.fence_epoch()); // before the read
            std::string operation;
            KVILT_TRY(client_.read(key, options.level, [&](const Cell& cell) {
                const std::vector<Bytes> items = Ring::Conflict::items(cell);
                if (std::binary_search(items.begin(), items.end(), Bytes(bytes)))
                    operation = Ring::Conflict::remove(bytes, cell, fence_epoch);
                return Ring::Conflict::check_set(cell);
            }));
            if (operation.empty()) return false;
            const auto written = client_.write(key, operation, options);
            if (written) return true;
            const bool purged = written.error() == Errc::conflict; // between the read and the write
            if (!purged || attempt == attempts_max) return std::unexpected(written.error());
        }
    }

    // All items, sorted. Errc::incompatible: the key has a counter.
    template <class Item = std::string>
    [[nodiscard]] OwningResult<std::vector<Item>> get(KeyView key, const ReadOptions& options = {}) const {
        std::vector<Item> items;
        KVILT_TRY(client_.read(key, options.level, [&](const Cell& cell) -> Result<void> {
            for (const Bytes bytes : Ring::Conflict::items(cell)) {
                KVILT_TRY_ASSIGN(item, decode_value<Item>(bytes));
                items.push_back(std::move(item));
            }
            return Ring::Conflict::check_set(cell);
        }));
        if constexpr (requires(const Item& a) {
                          { a < a } -> std::convertible_to<bool>;
                      })
            std::sort(items.begin(), items.end());
        return items;
    }

    // Removes all items that a read finds. Items that are inserted at the same time stay.
    Result<WriteSummary> erase(KeyView key, const RingWriteOptions& options = {}) {
        return client_.erase(key, options);
    }

private:
    static constexpr int attempts_max = 3;

    detail::CrdtClient<Ring> client_;
};

template <class S>
explicit Sets(const S&, std::string = {}) -> Sets<detail::RingOf<S>>;

} // namespace kvilt
