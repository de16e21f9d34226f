// Erases all of a store's entries with one deadline at once, as etcd itself will a little later.
//
// Revoking their lease does that. But stores share the lease of a deadline, and this client's clock may be ahead, so a
// lease that also has the keys of other stores is left to expire. A transaction then erases this store's keys.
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

class LeaseExpiry {
public:
    LeaseExpiry(const PrefixedKeys& keys, Deadline deadline) : keys_(keys), lease_(lease_of(deadline)) {}

    Result<void> run() {
        Result<void> done = erase_or_revoke();
        if (!done && done.error() == Errc::not_found) return {}; // the lease has expired
        return done;
    }

private:
    struct Listing {
        std::set<std::string> own{};
        bool is_shared = false;
        bool has_marker = false;
    };

    Result<void> erase_or_revoke() {
        const gpr_timespec end = keys_.client().time_limit();
        for (;;) {
            KVILT_TRY_ASSIGN(listing, list());
            if (!listing.is_shared) return revoke();
            const Result<bool> erased = erase(listing.own);
            if (erased.value_or(false)) return {};
            if (!erased.ok() && erased.error() == Errc::invalid_argument) return revoke(); // too many for one request
            if (!erased.ok() && erased.error() != Errc::conflict) return std::unexpected(erased.error());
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
            while (message.next(5, protozero::pbf_wire_type::length_delimited)) {
                std::string key = message.get_string();
                if (!key.starts_with(keys_.prefix()) || !keys_.owns(key.erase(0, keys_.prefix().size())))
                    listing.is_shared = true;
                else if (key.starts_with(marker_prefix))
                    listing.has_marker = listing.has_marker || key == marker_;
                else
                    listing.own.insert(std::move(key));
            }
            return listing;
        });
    }

    // Returns false, or Errc::conflict, unless `own` are exactly the store's keys in the lease.
    Result<bool> erase(const std::set<std::string>& own) {
        marker_ = marker_prefix;
        coding::append(marker_, detail::SystemRandom().next());
        const auto put = [&](pbf_writer& to) { write_put(to, keys_.stored(marker_), {}, lease_); };
        const Result<Slice> attached = keys_.send(Method::put, "commit", put, true); // a repeat would break rule 1
        if (!attached && attached.error() == Errc::outcome_unknown) return false;
        if (!attached) return std::unexpected(attached.error());
        KVILT_TRY_ASSIGN(header, parse(attached->bytes(), read_reply_header));
        KVILT_TRY_ASSIGN(listing, list());
        if (!listing.has_marker || listing.own != own) return false;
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
    const std::int64_t lease_;
    std::string marker_{};
};

} // namespace kvilt::inline KVILT_ABI::remote::etcd::detail
