// A cursor that upgrades rows written with older schemas.
#pragma once

#include <kvilt/detail/backend/cursor.hpp>
#include <kvilt/detail/collections/collection.hpp>

#include <memory>
#include <optional>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::detail::collections {

// A cursor whose keys are not those of its rows, which it returns from row_key() instead.
template <class Cursor>
concept ScansIndex = requires { typename Cursor::IndexTag; };

// A detail::Cursor that returns every value as if it had been written with the program's current type.
template <class Cursor>
class UpgradingCursor {
public:
    // For a cursor that reads the rows of `backend` at `at`. It fails if the collection does not exist there.
    template <class Backend>
    UpgradingCursor(Cursor cursor, std::shared_ptr<const Collection> collection, const Backend& backend,
                    ReadAtOf<Backend> at)
        : cursor_(std::move(cursor)), collection_(std::move(collection)), index_(), needs_check_(false) {
        if (collections::surely_exists<Backend>(*collection_, at)) [[likely]]
            return;
        if (collection_->program().is_shared && at.snapshot == nullptr && !collections::in_transaction(backend))
            needs_check_ = true;
        else if (auto exists = collections::check_exists(backend, *collection_, at); !exists)
            fail(std::move(exists).error());
    }

    // For a cursor over an index. If `index` is given, the cursor fails when the index at that position is no longer
    // maintained.
    UpgradingCursor(Cursor cursor, std::shared_ptr<const Collection> collection, std::optional<std::size_t> index)
        : cursor_(std::move(cursor)), collection_(std::move(collection)), index_(index),
          needs_check_(index.has_value()) {
        static_assert(detail::Cursor<UpgradingCursor>);
    }

    void seek(Bytes key) { cursor_.seek(key); }
    [[KVILT_ALWAYS_INLINE]] bool next() { return load(cursor_.next()); }
    bool prev() { return load(cursor_.prev()); }
    // Like count_entries(), but converts no row.
    std::uint64_t count(detail::Direction direction, std::uint64_t count_max) {
        const std::uint64_t counted = failed_ ? 0 : detail::count_entries(cursor_, direction, count_max);
        return !needs_check_ || check() ? counted : 0;
    }
    Bytes key() const noexcept { return cursor_.key(); }
    Bytes value() const noexcept {
        if constexpr (requires { cursor_.value_again(); })
            return is_upgraded_ ? Bytes(upgraded_) : cursor_.value_again();
        else
            return is_upgraded_ ? Bytes(upgraded_) : cursor_.value();
    }
    [[KVILT_NOINLINE]] Result<void> status() const { return failed_ ? std::unexpected(*failed_) : cursor_.status(); }

private:
    [[KVILT_ALWAYS_INLINE]] bool load(bool found) {
        if (needs_check_ && !check()) [[unlikely]]
            return false;
        is_upgraded_ = false;
        return found && (collection_->is_plain(cursor_.value()) || upgrade());
    }

    // Checks that the index or collection is still usable. This runs after the first read rather than before it,
    // because an etcd transaction takes its snapshot only when it first reads.
    [[KVILT_NOINLINE]] bool check() {
        if (failed_) return false;
        Catalogue::Value entry;
        if (collection_->program().is_shared) entry = detail::catalogue_entry_of(cursor_, collection_->entry_key());
        if (!collection_->program().is_shared || !collection_->is_confirmed_by(entry, index_)) {
            auto usable = index_ ? collection_->check_index(*index_) : collection_->check_exists();
            if (usable && index_ && entry) usable = collection_->check_index_in_transaction(entry, *index_);
            if (!usable) return fail(std::move(usable).error());
        }
        needs_check_ = false;
        return true;
    }

    [[KVILT_NOINLINE]] bool upgrade() {
        is_upgraded_ = true;
        if (collection_->try_retag(cursor_.value(), upgraded_)) return true;
        const bool is_moving = collection_->definition().entry.staging != 0;
        auto upgraded = collection_->upgrade(is_moving ? row_key() : std::string(), cursor_.value());
        if (!upgraded.ok()) return fail(std::move(upgraded).error());
        upgraded_ = std::move(*upgraded);
        return true;
    }

    std::string row_key() const {
        if constexpr (ScansIndex<Cursor>)
            return cursor_.row_key();
        else
            return std::string(cursor_.key());
    }

    bool fail(Error error) {
        failed_ = std::move(error);
        needs_check_ = true;
        return false;
    }

    Cursor cursor_;
    std::shared_ptr<const Collection> collection_;
    std::optional<std::size_t> index_;
    // Set if check() is still due or the cursor has failed. Sharing a flag keeps each step to one branch.
    bool needs_check_;
    bool is_upgraded_ = false; // whether the current value is in upgraded_
    std::string upgraded_{};
    std::optional<Error> failed_{};
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
