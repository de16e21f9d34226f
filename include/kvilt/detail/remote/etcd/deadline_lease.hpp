// Grants and ends the lease of one deadline.
//
// All stores share that lease, and a client whose clock is ahead must not end the values of the others. It therefore
// revokes only a lease that is about to expire and has no foreign keys. Otherwise a transaction erases its own keys.
//
// etcd's list of a lease's keys is not linearizable: it may be old, or show part of a commit. The transaction must
// nevertheless erase a row together with all of its index entries.
//   1. A marker is attached to the lease. A list that has it reflects all commits up to the marker's revision.
//   2. The transaction requires that no listed key has changed since that revision.
//   3. A key is missing from the list for a moment while it is overwritten, so two lists must agree.
#pragma once

#include <kvilt/detail/env/system_random.hpp>
#include <kvilt/detail/remote/etcd/key_space.hpp>
#include <kvilt/detail/remote/etcd/transaction_request.hpp>

#include <set>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

class DeadlineLease {
public:
    DeadlineLease(const PrefixedKeys& keys, Deadline deadline)
        : keys_(keys), deadline_(deadline), lease_(lease_of(deadline)) {}

    // Makes sure that the lease exists. A new one lasts until the deadline, and for more than `life_min_s` seconds.
    Result<void> grant(std::int64_t life_min_s) const {
        const auto write = [&](pbf_writer& to) {
            to.add_int64(1, std::max(left_s(), life_min_s) + 1);
            to.add_int64(2, lease_);
        };
        const Result<Slice> granted = keys_.send(Method::grant_lease, "grant lease", write, false);
        if (granted) return {};
        if (granted.error() != Errc::exists) return std::unexpected(granted.error());
        if (!keys_.has_system_clock()) return {}; // another clock may stand still while the lease runs
        for (const bool with_keys : {false, true}) {
            KVILT_TRY_ASSIGN(listing, list(with_keys));
            if (listing.left_s < 0 || listing.left_s >= left_s() - skew_max_s || !listing.own.empty()) return {};
        }
        return failure(Errc::incompatible, "grant lease",
                       "etcd would erase the value early, because a client whose clock is ahead of this one has used "
                       "the same expiry time: synchronize the clocks, and move the time by a microsecond");
    }

    // Erases all of the store's entries with this deadline at once, as etcd itself will later.
    Result<void> expire() {
        Result<void> done = erase_or_revoke();
        if (!done && done.error() == Errc::not_found) return {}; // the lease has expired
        return done;
    }

private:
    static constexpr std::int64_t skew_max_s = 3; // etcd counts in seconds, and grants at least two

    struct Listing {
        std::int64_t left_s = 0; // negative if the lease is gone
        std::set<std::string> own{};
        bool is_shared = false;
        bool has_marker = false;
    };

    std::int64_t left_s() const {
        return static_cast<std::int64_t>((deadline_ - std::min(deadline_, keys_.now())) / 1'000'000);
    }

    Result<void> erase_or_revoke() {
        const gpr_timespec end = keys_.client().time_limit();
        for (std::size_t keys_max = SIZE_MAX;;) {
            KVILT_TRY_ASSIGN(listing, list());
            if (!listing.is_shared && listing.left_s < skew_max_s) return revoke();
            const Result<bool> erased = erase(listing.own, keys_max);
            if (erased.value_or(false) && listing.own.size() <= keys_max) return {};
            if (!erased.ok() && erased.error() != Errc::conflict) {
                const bool is_too_large = erased.error() == Errc::invalid_argument;
                if ((is_too_large || erased.error() == Errc::full) &&
                    (!listing.is_shared || listing.left_s < skew_max_s))
                    return revoke();
                // In parts, which only a client of this store whose clock is behind can notice.
                keys_max = std::min(keys_max, listing.own.size()) / 2;
                if (!is_too_large || keys_max == 0) return std::unexpected(erased.error());
            }
            if (gpr_time_cmp(gpr_now(GPR_CLOCK_MONOTONIC), end) >= 0)
                return failure(Errc::unavailable, "commit",
                               "other clients keep writing values that have expired: synchronize the clocks");
        }
    }

    Result<void> revoke() const {
        const auto write = [&](pbf_writer& to) { to.add_int64(1, lease_); };
        KVILT_TRY(keys_.send(Method::revoke_lease, "revoke lease", write, false));
        return {};
    }

    Result<Listing> list(bool with_keys = true) const {
        const auto write = [&](pbf_writer& to) {
            to.add_int64(1, lease_);
            to.add_bool(2, with_keys);
        };
        KVILT_TRY_ASSIGN(reply, keys_.send(Method::list_lease, "list lease", write, false));
        return parse(reply.bytes(), [&](pbf_reader message) {
            Listing listing;
            listing.left_s = read_lease_reply(message, [&](std::string key) {
                if (!key.starts_with(keys_.prefix()) || !keys_.owns(key.erase(0, keys_.prefix().size())))
                    listing.is_shared = true;
                else if (key.starts_with(marker_prefix))
                    listing.has_marker = listing.has_marker || key == marker_;
                else
                    listing.own.insert(std::move(key));
            });
            return listing;
        });
    }

    // Returns false, or Errc::conflict, unless `own` are exactly the store's keys in the lease.
    Result<bool> erase(const std::set<std::string>& own, std::size_t keys_max) {
        marker_ = marker_prefix;
        coding::append(marker_, detail::SystemRandom().next());
        const auto put = [&](pbf_writer& to) { write_put(to, keys_.stored(marker_), {}, lease_); };
        const Result<Slice> attached = keys_.send(Method::put, "commit", put, true); // a repeat would break rule 1
        if (!attached && attached.error() == Errc::outcome_unknown) return false;
        if (!attached) return std::unexpected(attached.error());
        KVILT_TRY_ASSIGN(header, parse(attached->bytes(), read_reply_header));
        KVILT_TRY_ASSIGN(listing, list());
        if (!listing.has_marker || listing.own != own) return false;
        while (listing.own.size() > keys_max) listing.own.erase(std::prev(listing.own.end()));
        listing.own.insert(marker_);
        TransactionRequest request(keys_.prefix());
        for (const std::string& key : listing.own) {
            request.compare([&](pbf_writer& to) {
                write_bound(to, {keys_.prefix() + key, {}}, Target::changed_at, header.revision + 1);
            });
            request.then(Operation::erase, [&](pbf_writer& to) { write_erase(to, keys_.stored(key)); });
        }
        KVILT_TRY_ASSIGN(reply, keys_.client().send({Method::transaction, "commit", Slice(request.encode()), false}));
        return parse(reply.bytes(), [](pbf_reader message) {
            return read_transaction_reply(message, [](bool, std::size_t, pbf_reader) {}).succeeded;
        });
    }

    const PrefixedKeys& keys_;
    const Deadline deadline_;
    const std::int64_t lease_;
    std::string marker_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
