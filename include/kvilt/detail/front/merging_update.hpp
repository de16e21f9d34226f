// The read-modify-write of a key that may have siblings, for stores, clients, maps and tables.
// docs/guides/conflict_resolution.md
#pragma once

#include <kvilt/backend/backend.hpp>
#include <kvilt/detail/front/update_function.hpp>

#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail {

// Whether `Merge` is a conflict::MergeFunction, which works on encoded values, rather than a function of decoded ones.
template <class Merge, class Value>
concept MergesEncoded = !std::is_invocable_r_v<Value, Merge&, std::vector<Value>&> &&
                        requires(Merge& merge, std::span<const Bytes> siblings) {
                            { merge.merge(siblings) } -> std::same_as<std::string>;
                        };

// A callback for read_siblings() that receives every sibling, even if the conflict policy has a merge function.
struct CollectUnmerged {
    std::vector<std::string>& siblings;
    void operator()(Bytes one) const { siblings.emplace_back(one); }
};

// Returns whether the call is valid, so that an invalid one produces a single diagnostic.
template <class B, class Value, class Merge>
consteval bool can_update_merged() {
    constexpr bool has_siblings = Provides<B, Capability::siblings> || Provides<B, Trait::merged_siblings>;
    constexpr bool merges = std::is_invocable_r_v<Value, Merge&, std::vector<Value>&> || MergesEncoded<Merge, Value>;
    static_assert(has_siblings, "kvilt: update() with a merge function needs a ring with conflict::VectorClock. "
                                "Other stores return no siblings to merge.");
    static_assert(!has_siblings || merges,
                  "kvilt: the merge function of update() takes the siblings and returns one value, as in [](const "
                  "std::vector<Cart>& siblings) -> Cart. On a store's own keys, name the type: update<Cart>(...).");
    return has_siblings && merges;
}

// Reads the siblings of `key`, and makes `options` replace them and keep their TTL.
template <class B>
Result<std::vector<std::string>> read_for_update(const B& backend, Bytes key, typename B::PutOptions& options) {
    if (!options.context.empty())
        return failure(Errc::invalid_argument, "update", "update() reads the context itself: omit it, or call put()");
    for (;;) {
        std::vector<std::string> siblings;
        KVILT_TRY_ASSIGN(context, backend.read_siblings(key, {.level = options.level}, CollectUnmerged{siblings}));
        options.context = std::move(context);
        if constexpr (Provides<B, Capability::expires>)
            if (!siblings.empty() && !options.has_deadline() && backend.ttl_state().in_use()) {
                KVILT_TRY_ASSIGN(left, backend.ttl(key, {.level = options.level}));
                if (!left) continue; // the siblings have just expired
                if (*left != std::chrono::microseconds::max()) options.expires_in = *left;
            }
        return siblings;
    }
}

// decode(Bytes) returns a Result<Value>, and write(const std::optional<Value>&, options) any Result. Both must check
// that the store is still open if they use it, because a function of the user may have closed it.
template <class Value, class B, class Merge, class Change, class Decode, class Write>
Result<bool> update_merged(const B& backend, Bytes key, Merge& merge, Change& change, typename B::PutOptions options,
                           Decode decode, Write write) {
    KVILT_TRY_ASSIGN(stored, detail::read_for_update(backend, key, options));
    std::vector<Value> siblings;
    for (const std::string& one : stored) {
        KVILT_TRY_ASSIGN(sibling, decode(one));
        siblings.push_back(std::move(sibling));
    }
    std::optional<Value> value;
    if (stored.size() == 1) value.emplace(std::move(siblings.front()));
    if (stored.size() > 1) {
        if constexpr (MergesEncoded<Merge, Value>) {
            const std::string encoded = merge.merge(std::vector<Bytes>(stored.begin(), stored.end()));
            KVILT_TRY_ASSIGN(merged, decode(encoded));
            value.emplace(std::move(merged));
        } else {
            value.emplace(merge(siblings));
        }
    }
    if (!detail::run_change(change, value) || (stored.empty() && !value)) return false;
    KVILT_TRY(write(value, options));
    return true;
}

} // namespace kvilt::inline KVILT_ABI::detail
