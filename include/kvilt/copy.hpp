// Copies data between stores of any composition or engine. <kvilt/kvilt.hpp> does not include this header.
//
//     kvilt::copy(shop, cluster).value();   // offline: nothing may write to `shop`
//
//     kvilt::LiveCopy move(shop, cluster);  // online: the program keeps writing to `shop`
//     move.catch_up().value();              // copies everything, including concurrent changes
//     ...                                   // the program pauses its writes
//     move.finish().value();                // copies the last changes; the program switches to `cluster`
//
// docs/guides/moving_data.md
#pragma once

#include <kvilt/detail/core/hide_macros.def>

#include <kvilt/change_feed.hpp>
#include <kvilt/detail/transfer/copy_in_parts.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI {

/// Copies all entries, maps, tables and TTLs from one store to an empty store of any type.
///
/// Nothing else may write to either store until the copy is complete. After an error or a crash, call copy() again: it
/// resumes where it stopped, or starts over if `from` is on Redis. The files of `from` are verified before and after
/// the copy. A copy that was resumed, or whose source is a ring or a server, ends by comparing the stores.
///
/// @return The amount of data copied, including by earlier attempts.
/// @retval Errc::exists `to` contains unrelated keys or a finished copy.
/// @retval Errc::conflict `from` has changed since the copy began. Start over with an empty store.
/// @retval Errc::incompatible `to` does not support a feature that the data uses, such as TTLs or indexes.
/// @retval Errc::siblings A key has siblings, and `to` has no vector clocks. Merge them, and call copy() again.
/// @retval Errc::invalid_argument An entry exceeds the size limits of `to`. The message names the key.
/// @retval Errc::corruption `from` is damaged, and corrupt values may already have been copied. Empty `to` before you
///     try again.
/// @retval Errc::closed One of the stores is closed.
/// @retval other An error from reading `from` or writing `to`: Errc::read_only, Errc::full, Errc::io,
///     Errc::unavailable, Errc::outcome_unknown.
template <class From, class To>
    requires requires {
        From::provides;
        To::provides;
    }
[[nodiscard]] Result<CopyProgress> copy(From& from, To& to, const CopyOptions& options = {}) {
    static_cast<void>(sizeof(detail::AreWholeStores<From, To>));
    detail::CopyInParts<From, To> parts(from, to, options);
    KVILT_TRY(parts.resume("copy", [] { return Result<std::string>(); }));
    const auto count_writes = [&] { return detail::write_count(detail::BackendAccess::backend(parts.from())); };
    const detail::WriteCount writes = count_writes();
    while (!parts.state.complete) {
        if constexpr (detail::collections::StoreKeys<From>::listed)
            KVILT_TRY(parts.copy_list());
        else
            KVILT_TRY(parts.copy_part());
        if (count_writes().records != writes.records) return parts.give_up();
    }
    if (parts.is_resumed || writes.shards == 0) { // no count covers the whole copy
        KVILT_TRY_ASSIGN(is_up_to_date, parts.is_up_to_date());
        if (!is_up_to_date) return parts.give_up();
    }
    KVILT_TRY(parts.finish());
    return parts.progress();
}

/// The result of compare().
struct Differences {
    /// The number of keys that only one store has, or whose values, siblings or TTLs differ.
    std::uint64_t count = 0;
    /// Up to 100 of these keys. The keys of rows include the prefix of their collection.
    std::vector<std::string> keys{};
};

/// Compares all entries, maps, tables and TTLs of two stores of any type, for example before the cutover of a copy.
///
/// Nothing may write to either store during the call. Expiry times may differ by 100 ms. Costs a scan of each store
/// and three lookups per key.
///
/// @retval Errc::closed One of the stores is closed.
/// @retval Errc::unavailable Too few replicas answer, or an absent node may have the only copy of some writes.
/// @retval other The common read errors (see Reads): Errc::io, Errc::corruption, Errc::history_unavailable.
template <class A, class B>
    requires requires {
        A::provides;
        B::provides;
    }
[[nodiscard]] Result<Differences> compare(A& a, B& b) {
    static_cast<void>(sizeof(detail::AreWholeStores<A, B>));
    static_cast<void>(sizeof(detail::CanBeCopied<A>) + sizeof(detail::CanBeCopied<B>));
    KVILT_TRY(detail::BackendAccess::check(a));
    KVILT_TRY(detail::BackendAccess::check(b));
    KVILT_TRY(detail::collections::read_barrier(a, "compare stores"));
    KVILT_TRY(detail::collections::read_barrier(b, "compare stores"));
    Differences found;
    const auto agree = [](const auto& in_a, const auto& in_b) { return in_a.equals(in_b); };
    KVILT_TRY(detail::collections::find_differences(a, b, agree, [&](const std::string& key) {
        if (++found.count <= 100) found.keys.push_back(key);
    }));
    return found;
}

/// Copies a store while it is being written, then replays its changes until the application switches to the copy.
///
/// The source must have a change feed; see subscribe(). Nothing else may write to the target until finish() returns.
/// After an error or a crash, repeat the call or create a new LiveCopy, and the copy resumes where it stopped.
///
/// Only one thread at a time may use the object. The stores may be moved, but once either is closed or destroyed, calls
/// fail with Errc::closed.
template <class From, class To>
class LiveCopy {
    using Feed = typename decltype(subscribe(std::declval<From&>()))::value_type;
    static constexpr bool knows_more = !detail::collections::Has<From, ext::Trait::remote>; // Feed has has_more()

public:
    /// Prepares to copy `from` to `to`. Nothing is copied until the first call to catch_up() or finish().
    LiveCopy(From& from, To& to, const CopyOptions& options = {}) : parts_(from, to, options) {}

    /// Brings the target up to date with every write made to the source before this call.
    ///
    /// The first call copies the whole store, which can take a long time. Keep calling it regularly until you switch
    /// over, so that the source does not discard changes that have yet to be copied.
    ///
    /// @retval Errc::history_unavailable The source has discarded the needed history, or has committed a bulk load.
    ///     Start again with an empty target.
    /// @retval other The errors of copy(): Errc::exists, Errc::incompatible, Errc::invalid_argument, Errc::corruption,
    ///     Errc::closed, Errc::read_only, Errc::full, Errc::io, Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<CopyProgress> catch_up() {
        KVILT_TRY(begin());
        while (!parts_.state.complete) {
            KVILT_TRY(parts_.copy_part());
            // Drain the feed as we go, so that the source need not keep its history for the whole copy.
            KVILT_TRY(pass_on_known());
        }
        KVILT_TRY(pass_on_known());
        KVILT_TRY(parts_.make_durable());
        ready_ = true;
        return parts_.progress();
    }

    /// Copies the remaining changes and completes the move. Stop all writes to the source before calling it.
    ///
    /// Afterwards the application can write to the target, and further attempts to copy into it fail with Errc::exists.
    ///
    /// @retval Errc::history_unavailable The source has discarded the needed history, or has committed a bulk load.
    /// @retval other The errors of copy(): Errc::exists, Errc::incompatible, Errc::invalid_argument, Errc::corruption,
    ///     Errc::closed, Errc::read_only, Errc::full, Errc::io, Errc::unavailable, Errc::outcome_unknown.
    [[nodiscard]] Result<CopyProgress> finish() {
        KVILT_TRY(catch_up());
        ready_ = false;
        KVILT_TRY(parts_.finish());
        return parts_.progress();
    }

private:
    // After an error or exception, reloads the progress from the target, which is the only reliable record of it.
    Result<void> begin() {
        if (std::exchange(ready_, false)) return parts_.check_unfinished();
        feed_.reset();
        KVILT_TRY(parts_.resume("live copy", [this]() -> Result<std::string> {
            KVILT_TRY_ASSIGN(feed, subscribe(parts_.from()));
            return feed.position();
        }));
        KVILT_TRY_ASSIGN(feed, subscribe(parts_.from(), parts_.state.position));
        feed_.emplace(std::move(feed));
        return {};
    }

    // Replays the commits made before this call. It stops there because a busy store would never run out of new
    // commits.
    Result<void> pass_on_known() {
        std::string end;
        if constexpr (!knows_more) {
            KVILT_TRY_ASSIGN(present, feed_->current_end());
            end = std::move(present);
        }
        for (bool all = false; !all;) KVILT_TRY(pass_on(all, end));
        return {};
    }

    // Replays one batch of commits. Sets `all` once pass_on_known() has nothing more to replay.
    Result<void> pass_on(bool& all, const std::string& end) {
        Batch records;
        while (!all && records.bytes().size() < parts_.memory_bytes_max()) {
            KVILT_TRY_ASSIGN(commit, feed_->next());
            all = !commit;
            if (all) break;
            commit->records().for_each([&](const ext::LogRecord& record) { records.add(record.record()); });
            ++parts_.state.changes;
            if constexpr (knows_more)
                all = !feed_->has_more();
            else
                all = feed_->has_reached(end);
        }
        // The history of a server moves on even while this store is idle, and would leave the saved position behind.
        if (records.empty() && (knows_more || feed_->position() == parts_.state.position)) return {};
        parts_.state.position = feed_->position();
        Result<void> written = parts_.write(records);
        if (written || written.error() != Errc::invalid_argument) return written;
        return pass_on_current(records);
    }

    // The history keeps an entry that is too large for the target even after the program has replaced it. This writes
    // the keys' current values instead, which the rest of the feed would lead to anyway.
    Result<void> pass_on_current(const Batch& records) {
        Batch current;
        std::vector<std::string> keys;
        records.for_each([&](const ext::LogRecord& record) {
            if (record.kind() != RecordKind::put)
                current.add(record.record());
            else if (record.key() != detail::collections::copy_state_key)
                keys.emplace_back(record.key());
        });
        KVILT_TRY_ASSIGN(values, detail::collections::read_current(parts_.from(), keys));
        detail::collections::OtherSiblings none;
        for (std::size_t n = 0; n < keys.size(); ++n) values[n].add_to(current, none, keys[n]);
        return parts_.write(current);
    }

    detail::CopyInParts<From, To> parts_;
    std::optional<Feed> feed_{};
    bool ready_ = false; // the previous call succeeded
};

} // namespace kvilt::inline KVILT_ABI

#include <kvilt/detail/core/restore_macros.def>
