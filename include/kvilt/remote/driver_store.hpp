// Turns a kvilt::remote::ext::Driver into a store, with a change feed if the driver has one.
// docs/guides/drivers.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/core/commit.hpp>
#include <kvilt/detail/collections/schema/collections_in_use.hpp>
#include <kvilt/detail/core/running_transaction.hpp>
#include <kvilt/detail/remote/driver/backend.hpp>
#include <kvilt/remote/driver.hpp>
#include <kvilt/remote/store.hpp>

#include <optional>
#include <string>
#include <string_view>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote {

/// The ext::Engine that runs on the driver `D`.
template <ext::Driver D>
struct DriverEngine {
    using Options = typename D::Options;              ///< The driver's options.
    using Backend = detail::DriverBackend<D>;         ///< The backend that all drivers share.
    static constexpr std::string_view name = D::name; ///< The driver's name in messages.
};

/// The store on a server that has the driver `D`. It has all capabilities of a Database, and converts to one.
template <ext::Driver D>
using DriverStore = RemoteStore<DriverEngine<D>>;

/// The change feed of a DriverStore, which subscribe() and copy_and_subscribe() return.
///
/// It can be moved, and is not thread-safe. After the store is closed or destroyed, next() fails with Errc::closed, but
/// position() still works.
template <ext::Driver D>
class Subscription {
public:
    /// @cond
    Subscription(const std::shared_ptr<detail::Lifetime>& lifetime, typename D::Feed feed, detail::CommitLink link)
        : position_(feed.position()), feed_(lifetime, [&] { return std::move(feed); }), link_(std::move(link)) {
        link_.follows.push_back(position_);
    }
    /// @endcond

    /// Returns the next commit, waiting for up to `wait_at_most` until one arrives.
    ///
    /// Without a wait, an empty optional means that the feed has delivered every commit made before this call.
    ///
    /// @retval Errc::history_unavailable The server has discarded the next changes, or was restored from a backup or
    ///     replaced. Use copy_and_subscribe() to start over.
    /// @retval Errc::unavailable No server could be reached in time.
    /// @retval Errc::io The server rejected the request.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<std::optional<Commit>> next(Duration wait_at_most = {}) {
        KVILT_TRY(feed_.check());
        KVILT_TRY_ASSIGN(found, feed_->next(wait_at_most));
        position_ = feed_->position();
        if (!found) return std::optional<Commit>();
        Batch records;
        for (const ext::FeedChange& change : found->changes) {
            const kvilt::ext::DeadlineStamp stamp(change.deadline);
            const Cell cell = change.value ? Cell{.stamp = stamp.bytes(), .value = *change.value}
                                           : Cell{.kind = RecordKind::tombstone};
            records.add({.key = change.key, .cell = cell});
        }
        std::optional<Commit> commit(std::in_place, std::move(records));
        commit->set_link(std::exchange(link_, {.follows = {found->position}}));
        commit->set_position(std::move(found->position));
        return commit;
    }

    /// Returns the position just after the last commit that next() returned. Any subscriber of this store can pass it
    /// to subscribe() to resume from there.
    [[nodiscard]] std::string position() const { return position_; }

    /// Returns a position after every write that preceded this call, for use with has_reached(). Costs one request.
    ///
    /// @retval Errc::unavailable No server could be reached in time.
    /// @retval Errc::closed The store is closed.
    [[nodiscard]] Result<std::string> current_end() const {
        KVILT_TRY(feed_.check());
        return feed_->current_end();
    }

    /// Returns whether next() has returned every commit before the position `end`, or false if the store is closed.
    [[nodiscard]] bool has_reached(Bytes end) const { return feed_.is_open() && feed_->has_reached(end); }

private:
    std::string position_;
    detail::Lease<typename D::Feed> feed_;
    detail::CommitLink link_; // for the next commit
};

} // namespace kvilt::inline KVILT_ABI::remote

namespace kvilt::inline KVILT_ABI {

namespace detail {

template <class S>
struct CanSubscribe;
template <class D>
struct CanSubscribe<remote::DriverStore<D>> {
    static_assert(remote::ext::HasFeed<D>, "kvilt: this kind of server has no change feed. Poll an index on a time or "
                                           "sequence number, or use remote::Etcd or a local store.");
    using Feed = remote::Subscription<D>;
};

// Returns the link of the first commit after the state `start`.
template <class D>
Result<CommitLink> link_after(D& driver, typename D::Snapshot& start) {
    KVILT_TRY_ASSIGN(page, driver.scan_page(remote::ext::PageRequest(), start));
    CommitLink link;
    if (page.entries.empty()) link.follows.emplace_back();
    return link;
}

} // namespace detail

// The overloads of the functions in <kvilt/change_feed.hpp> for drivers. See docs/guides/change_feed.md.

/// Opens a feed that delivers the commits made to a remote store after `position`, or from now on if it is empty.
///
/// Each put, erase, batch and transaction is one Commit, and commits arrive in order. On etcd, an expired value is
/// reported as an erase a few seconds after it expires, and subscribing reads the whole store once, to verify that its
/// contents at `position` match what the subscriber has seen.
///
/// @retval Errc::history_unavailable The server has discarded the changes after `position` or was restored from a
///     backup, or `position` came from a different cluster. Use copy_and_subscribe() to start over.
/// @retval Errc::invalid_argument `position` is malformed.
/// @retval Errc::unavailable No server could be reached in time.
/// @retval Errc::io The server rejected the request.
/// @retval Errc::closed The store is closed.
template <class D>
[[nodiscard]] Result<typename detail::CanSubscribe<remote::DriverStore<D>>::Feed>
subscribe(remote::DriverStore<D>& store, Bytes position = {}) {
    KVILT_TRY(detail::BackendAccess::check(store));
    auto& backend = detail::BackendAccess::backend(store);
    typename D::Snapshot start;
    KVILT_TRY_ASSIGN(feed, backend.driver().subscribe(position, start));
    KVILT_TRY_ASSIGN(link, detail::link_after(backend.driver(), start));
    if (position.empty()) {
        KVILT_TRY_ASSIGN(entries, detail::collections::read_open_entries(backend));
        link.entries = std::move(entries);
    } else {
        link.follows.emplace_back(position);
    }
    return remote::Subscription<D>(detail::BackendAccess::lifetime(store), std::move(feed), std::move(link));
}

/// Delivers the current contents of a remote store, then returns a feed for the commits that follow.
///
/// The contents are passed to `use(const Commit&)` in chunks, each a commit made up of puts. Only the last chunk has a
/// position. `use` can return `void`, or a `Result<void>` whose error aborts the copy and is returned.
///
/// @retval Errc::history_unavailable The server discarded the state while it was being copied. Start over.
/// @retval Errc::unavailable No server could be reached in time.
/// @retval Errc::io The server rejected the request.
/// @retval Errc::closed The store is closed.
template <class D, class Use>
[[nodiscard]] Result<typename detail::CanSubscribe<remote::DriverStore<D>>::Feed>
copy_and_subscribe(remote::DriverStore<D>& store, Use&& use) {
    constexpr std::size_t part_bytes = 256_KiB;
    KVILT_TRY(detail::BackendAccess::check(store));
    const auto ref = detail::BackendAccess::ref(store); // `use` may move the store
    const detail::RunningCallback running(&*ref);
    const auto start = remote::detail::DriverReadPoint<D>::unpinned();
    KVILT_TRY_ASSIGN(feed, ref->driver().subscribe({}, *start.shared->snapshot));
    start.pin_time(ref->driver());
    KVILT_TRY_ASSIGN(link, detail::link_after(ref->driver(), *start.shared->snapshot));
    Batch records;
    detail::InitialCopy chunks(feed.position());
    auto rows = ref->cursor(all(), {&start}, ext::KeySpace::all);
    while (rows.next()) {
        records.add({.key = rows.key(), .cell = rows.cell()});
        if (records.bytes().size() >= part_bytes) KVILT_TRY(chunks.pass_on(records, {}, use));
    }
    KVILT_TRY(rows.status());
    KVILT_TRY(chunks.pass_on(records, feed.position(), use));
    return remote::Subscription<D>(ref.lifetime(), std::move(feed), std::move(link));
}

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
