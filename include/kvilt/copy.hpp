// Moves a program's data from one store to another one, of any composition or engine. <kvilt/kvilt.hpp> does not
// include this.
//
//     kvilt::copy(shop, cluster).value();               // while nobody writes to `shop`
//
//     kvilt::LiveCopy move(shop, cluster);              // while the program writes to `shop`
//     move.catch_up().value();                          // copies everything, and what has changed meanwhile
//     ...                                               // now the program stops writing for a moment
//     move.finish().value();                            // copies the last changes; the program goes on with `cluster`
//
// docs/guides/moving_data.md
#pragma once

#include <kvilt/changes.hpp>
#include <kvilt/detail/transfer/copy_in_parts.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt {

// Copies all pairs, maps, tables and deadlines of a store to an empty one. Nobody may write to `from` meanwhile, nor to
// `to`. After an error or a crash, call it again: it goes on where it has stopped, or from the beginning if `from` is
// on Redis. Errc::exists: `to` has other keys, or a complete copy. Errc::incompatible: `to` cannot keep what `from`
// has, such as deadlines. Errc::corruption: `from` is damaged; its files are verified before and after the copy.
template <class From, class To>
    requires requires {
        From::provides;
        To::provides;
    }
[[nodiscard]] Result<CopyProgress> copy(From& from, To& to, const CopyOptions& options = {}) {
    detail::CopyInParts<From, To> parts(from, to, options);
    KVILT_TRY(parts.resume("copy", [] { return Result<std::string>(); }));
    while (!parts.state.complete) {
        if constexpr (collections::StoreKeys<From>::listed)
            KVILT_TRY(parts.copy_list());
        else
            KVILT_TRY(parts.copy_part());
    }
    KVILT_TRY(parts.finish());
    return parts.progress();
}

// Copies a store while the program writes to it, and follows its changes until the program goes on with the other one.
// `from` needs a change feed, as for subscribe(). Until finish(), only this object may write to `to`. After an error or
// a crash, call it again, or make a new one: it goes on where it has stopped. Threads: one at a time. The stores may be
// moved. Once one is closed or destroyed, calls fail with Errc::closed.
template <class From, class To>
class LiveCopy {
    using Feed = typename decltype(subscribe(std::declval<From&>()))::value_type;
    static constexpr bool knows_more = !Provides<From, Capability::remote>; // whether the feed has has_more()

public:
    LiveCopy(From& from, To& to, const CopyOptions& options = {}) : parts_(from, to, options) {}

    // When it returns, `to` has all that was written to `from` before the call. The first call copies everything, which
    // may take long. Call it again until the program has switched, so that `from` still has all changes.
    // Errc::gap: it has not, or there was a bulk load: begin with an empty store. Others as for copy().
    [[nodiscard]] Result<CopyProgress> catch_up() {
        KVILT_TRY(begin());
        while (!parts_.state.complete) {
            KVILT_TRY(parts_.copy_part());
            KVILT_TRY(pass_on_known()); // so that the source need not keep them until everything is copied
        }
        KVILT_TRY(pass_on_known());
        KVILT_TRY(parts_.make_durable());
        ready_ = true;
        return parts_.progress();
    }

    // The last call, when nobody writes to `from` any more: as catch_up(). From then on the program may write to `to`,
    // and no copy can: it returns Errc::exists.
    [[nodiscard]] Result<CopyProgress> finish() {
        KVILT_TRY(catch_up());
        ready_ = false;
        KVILT_TRY(parts_.finish());
        return parts_.progress();
    }

private:
    // After an error or an exception, the target alone knows what is copied.
    Result<void> begin() {
        if (std::exchange(ready_, false)) return parts_.check();
        feed_.reset();
        KVILT_TRY(parts_.resume("live copy", [this]() -> Result<std::string> {
            KVILT_TRY_ASSIGN(feed, subscribe(parts_.from()));
            return feed.position();
        }));
        KVILT_TRY_ASSIGN(feed, subscribe(parts_.from(), parts_.state.position));
        feed_.emplace(std::move(feed));
        return {};
    }

    // Passes on all that was written before the call, and not much more: a busy program always has something new.
    Result<void> pass_on_known() {
        std::string end;
        if constexpr (!knows_more) {
            KVILT_TRY_ASSIGN(present, feed_->current_end());
            end = std::move(present);
        }
        for (bool all = false; !all;) KVILT_TRY(pass_on(all, end));
        return {};
    }

    // Passes on some commits. Sets `all` if there is none left that pass_on_known() must pass on.
    Result<void> pass_on(bool& all, const std::string& end) {
        Batch records;
        while (!all && records.bytes().size() < parts_.memory_bytes_max()) {
            KVILT_TRY_ASSIGN(commit, feed_->next());
            all = !commit;
            if (all) break;
            commit->records().for_each([&](const LogRecord& record) { records.add(record.record()); });
            ++parts_.state.changes;
            if constexpr (knows_more)
                all = !feed_->has_more();
            else
                all = feed_->has_reached(end);
        }
        if (records.empty()) return {};
        parts_.state.position = feed_->position();
        return parts_.write(records);
    }

    detail::CopyInParts<From, To> parts_;
    std::optional<Feed> feed_{};
    bool ready_ = false; // the last call has succeeded
};

} // namespace kvilt
