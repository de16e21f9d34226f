// Atomic write batches for Redis.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/codec.hpp>
#include <kvilt/detail/remote/redis/expiry.hpp>
#include <kvilt/front/batch_writer.hpp>

#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::remote {

/// A batch of writes that Redis applies atomically because all of its keys share a hash tag.
///
/// Redis Cluster stores keys with the same hash tag on the same server. The batch prefixes every key with its tag in
/// braces:
///
///     kvilt::remote::TaggedBatch batch("ann");
///     batch.put(".cart", "3 apples"); // writes the key {ann}.cart
///     batch.erase(".old_cart");
///     sessions.apply(batch).value();
///
/// The batch owns copies of its keys and values. If it writes a key more than once, the last write wins. It is not
/// thread-safe.
class TaggedBatch {
public:
    /// Creates an empty batch for the hash tag `tag`, which is given without braces.
    explicit TaggedBatch(std::string tag) : tag_(std::move(tag)) {}

    /// Adds a put of `value` under the key `{tag}key`. If `options` specifies a deadline that has already passed, the
    /// key is erased instead. If `options.sync` is set, `apply()` fails with Errc::invalid_argument: pass `sync` to
    /// `apply()` instead.
    template <class Value>
    void put(KeyView key, const Value& value, const detail::ExpiringWriteOptions& options = {}) {
        has_synced_put_ = has_synced_put_ || options.sync;
        redis::detail::Expiry expiry(options);
        const bool erases = expiry.passed();
        const detail::ValueBytes<Value> bytes(value);
        writes_.push_back({name_of(key), std::string(erases ? Bytes() : bytes), erases,
                           erases ? redis::detail::Expiry() : std::move(expiry)});
    }

    /// Adds an erase of the key `{tag}key`.
    void erase(KeyView key) { writes_.push_back({name_of(key), {}, true, {}}); }
    /// Removes all writes from the batch, but keeps its tag.
    void clear() noexcept {
        writes_.clear();
        has_synced_put_ = false;
    }

    /// Returns the number of writes in the batch.
    std::size_t count() const noexcept { return writes_.size(); }
    /// Returns true if the batch contains no writes.
    bool empty() const noexcept { return writes_.empty(); }

    /// @cond
    // The members below are used by the store to apply the batch.
    struct Write {
        std::string key{};
        std::string value{};
        bool erases = false;
        redis::detail::Expiry expiry{};
    };
    const std::string& tag() const noexcept { return tag_; }
    const std::vector<Write>& writes() const noexcept { return writes_; }
    // Every key in this batch starts with a brace, so none can belong to a map or table.
    Result<void> check_entries(const void*) const {
        if (has_synced_put_) return detail::sync_in_batch();
        return {};
    }
    /// @endcond

private:
    std::string name_of(Bytes key) const { return std::string("{").append(tag_).append("}").append(key); }

    std::string tag_;
    std::vector<Write> writes_{};
    bool has_synced_put_ = false;
};

} // namespace kvilt::inline KVILT_ABI::remote

#include <kvilt/detail/core/restore_macros.def>
