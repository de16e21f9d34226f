// Upgrades one or several collections in a single step, together with the writes of their migration functions.
// docs/decisions/0078-publish-an-upgrade-of-several-collections-in-one-commit.md
#pragma once

#include <kvilt/detail/collections/schema/rewrite_rows.hpp>
#include <kvilt/detail/txn/transaction_state.hpp>

#include <memory>
#include <span>
#include <string_view>

namespace kvilt::inline KVILT_ABI::detail::collections {

// The collections that the running migration uses, as they are at its place in the order.
class Drafts {
public:
    virtual Result<std::shared_ptr<const Collection>> find(std::string_view name, Describe describe) = 0;

protected:
    ~Drafts() = default;
};

// The transaction that migration functions receive.
class UpgradeTransaction {
public:
    virtual ~UpgradeTransaction() = default;
    virtual void* handle() noexcept = 0; // a Transaction<S>
    virtual detail::AnyBackend& backend() noexcept = 0;
    // Whether a function has written plain keys since the last call.
    virtual bool take_plain_writes() noexcept = 0;
    // Commits the transaction together with `entries`. Returns false if `condition` does not hold.
    virtual Result<bool> commit(const Batch& entries, const AllEqual& condition) = 0;
};

template <class S>
class UpgradeTransactionOf final : public UpgradeTransaction {
public:
    // Implements RowWork::begin.
    static UpgradeTransaction* begin(void* store, Drafts& drafts) {
        return new UpgradeTransactionOf(*static_cast<BackendOf<S>*>(store), drafts);
    }

    void* handle() noexcept override { return &transaction_; }
    detail::AnyBackend& backend() noexcept override { return erased_; }
    bool take_plain_writes() noexcept override { return std::exchange(state_.has_plain_writes, false); }

    Result<bool> commit(const Batch& entries, const AllEqual& condition) override {
        KVILT_TRY_ASSIGN(unchanged, state_.backend.commit(entries, condition, {}));
        if (!unchanged) return false;
        const detail::HookDeferral deferral;
        state_.backend.ignore_expiry();
        KVILT_TRY_ASSIGN(committed, state_.commit({}));
        if (committed) return true;
        return failure(Errc::conflict, "upgrade",
                       "data that a migration read through its transaction has changed: try again");
    }

private:
    UpgradeTransactionOf(BackendOf<S>& store, Drafts& drafts) : state_(std::in_place, store) {
        state_.upgrade = &drafts;
        state_.backend.sequence_mode() = detail::SequenceMode::inside; // a failed upgrade must use up no ids
        if (collections::is_remote(store)) // which must not end the transaction while the rows are being staged
            state_.backend.hold_back_writers(std::chrono::steady_clock::duration::max());
    }

    detail::TransactionState<typename BackendOf<S>::Transaction> state_;
    Transaction<S> transaction_{state_};
    decltype(collections::erase_type(state_.backend)) erased_ = collections::erase_type(state_.backend);
};

// Implements RowWork::upgrade. rewrite_rows.hpp explains why this is a template.
template <class Backend = RowBackend>
Result<void> run_upgrade(const Catalogue& catalogue, std::span<Opener> collections);

// Implement RowWork::check_order and RowWork::run_in_order. The caller owns `begun`, even after a failure.
template <class Backend = RowBackend>
Result<void> check_migration_order(std::span<Opener> collections);
template <class Backend = RowBackend>
Result<void> run_migrations_in_order(std::span<Opener> collections, const RowWork& work, UpgradeTransaction*& begun);

// Implement RowWork::find_renamed and RowWork::rename.
template <class Backend = RowBackend>
Result<void> find_renamed(Opener& collection);
template <class Backend = RowBackend>
void add_rename(Opener& collection, std::vector<Catalogue::Replacement>& changes);

} // namespace kvilt::inline KVILT_ABI::detail::collections

#ifndef KVILT_SEPARATE_COMPILATION
#include <kvilt/detail/collections/schema/upgrade.ipp>
#endif
