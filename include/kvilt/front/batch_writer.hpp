// The result of Batch::in(store): adds writes to a batch that depend on the store.
#pragma once

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/front/backend_access.hpp>

namespace kvilt {

namespace detail {

// A failed write keeps its batch from being applied, even if the caller ignores the result.
inline Result<void> refuse_on_error(Batch& batch, Result<void> added) {
    if (!added) [[unlikely]]
        batch.refuse(added.error());
    return added;
}

[[gnu::cold]] inline std::unexpected<Error> sync_in_batch() {
    return failure(Errc::invalid_argument, "add to batch", "a batch is synced as a whole: pass .sync to apply()");
}

} // namespace detail

/// Adds writes of a store's own keys to a batch that this store will apply.
///
/// Refers to the batch and the store, which must outlive it. If a call fails, applying the batch fails with the same
/// error, so the results may be ignored.
template <class S>
class BatchWriter {
public:
    BatchWriter(Batch& batch, S& store) noexcept : batch_(batch), store_(store) {}

    /// Adds a put with a TTL: `batch.in(store).put("token", user, {.expires_in = 30min})`.
    ///
    /// The TTL counts from this call, not from apply(). The first TTL changes the format of a store on disk, so the
    /// call can fail as a write does.
    template <class Value>
    Result<void> put(KeyView key, const Value& value, const typename S::PutOptions& options = {}) {
        static_assert(
            Provides<std::remove_reference_t<decltype(detail::BackendAccess::backend(store_))>, Capability::deadlines>,
            "kvilt: batch.in(store) is for puts with a TTL, which the batches of this store do not have: "
            "call batch.put(key, value), or add the policy conflict::Expiring.");
        return detail::refuse_on_error(batch_, [&]() -> Result<void> {
            KVILT_TRY(detail::BackendAccess::check(store_));
            KVILT_TRY(check_no_row_key(key));
            if (options.sync) return detail::sync_in_batch();
            return detail::add_put(detail::BackendAccess::backend(store_), batch_, key, ValueBytes<Value>(value),
                                   options);
        }());
    }

private:
    Batch& batch_;
    S& store_;
};

} // namespace kvilt
