// Replicated sets (CRDTs). Include <kvilt/ring/crdt.hpp> to use them.
// See docs/policies/conflict.md.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/detail/ring/client/crdt_client.hpp>

#include <algorithm>
#include <concepts>
#include <cstdint>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// A collection of replicated sets that any node can update without losing concurrent changes.
///
/// The store must use conflict::Crdt. Each key names one observed-remove set, which starts out empty and holds up to
/// about 250 items. Items can be strings or any type with a ValueCodec. If an insert and a removal of the same item are
/// concurrent, the insert wins. All changes are idempotent, so it is safe to retry after `Errc::outcome_unknown`.
///
/// A Sets object is copyable and as thread-safe as the store. It may outlive the store, in which case its operations
/// fail with `Errc::closed`.
template <class Ring>
class Sets {
public:
    /// Opens the sets of a store.
    /// @param store The store, or a client returned by `store.via(node)`.
    /// @param prefix A string that is prepended to every key.
    /// @throws Exception With `Errc::closed` if the store has been closed.
    template <class S>
    explicit Sets(const S& store, std::string prefix = {}) : client_(detail::client_of(store), std::move(prefix)) {}

    /// Adds `item` to the set `key`. `options.context` must be empty.
    ///
    /// @retval Errc::unavailable Too few replicas are reachable. The set is unchanged.
    /// @retval Errc::outcome_unknown Too few replicas confirmed the insert. It is safe to retry.
    /// @retval Errc::incompatible The key holds a counter.
    /// @retval Errc::invalid_argument The key or item is too long, the key is reserved, or the store does not support
    ///   `options`.
    /// @retval Errc::full The set has reached its size limit, or a replica is out of space.
    /// @retval Errc::io A system call failed on the replicas.
    /// @retval Errc::corruption The replicas' data is damaged.
    /// @retval Errc::read_only The replicas have stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    template <class Item>
    Result<WriteSummary> insert(KeyView key, const Item& item, const detail::RingWriteOptions& options = {}) {
        return client_.write(key, Ring::Conflict::insert(detail::ValueBytes<Item>(item)), options);
    }

    /// Removes `item` from the set `key`.
    ///
    /// This reads the set first and removes only the inserts that it observed, so a concurrent insert of the same item
    /// survives. `options.context` must be empty.
    ///
    /// @return True if the item was in the set.
    /// @retval Errc::unavailable Too few replicas are reachable. The set is unchanged.
    /// @retval Errc::outcome_unknown Too few replicas confirmed the removal. It is safe to retry.
    /// @retval Errc::conflict A tombstone purge ran between the read and the write on three consecutive attempts.
    /// @retval Errc::incompatible The key holds a counter.
    /// @retval Errc::invalid_argument The key is too long or reserved, or the store does not support `options`.
    /// @retval Errc::io A system call failed on the replicas.
    /// @retval Errc::full The replicas are out of space.
    /// @retval Errc::corruption The replicas' data is damaged.
    /// @retval Errc::read_only The replicas have stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    template <class Item>
    Result<bool> remove(KeyView key, const Item& item, const detail::RingWriteOptions& options = {}) {
        const detail::ValueBytes<Item> bytes(item);
        for (int attempt = 1;; ++attempt) {
            KVILT_TRY_ASSIGN(fence_epoch, client_.fence_epoch()); // must be taken before the read
            std::string operation;
            const auto find = [&](const Cell& cell) {
                const std::vector<Bytes> items = Ring::Conflict::items(cell);
                if (std::binary_search(items.begin(), items.end(), Bytes(bytes)))
                    operation = Ring::Conflict::remove(bytes, cell, fence_epoch);
                return Ring::Conflict::check_set(cell);
            };
            // Fallback nodes cannot show that the item is absent, but may complete the quorum of a read that finds it.
            const auto witnessed = client_.template read<detail::ring::ReadFor::removal>(key, options.level, find);
            const bool reads_again = !witnessed && witnessed.error() == Errc::unavailable;
            KVILT_TRY(reads_again ? client_.read(key, options.level, find) : witnessed);
            if (operation.empty()) {
                KVILT_TRY(witnessed);
                KVILT_TRY(client_.write_nothing(key, options));
                return false;
            }
            const auto written = client_.write(key, operation, options);
            if (written.ok()) return true;
            const bool purged = written.error() == Errc::conflict; // a purge ran between the read and the write
            if (!purged || attempt == attempts_max) return std::unexpected(written.error());
        }
    }

    /// Returns the items of the set `key`, sorted by `operator<` if `Item` has one and by their encoded bytes
    /// otherwise.
    ///
    /// @retval Errc::unavailable Too few replicas answered.
    /// @retval Errc::incompatible The key holds a counter, or an item cannot be decoded as `Item`.
    /// @retval Errc::invalid_argument The key is reserved, or the store does not support `options.level`.
    /// @retval Errc::corruption Every replica that answered has damaged data.
    /// @retval Errc::closed The store has been closed.
    template <class Item = std::string>
    [[nodiscard]] Result<std::vector<Item>> get(KeyView key, const ReadOptions& options = {}) const {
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

    /// Reads the set `key` and removes all items that it finds. Items that are inserted concurrently survive.
    ///
    /// @retval Errc::unavailable Too few replicas are reachable. The set is unchanged.
    /// @retval Errc::outcome_unknown Too few replicas confirmed the removal. It is safe to retry.
    /// @retval Errc::invalid_argument The key is too long or reserved, or `options` is not valid for this store.
    /// @retval Errc::io A system call failed on the replicas.
    /// @retval Errc::full The replicas are out of space.
    /// @retval Errc::corruption The replicas' data is damaged.
    /// @retval Errc::read_only The replicas have stopped accepting writes after an earlier failure.
    /// @retval Errc::closed The store has been closed.
    Result<WriteSummary> erase(KeyView key, const detail::RingWriteOptions& options = {}) {
        return client_.erase(key, options);
    }

private:
    static constexpr int attempts_max = 3;

    detail::CrdtClient<Ring> client_;
};

/// Deduces the ring type from a store or a client.
template <class S>
explicit Sets(const S&, std::string = {}) -> Sets<detail::RingOf<S>>;

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
