// Grants and ends the lease of one deadline.
//
// A client ends a lease by erasing its store's keys in a transaction. Revoking it cannot be made conditional, and would
// free the ID for another store. Besides, kvilt 0.37 and earlier attach their keys to the leases of other stores.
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

#include <optional>
#include <set>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::etcd::detail {

class DeadlineLease {
public:
    DeadlineLease(const PrefixedKeys& keys, Deadline deadline)
        : keys_(keys), deadline_(deadline), lease_(lease_of(deadline)) {}

    // Returns false if the lease exists. A new one lasts for more than `life_min_s` seconds, and until a second after
    // the deadline: see RemovesExpired.
    Result<bool> grant(std::int64_t life_min_s) const {
        const auto write = [&](pbf_writer& to) {
            to.add_int64(1, std::max(left_s() + 1, life_min_s) + 1);
            to.add_int64(2, lease_);
        };
        const Result<Slice> granted = keys_.send(Method::grant_lease, "grant lease", write, false);
        if (granted) return true;
        if (granted.error() == Errc::exists) return false;
        return std::unexpected(granted.error());
    }

    struct Usage {
        std::size_t own_keys = 0;
        std::size_t foreign_keys = 0;
    };

    // Downloads the names of all keys in the lease.
    Result<Usage> usage() const {
        const Result<Listing> listing = list();
        if (!listing && listing.error().os_code == os::access_denied) return Usage{.foreign_keys = 1};
        if (!listing) return std::unexpected(listing.error());
        return Usage{listing->own.size(), listing->foreign_keys};
    }

    // Tells the store's other clients to write `chosen` for this deadline. The record ends with the chosen lease.
    Result<Slice> record_choice(Deadline chosen) const {
        const auto put = [&](pbf_writer& to) { write_put(to, keys_.stored(choice_key()), {}, lease_of(chosen)); };
        return keys_.send(Method::put, "grant lease", put, false);
    }

    Result<std::optional<Deadline>> recorded_choice() const {
        const std::string key = choice_key();
        const auto get = [&](pbf_writer& to) { write_get(to, keys_.stored(key), {}); };
        const Result<Slice> reply = keys_.send(Method::range, "grant lease", get, false);
        if (!reply && reply.error().os_code == os::access_denied) return std::nullopt;
        if (!reply) return std::unexpected(reply.error());
        return parse(reply->bytes(), [&](pbf_reader message) {
            std::optional<Deadline> chosen;
            read_get_reply(message, keys_.stored(key), [&](const KeyValue& one) { chosen = deadline_of(one.lease); });
            return chosen != no_deadline ? chosen : std::nullopt; // a mirror of the cluster has no leases
        });
    }

    // Erases all of the store's entries with this deadline at once, as etcd itself will later.
    Result<void> expire() const {
        Result<void> done = erase_or_revoke();
        if (!done && done.error() == Errc::not_found) return {}; // the lease has expired
        return done;
    }

private:
    struct Listing {
        std::set<std::string> own{};
        std::set<std::string> markers{};
        std::size_t foreign_keys = 0;
    };

    std::string choice_key() const { return std::string(marker_prefix) + "lease" + std::to_string(lease_); }

    std::int64_t left_s() const {
        return static_cast<std::int64_t>((deadline_ - std::min(deadline_, keys_.now())) / 1'000'000);
    }

    Result<void> erase_or_revoke() const {
        const gpr_timespec end = keys_.client().time_limit();
        for (std::size_t keys_max = SIZE_MAX;;) {
            KVILT_TRY_ASSIGN(listing, list());
            const Result<bool> erased = erase(listing.own, keys_max);
            if (erased.value_or(false) && listing.own.size() <= keys_max) return {};
            if (!erased.ok() && erased.error() != Errc::conflict) {
                const bool is_too_large = erased.error() == Errc::invalid_argument;
                const bool is_full = erased.error() == Errc::full;
                if (listing.own.empty() && (is_full || erased.error().os_code == os::access_denied)) return {};
                if ((is_too_large || is_full) && listing.foreign_keys == 0) return revoke(); // still atomic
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

    Result<Listing> list() const {
        const auto write = [&](pbf_writer& to) {
            to.add_int64(1, lease_);
            to.add_bool(2, true); // `keys`
        };
        KVILT_TRY_ASSIGN(reply, keys_.send(Method::list_lease, "list lease", write, false));
        return parse(reply.bytes(), [&](pbf_reader message) {
            Listing listing;
            read_lease_reply(message, [&](std::string key) {
                if (!key.starts_with(keys_.prefix()) || !keys_.owns(key.erase(0, keys_.prefix().size())))
                    ++listing.foreign_keys;
                else if (key.starts_with(marker_prefix))
                    listing.markers.insert(std::move(key));
                else
                    listing.own.insert(std::move(key));
            });
            return listing;
        });
    }

    // Returns false, or Errc::conflict, unless `own` are exactly the store's keys in the lease.
    Result<bool> erase(const std::set<std::string>& own, std::size_t keys_max) const {
        std::string marker(marker_prefix);
        coding::append(marker, detail::SystemRandom().next());
        const auto put = [&](pbf_writer& to) { write_put(to, keys_.stored(marker), {}, lease_); };
        const Result<Slice> attached = keys_.send(Method::put, "commit", put, true); // a repeat would break rule 1
        if (!attached && attached.error() == Errc::outcome_unknown) return false;
        if (!attached) return std::unexpected(attached.error());
        KVILT_TRY_ASSIGN(header, parse(attached->bytes(), read_reply_header));
        KVILT_TRY_ASSIGN(listing, list());
        if (!listing.markers.contains(marker) || listing.own != own) return false;
        while (listing.own.size() > keys_max) listing.own.erase(std::prev(listing.own.end()));
        listing.own.insert(marker);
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
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
