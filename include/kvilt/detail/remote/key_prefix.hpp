// Isolates stores that share servers, even if one store's prefix starts with another's.
//
// In the plain layout, key "2x" of the store "shop" and key "x" of the store "shop2" have the same name on the server.
// The terminated layout avoids this by inserting a terminator after the prefix.
//
// Invariants:
//   1. No prefix contains `reserved_word`, and no suffix of that word is also a prefix of it. The key spaces of two
//      terminated stores are therefore disjoint, and a plain store can recognize the keys of every terminated store.
//   2. The first open() records the layout with a compare-and-set, so all clients agree on it, even while the store is
//      empty.
//   3. A store that already has plain keys stays plain. Opening never moves or hides its data.
//   4. Plain stores with nested prefixes cannot tell their keys apart. open() refuses to create such a store by
//      default, and a listing of the outer store fails when it reaches the inner store's layout record.
// docs/formats/remote.md
#pragma once

#include <kvilt/core/range.hpp>
#include <kvilt/detail/backend/operations.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/env/os/error_codes.hpp>
#include <kvilt/remote/options.hpp>

#include <iterator>
#include <optional>
#include <set>
#include <string>
#include <utility>

namespace kvilt::inline KVILT_ABI::remote::detail {

inline constexpr Bytes reserved_word("#kvilt:");
inline constexpr Bytes prefix_terminator("#kvilt:keys/");

// The layout record is stored at `Options::prefix` plus this key. It cannot collide with a row key, in which the second
// 0xFF would have to be followed by an eight-byte collection number.
inline constexpr Bytes layout_key("\xffkvilt:m\xfflayout");
// On Redis, a plain store leaves this key under each shorter prefix that would contain it, for kvilt 0.35 to 0.37.
inline constexpr Bytes nesting_key("#kvilt:nested");
inline constexpr Bytes plain_layout("plain");
inline constexpr Bytes terminated_layout("terminated");

// The bytes that precede every key of a store on the server.
struct KeyPrefix {
    std::string bytes{};
    bool shared = false; // names that start with `bytes` may belong to other stores

    // Returns false for layout records, and for keys of other stores that use KeyLayout::terminated. `key` is the name
    // on the server with this prefix removed.
    bool owns(Bytes key) const noexcept {
        if (!shared) return key != layout_key;
        if (is_row_key(key)) return key != layout_key;
        return key.find(reserved_word) == Bytes::npos && !key.ends_with(layout_key) &&
               completed_bytes(prefix_terminator, key) == 0 && completed_bytes(layout_key, key) == 0;
    }

    // If `word` straddles the boundary between `bytes` and `key`, returns how many of its bytes are in `key`, and
    // otherwise 0. For example, the store "shop#" sees the key "x" of the terminated store "shop" as "kvilt:keys/x".
    std::size_t completed_bytes(Bytes word, Bytes key) const noexcept {
        for (std::size_t split = 1; split < word.size(); ++split)
            if (key.starts_with(word.substr(split)) && Bytes(bytes).ends_with(word.substr(0, split)))
                return word.size() - split;
        return 0;
    }

    // Whether `key` is the layout record of a store with a longer prefix.
    static bool is_nested_record(Bytes key) noexcept { return key != layout_key && key.ends_with(layout_key); }

    // The error for a listing that has found such a record with the value `plain_layout`.
    [[KVILT_COLD]] std::unexpected<Error> overlap_error(Bytes record) const {
        record.remove_suffix(layout_key.size());
        return failure(Errc::incompatible, "scan",
                       "the range contains the store with the prefix \"" + bytes + std::string(record) +
                           "\": read smaller ranges, or open this store with .key_layout = KeyLayout::plain to read "
                           "the keys of both");
    }

    // Fails with Errc::invalid_argument if the key's name on the server is reserved for another store.
    Result<void> check_owns(Bytes key) const {
        if (!shared || owns(key)) [[likely]]
            return {};
        return failure(Errc::invalid_argument, "use key",
                       "the prefix and this key form a name that contains \"#kvilt:\", which is reserved for other "
                       "stores: use another key");
    }
};

// Recognizes a key of another store whose prefix starts with ours, provided that it is that store's layout record, its
// catalogue or one of its rows. Returns the part of the other prefix that extends beyond ours.
inline std::optional<Bytes> nested_prefix_of(Bytes key) noexcept {
    const std::size_t at = key.find(row_marker);
    if (at == 0 || at == Bytes::npos) return std::nullopt;
    return key.substr(0, at);
}

// Fails with Errc::invalid_option if the prefix could overlap the keys of a store that uses KeyLayout::terminated.
inline Result<void> check_prefix(Bytes prefix) {
    if (prefix.find(reserved_word) == Bytes::npos) return {};
    return failure(Errc::invalid_option, "open store", "\"#kvilt:\" is reserved: choose a .prefix without it");
}

// Determines the layout of a store while it is being opened.
//
// `Backend` reads and writes under the unmodified prefix. `List` is called as list(visit); it calls visit(Bytes key)
// for each name under that prefix, in any order, until visit returns Visit::stop, and returns a Result<void>.
// `Move` is called as move(KeyPrefix), and makes the backend use that prefix.
template <class Backend, class List, class Move>
class LayoutChooser {
public:
    LayoutChooser(Backend& backend, List list, Move move)
        : backend_(backend), list_(std::move(list)), move_(std::move(move)) {}

    // Costs one read. The first call for a store adds one write and a read per separator in the prefix. It may list the
    // keys under the prefix, as does any call whose layout differs from the record.
    Result<KeyPrefix> choose(const std::string& prefix, KeyLayout wanted) {
        const bool automatic = wanted == KeyLayout::automatic;
        const auto result = [&](Bytes layout) {
            if (layout == terminated_layout) return KeyPrefix{prefix + std::string(prefix_terminator), false};
            return KeyPrefix{prefix, automatic && !prefix.empty()};
        };
        if (automatic && !prefix.empty() && !prefix.ends_with('/') && !prefix.ends_with(':')) {
            KVILT_TRY_ASSIGN(layout, find_or_record(prefix));
            if (layout == plain_layout || layout == terminated_layout) return result(layout);
            return failure(Errc::incompatible, "open store",
                           "this version of kvilt does not recognize the store's key layout: use a newer version");
        }
        const Bytes layout = wanted == KeyLayout::terminated ? terminated_layout : plain_layout;
        if (prefix.empty()) return result(layout);
        KVILT_TRY(confirm(prefix, layout, automatic));
        return result(layout);
    }

private:
    // Compares a layout that follows from the options with the record, or records it.
    Result<void> confirm(const std::string& prefix, Bytes layout, bool automatic) {
        KVILT_TRY_ASSIGN(recorded, unless_denied(read(layout_key), {std::string(layout)}));
        if (!recorded) {
            if (automatic) KVILT_TRY(check_no_overlap(prefix));
            if (layout == plain_layout) mark_as_nested(prefix);
            if (record(layout).value_or(true)) return {}; // a store that takes no writes must still be readable
            KVILT_TRY_ASSIGN(meanwhile, read(layout_key));
            recorded = std::move(meanwhile);
        }
        if (!recorded || *recorded == layout) return {};
        // kvilt 0.14 ignored the record in this case, so the store may have keys in both layouts (invariant 3).
        // Unless such keys are seen, the wrong layout would show an empty store.
        KVILT_TRY_ASSIGN(is_used, automatic ? Result<bool>(false) : unless_denied(has_keys(prefix, layout), false));
        if (is_used) return {};
        return failure(Errc::incompatible, "open store",
                       "the store was created with .key_layout = KeyLayout::" + *recorded +
                           ": set that option in this client too, or " +
                           (automatic ? "KeyLayout::plain to reach keys that were written without it"
                                      : "copy the store to a new prefix to change its layout"));
    }

    // A user whose permissions rule out a check can still open the store.
    template <class T>
    static Result<T> unless_denied(Result<T> result, T assumed) {
        if (!result.ok() && result.error().os_code == os::access_denied) return assumed;
        return result;
    }

    Result<bool> has_keys(const std::string& prefix, Bytes layout) {
        const KeyPrefix plain{prefix, true};
        bool found = false;
        KVILT_TRY(list_([&](Bytes key) {
            found = layout == plain_layout ? plain.owns(key) : key.starts_with(prefix_terminator);
            return found ? Visit::stop : Visit::more;
        }));
        return found;
    }

    // Enforces invariant 4 for a store that has no record. One that is seen to have keys must still open.
    Result<void> check_no_overlap(const std::string& prefix) {
        auto others = shorter_prefixes(prefix);
        const Result<void> listed = list_([&](Bytes key) {
            if (KeyPrefix::is_nested_record(key))
                others.insert(prefix + std::string(key.substr(0, key.size() - layout_key.size())));
            return Visit::more;
        });
        // The server may refuse for good: to this user, behind a proxy without SCAN, or for an overfull hash slot.
        if (!listed && listed.error() != Errc::io && listed.error() != Errc::full) return listed;
        if (!listed)
            return failure(listed.error().code, "open store",
                           "cannot list the keys to rule out an overlap with another store, so allow that, or set "
                           ".key_layout: to KeyLayout::plain if any client has used this prefix without the option, "
                           "and otherwise to KeyLayout::terminated: " +
                               listed.error().subject,
                           listed.error().os_code);
        for (const std::string& other : others) {
            move_(KeyPrefix{other});
            KVILT_TRY_ASSIGN(layout, unless_denied(read(layout_key), {}));
            move_(KeyPrefix{prefix});
            if (layout != plain_layout) continue;
            KVILT_TRY_ASSIGN(detected, unless_denied(detect(prefix), plain_layout));
            if (detected == plain_layout) return {};
            return failure(Errc::incompatible, "open store",
                           "the prefixes \"" + prefix + "\" and \"" + other +
                               "\" overlap, so the two stores would mix their keys: set .key_layout = "
                               "KeyLayout::terminated, or choose another prefix");
        }
        return {};
    }

    static std::set<std::string, std::less<>> shorter_prefixes(const std::string& prefix) {
        std::set<std::string, std::less<>> shorter;
        for (std::size_t size = 1; size < prefix.size(); ++size)
            if (prefix[size - 1] == '/' || prefix[size - 1] == ':') shorter.emplace(prefix, 0, size);
        return shorter;
    }

    void mark_as_nested(const std::string& prefix) {
        if (Provides<Backend, Capability::ordered_keys>) return;
        for (const std::string& other : shorter_prefixes(prefix)) {
            move_(KeyPrefix{other});
            static_cast<void>(backend_.write(nesting_key, Bytes(), Equals(), WriteOptions())); // may not be permitted
        }
        move_(KeyPrefix{prefix});
    }

    Result<std::string> find_or_record(const std::string& prefix) {
        for (;;) {
            KVILT_TRY_ASSIGN(recorded, read(layout_key));
            if (recorded) return std::move(*recorded);
            const Result<Bytes> detected = detect(prefix);
            if (!detected)
                return failure(detected.error().code, "open store",
                               "cannot list the keys to detect their layout, so set .key_layout: " +
                                   detected.error().subject,
                               detected.error().os_code);
            const Result<bool> written = record(*detected);
            if (written.ok() && !*written) continue; // another client recorded it first
            // Continue even if the layout could not be recorded because the user lacks write permission or the server
            // is full. The store must still be readable in those cases.
            if (written.ok() || written.error().os_code == os::access_denied || written.error() == Errc::full)
                return std::string(*detected);
            if (written.error() != Errc::outcome_unknown) return std::unexpected(written.error());
            KVILT_TRY_ASSIGN(meanwhile, read(layout_key));
            if (meanwhile) return std::move(*meanwhile);
            return failure(Errc::unavailable, "open store", "cannot record the key layout: " + written.error().subject);
        }
    }

    // Chooses the plain layout if any name under the prefix cannot be attributed to another store.
    Result<Bytes> detect(const std::string& prefix) {
        const KeyPrefix plain{prefix, true};
        bool terminated = false; // set if the store has terminated keys, but its layout record was evicted
        bool has_candidates = false;
        std::set<std::string, std::less<>> nested;
        KVILT_TRY(list_([&](Bytes key) {
            terminated = key.starts_with(prefix_terminator);
            has_candidates = has_candidates || plain.owns(key);
            if (const auto longer = nested_prefix_of(key)) nested.emplace(*longer);
            return terminated ? Visit::stop : Visit::more;
        }));
        if (terminated || !has_candidates) return terminated_layout;
        for (auto longer = nested.begin(); longer != nested.end();) {
            KVILT_TRY_ASSIGN(layout, read(*longer + std::string(layout_key)));
            longer = layout == terminated_layout ? nested.erase(longer) : std::next(longer);
        }
        bool has_own = false;
        KVILT_TRY(list_([&](Bytes key) {
            has_own = plain.owns(key);
            for (std::size_t size = 1; has_own && size <= key.size(); ++size)
                has_own = !nested.contains(key.substr(0, size));
            return has_own ? Visit::stop : Visit::more;
        }));
        return has_own ? plain_layout : terminated_layout;
    }

    Result<std::optional<std::string>> read(Bytes key) {
        std::optional<std::string> value;
        KVILT_TRY(detail::view_value(backend_, key, {}, [&](Bytes found) { value = found; }));
        return value;
    }
    Result<bool> record(Bytes layout) { return backend_.write(layout_key, layout, Equals(), WriteOptions()); }

    Backend& backend_;
    List list_;
    Move move_;
};

} // namespace kvilt::inline KVILT_ABI::remote::detail
