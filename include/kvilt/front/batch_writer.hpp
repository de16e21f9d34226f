// BatchWriter, returned by Batch::in(store), for batched writes that need information from the store.
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/batch.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/front/backend_access.hpp>
#include <kvilt/detail/front/collection_access.hpp>

namespace kvilt::inline KVILT_ABI {

namespace detail {

// Records a failure in the batch, so that apply() fails even if the caller ignores the result.
inline Result<void> refuse_on_error(Batch& batch, Result<void> added) {
    if (!added) [[unlikely]]
        batch.refuse(added.error());
    return added;
}

[[KVILT_COLD]] inline std::unexpected<Error> sync_in_batch() {
    return failure(
        Errc::invalid_argument, "add to batch",
        "a batch is synced as a whole: pass .sync to apply(), or omit it in a bulk load, whose commit() always syncs");
}

// Refuses the options that cannot apply to a single put of a batch.
template <class Options>
Result<void> check_options_in_batch(const Options& options) {
    if (options.sync) return sync_in_batch();
    if constexpr (!std::same_as<decltype(options.level), NeedsReplicas>)
        if (options.level != decltype(options.level)() || !options.context.empty())
            return failure(Errc::invalid_argument, "add to batch",
                           "a batch is written at the ring's default level and without contexts: omit these options");
    return {};
}

} // namespace detail

/// Adds puts with a TTL to a batch. Obtain one from `batch.in(store)`.
///
/// The batch and the store must outlive the writer, and any other store refuses to apply the batch. If a call fails,
/// applying the batch fails with the same error, so it is safe to ignore the individual results.
template <class S>
class BatchWriter {
    static_assert(!detail::is_in_transaction<S>,
                  "kvilt: this collection is already bound to a snapshot or transaction: pass the map or table "
                  "itself to batch.in().");
    static_assert(
        requires { typename S::PutOptions; },
        "kvilt: the argument of batch.in() must be a kvilt::Map, a kvilt::Table or a store.");

public:
    /// Creates a writer that adds to `batch` on behalf of `store`.
    BatchWriter(Batch& batch, S& store) noexcept : batch_(batch), store_(store) {}

    /// Adds a put with a TTL: `batch.in(store).put("token", user, {.expires_in = 30min})`.
    ///
    /// The TTL starts at this call, not when the batch is applied. The first use of a TTL in an on-disk store updates
    /// its manifest, so this call can fail like a write.
    ///
    /// @retval Errc::invalid_argument The key is reserved for maps and tables, or `options.sync` is set. Pass `sync` to
    ///     `apply()` instead.
    /// @retval Errc::read_only The manifest needs to be updated, but the store is read-only.
    /// @retval Errc::full There is no space to update the manifest.
    /// @retval Errc::io The manifest could not be written.
    /// @retval Errc::closed The store is closed.
    template <class Value>
    Result<void> put(KeyView key, const Value& value, const typename S::PutOptions& options = {}) {
        static_assert(ext::Provides<std::remove_reference_t<decltype(detail::BackendAccess::backend(store_))>,
                                    ext::Trait::deadlines>,
                      "kvilt: batch.in(store) adds puts with a TTL, which this store's batches do not support. Call "
                      "batch.put(key, value), or add the policy conflict::Expiring.");
        return detail::refuse_on_error(batch_, [&]() -> Result<void> {
            KVILT_TRY(detail::BackendAccess::check(store_));
            KVILT_TRY(detail::check_no_row_key(key));
            KVILT_TRY(detail::check_options_in_batch(options));
            return detail::add_put(detail::BackendAccess::backend(store_), batch_, key,
                                   detail::ValueBytes<Value>(value), options);
        }());
    }

private:
    Batch& batch_;
    S& store_;
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
