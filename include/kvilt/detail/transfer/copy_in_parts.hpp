// The resumable scan of the source store that copy() and LiveCopy share.
#pragma once

#include <kvilt/detail/transfer/copy_rows.hpp>

#include <optional>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// Instantiated first, so that this message is the first compiler error.
template <class From>
struct CanBeCopied {
    static_assert(collections::StoreKeys<From>::can_be_found,
                  "kvilt: the keys of this store are unordered, so it cannot be copied incrementally. Open it with "
                  "memtable::Art.");
};

// Snapshots, transactions and clients have `provides` too.
template <class S>
concept IsWholeStore = requires(std::remove_const_t<S>& owner) { owner.close(); };

template <class... Stores>
struct AreWholeStores {
    static_assert((IsWholeStore<Stores> && ...),
                  "kvilt: copy() and compare() take whole stores, not snapshots, transactions, clients or a DualStore. "
                  "Pass the store itself.");
};

// Reads the source in chunks, and records its progress in the target.
template <class From, class To>
class CopyInParts : CanBeCopied<From> {
public:
    CopyInParts(From& from, To& to, const CopyOptions& options)
        : from_(BackendAccess::borrow(from)), to_(BackendAccess::borrow(to)), options_(options) {}

    // Fails with Errc::closed if either store is closed or was inherited through fork().
    Result<void> check() const {
        KVILT_TRY(from_.check());
        KVILT_TRY(to_.check());
        KVILT_TRY(BackendAccess::check(*from_));
        return BackendAccess::check(*to_);
    }

    // Loads the progress of an earlier attempt. If there is none, calls begin() to get the source's change feed
    // position, before anything is written to the target.
    template <class Begin>
    Result<void> resume(const char* kind, Begin begin) {
        KVILT_TRY(check());
        collections::CopyTarget<To> target(*to_);
        KVILT_TRY_ASSIGN(known, target.find_state(kind));
        if (!known || !known->complete) KVILT_TRY(collections::prepare_source(*from_));
        if (!known) KVILT_TRY(collections::check_collections_fit<To>(*from_));
        is_resumed = known.has_value();
        if (known) {
            state = std::move(*known);
            return {};
        }
        KVILT_TRY_ASSIGN(position, begin());
        state = {.kind = kind, .position = std::move(position)};
        return target.write_state(state);
    }

    // Copies a store that can list its keys but not scan them in order. After an error, the copy starts over.
    Result<void> copy_list() {
        const auto copy_keys = [&](const std::vector<std::string>& keys) -> Result<std::uint64_t> {
            KVILT_TRY_ASSIGN(values, collections::read_current(*from_, keys));
            Batch records;
            collections::OtherSiblings others;
            for (std::size_t n = 0; n < keys.size(); ++n) {
                if (!values[n].value) continue; // it has expired
                values[n].add_to(records, others, keys[n]);
                state.pairs += !collections::is_catalogue_key(keys[n]);
                state.bytes += keys[n].size() + values[n].value->size();
            }
            KVILT_TRY(write(records, others));
            return records.bytes().size();
        };
        state.pairs = state.bytes = 0;
        KVILT_TRY(collections::for_each_chunk(*from_, options_.memory_bytes_max, copy_keys));
        state.complete = true;
        return {};
    }

    Result<void> copy_part() {
        Batch records;
        collections::OtherSiblings others;
        KVILT_TRY(collections::read_part(*from_, state, records, others, options_.memory_bytes_max));
        KVILT_TRY(check()); // the deadlines are wrong if another thread has closed the source
        if (state.complete) KVILT_TRY(collections::verify_copied(*from_));
        return write(records, others);
    }
    Result<void> write(Batch& records, const collections::OtherSiblings& others = {}) {
        // The feed would never report that a power loss has undone a write that the scan saw.
        if constexpr (!std::is_const_v<From> && collections::Has<From, Capability::syncs> &&
                      !collections::Has<From, Capability::replicated> && !collections::Has<From, Trait::remote>)
            if (!state.position.empty()) KVILT_TRY(BackendAccess::backend(*from_).sync());
        KVILT_TRY(collections::CopyTarget<To>(*to_).write(records, others, state));
        if (options_.on_progress) options_.on_progress(progress());
        return check(); // on_progress may have closed a store
    }

    // Compares the stores. Their clocks may disagree, and a server may drop a TTL of many decades.
    Result<bool> is_up_to_date() {
        if (detail::actual_capabilities(BackendAccess::backend(*to_)).has(Capability::evicting)) return true;
        KVILT_TRY(collections::read_barrier(*from_, "copy store"));
        KVILT_TRY(collections::CopyTarget<To>(*to_).read_barrier());
        constexpr Deadline minute_us = 60'000'000;
        const auto agree = [&](const collections::CurrentValue& a, const collections::CurrentValue& b) {
            const Deadline now = system_time();
            const Deadline first = std::min(a.deadline, b.deadline);
            const bool is_distant = first > now + minute_us * 60 * 24 * 365 * 30;
            if (!a.value || !b.value) return a.value == b.value || first < now + minute_us;
            return a.equals(b, is_distant ? no_deadline : minute_us);
        };
        // A merged value changes when one of its siblings expires, which is no reason to start over.
        const auto copy_merge_again = [&]([[maybe_unused]] const std::string& key) -> Result<bool> {
            if constexpr (collections::merges_siblings<From>()) {
                KVILT_TRY_ASSIGN(merged, collections::read_current(*from_, {key}));
                KVILT_TRY_ASSIGN(copied, collections::read_current(*to_, {key}));
                if (merged[0].value && copied[0].value) copied[0].value = merged[0].value;
                if (!collections::may_have_ttls(BackendAccess::backend(*from_)) || !agree(merged[0], copied[0]))
                    return false;
                Batch records;
                collections::OtherSiblings none;
                merged[0].add_to(records, none, key);
                KVILT_TRY(collections::CopyTarget<To>(*to_).write(records));
                return true;
            } else {
                return false;
            }
        };
        Result<bool> is_same = true;
        KVILT_TRY(collections::find_differences(*from_, *to_, agree, [&](const std::string& key) {
            if (is_same.value_or(false)) is_same = copy_merge_again(key);
        }));
        KVILT_TRY(check());
        return is_same;
    }

    // Called if the source of an offline copy has changed. Keeps a later call from resuming the copy.
    std::unexpected<Error> give_up() {
        state.kind = "outdated";
        KVILT_TRY(collections::CopyTarget<To>(*to_).write_state(state));
        return failure(Errc::conflict, "copy store",
                       "the source was written to during the copy, the new store has changed, or their clocks are over "
                       "a minute apart: start over with an empty store, and either stop the writes or use LiveCopy");
    }

    Result<void> check_unfinished() const {
        KVILT_TRY(check());
        return collections::CopyTarget<To>(*to_).check_unfinished();
    }
    Result<void> make_durable() { return collections::CopyTarget<To>(*to_).make_durable(); }
    Result<void> finish() { return collections::CopyTarget<To>(*to_).finish(state); }

    CopyProgress progress() const { return {state.pairs, state.bytes, state.changes}; }
    From& from() const { return *from_; }
    std::size_t memory_bytes_max() const noexcept { return options_.memory_bytes_max; }

    collections::CopyState state{};
    bool is_resumed = false;

private:
    Lease<From> from_;
    Lease<To> to_;
    CopyOptions options_;
};

} // namespace kvilt::inline KVILT_ABI::detail
