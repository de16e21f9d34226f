// A snapshot: the store as it was at one moment.
#pragma once

#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/env/fork_guard.hpp>
#include <kvilt/detail/env/lifetime.hpp>
#include <kvilt/detail/front/collection_access.hpp>
#include <kvilt/front/scan_range.hpp>

#include <concepts>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// Keeps a snapshot registered with a backend, which must outlive it. For the library's own reads; users get a Snapshot.
template <class Backend>
class SnapshotGuard {
public:
    explicit SnapshotGuard(const Backend& backend) : backend_(&backend), at_(backend.take_snapshot()) {}
    SnapshotGuard(SnapshotGuard&& other) noexcept
        : backend_(std::exchange(other.backend_, nullptr)), at_(std::move(other.at_)), creator_(other.creator_) {}
    SnapshotGuard& operator=(SnapshotGuard&& other) noexcept {
        std::swap(backend_, other.backend_);
        std::swap(at_, other.at_);
        std::swap(creator_, other.creator_);
        return *this;
    }
    ~SnapshotGuard() {
        if (backend_ != nullptr && creator_.is_current()) backend_->release_snapshot(at_);
    }

    const typename Backend::ReadPoint& mark() const noexcept { return at_; }
    // Valid until this object is moved or destroyed.
    ReadAtOf<Backend> at() const noexcept { return {&at_}; }

private:
    const Backend* backend_;
    typename Backend::ReadPoint at_;
    detail::CreatorProcess creator_{};
};

/// A consistent read-only view (MVCC): reads see exactly the commits before the snapshot was taken.
///
/// The store keeps what the snapshot sees until the snapshot is destroyed or the store is closed. Movable. Several
/// threads may read from it if the store allows several threads. It may outlive the store.
///
/// @retval Errc::closed The store was closed or destroyed, or the snapshot was moved from.
template <class Backend, bool ordered>
class Snapshot {
public:
    explicit Snapshot(detail::BackendRef<Backend> backend)
        : backend_(std::move(backend)), at_(std::make_shared<const Guard>(backend_.lifetime(), [this] {
              return SnapshotGuard<Backend>(*backend_);
          })) {}
    Snapshot(Snapshot&&) noexcept = default;
    Snapshot& operator=(Snapshot&&) noexcept = default;

    /// Returns the map or table as of this snapshot, with all its reads: `snapshot.in(links).get("k3x")`.
    ///
    /// The result and its queries keep the snapshot alive. Throws kvilt::Exception if the collection belongs to another
    /// store. A query by an index that is newer than the snapshot fails with Errc::incompatible.
    template <class Collection>
    [[nodiscard]] auto in(const Collection& collection) const {
        return detail::CollectionAccess::in_snapshot(collection, backend_, at_);
    }

    template <class Value = std::string, class Key>
    [[nodiscard]] Answer<std::optional<Value>> get(const Key& key) const {
        const KeyView bytes(key);
        KVILT_TRY(backend_.check());
        KVILT_TRY(check_no_row_key(bytes));
        return read_value<Value>(*backend_, bytes, (*at_)->at());
    }

    template <class Key, class Use>
    [[nodiscard]] Answer<bool> view(const Key& key, Use&& use) const {
        const KeyView bytes(key);
        KVILT_TRY(backend_.check());
        KVILT_TRY(check_no_row_key(bytes));
        return detail::view_value(*backend_, bytes, (*at_)->at(), std::forward<Use>(use));
    }

    template <class Key = Bytes, class Value = Bytes>
    [[nodiscard]] auto scan(Range range) const
        requires ordered
    {
        return detail::make_scan_range<Key, Value>(
            backend_.lifetime(), [&] { return backend_->cursor(std::move(range), (*at_)->at(), KeySpace::user); });
    }

    template <class Key = Bytes, class Value = Bytes, class Visitor>
    [[nodiscard]] Result<void> scan(Range range, Visitor&& visit) const
        requires ordered
    {
        return scan<Key, Value>(std::move(range)).for_each(std::forward<Visitor>(visit));
    }

private:
    using Guard = detail::Lease<SnapshotGuard<Backend>>;

    detail::BackendRef<Backend> backend_;
    std::shared_ptr<const Guard> at_;
};

// Returns the value of `key` as a Value, or an empty optional.
template <class Value, class Backend>
Answer<std::optional<Value>> read_value(const Backend& backend, Bytes key, ReadAtOf<Backend> at) {
    std::optional<Value> value;
    std::optional<Error> error;
    KVILT_TRY(backend.read(key, at, [&](const Record& record) {
        auto decoded = decode_value<Value>(record.cell.value);
        if (decoded)
            value.emplace(std::move(*decoded));
        else
            error = std::move(decoded).error();
    }));
    if (error) return std::unexpected(std::move(*error));
    return value;
}

// Calls use(n, Bytes) with the value of each key that is present, in order. An engine overlaps the cache misses of
// these look-ups.
template <class Backend, class Key, class Use>
Result<void> view_values(const Backend& backend, std::span<const Key> keys, Use&& use) {
    if constexpr (!Provides<Backend, Capability::multi_get>) {
        for (std::size_t n = 0; n < keys.size(); ++n) {
            const KeyView bytes(keys[n]);
            KVILT_TRY(check_no_row_key(bytes));
            KVILT_TRY(detail::view_value(backend, bytes, {}, [&](Bytes value) { use(n, value); }));
        }
        return {};
    } else if constexpr (std::same_as<Key, Bytes>) {
        for (const Bytes key : keys) KVILT_TRY(check_no_row_key(key));
        return backend.read_many(keys, {}, [&](std::size_t n, const Record& record) { use(n, record.cell.value); });
    } else {
        std::vector<Bytes> wanted;
        wanted.reserve(keys.size());
        for (const Key& key : keys) wanted.push_back(KeyView(key));
        return view_values(backend, std::span<const Bytes>(wanted), use);
    }
}

// Returns the value of each key, or an empty optional, in order.
template <class Value, class Backend, class Key>
Result<std::vector<std::optional<Value>>> read_values(const Backend& backend, std::span<const Key> keys) {
    std::vector<std::optional<Value>> values(keys.size());
    std::optional<Error> error;
    KVILT_TRY(view_values(backend, keys, [&](std::size_t n, Bytes bytes) {
        auto decoded = decode_value<Value>(bytes);
        if (decoded)
            values[n].emplace(std::move(*decoded));
        else if (!error)
            error = std::move(decoded).error();
    }));
    if (error) return std::unexpected(std::move(*error));
    return values;
}

} // namespace kvilt
