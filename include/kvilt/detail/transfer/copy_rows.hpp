// Copies the entire contents of one store into another in chunks, for <kvilt/copy.hpp> and <kvilt/dual_store.hpp>.
// docs/guides/moving_data.md
#pragma once

#include <kvilt/codec/value_codec.hpp>
#include <kvilt/core/batch.hpp>
#include <kvilt/core/copy_options.hpp>
#include <kvilt/core/duration.hpp>
#include <kvilt/core/storage/deadline.hpp>
#include <kvilt/detail/backend/clock_shift.hpp>
#include <kvilt/detail/collections/backend_access.hpp>
#include <kvilt/detail/collections/schema/catalogue.hpp>
#include <kvilt/detail/collections/schema/catalogue_format.hpp>
#include <kvilt/detail/core/row_key.hpp>
#include <kvilt/detail/env/os/chrono.hpp>
#include <kvilt/front/snapshot.hpp>

#include <algorithm>
#include <functional>
#include <map>
#include <optional>
#include <span>
#include <string>
#include <utility>
#include <vector>

namespace kvilt::inline KVILT_ABI::detail::collections {

// Fails if this is a catalogue record that a ring cannot hold: see docs/guides/moving_data.md.
inline Result<void> check_fits_ring(Bytes key, Bytes value, bool holds_local_indexes) {
    if (key == map_catalogue_key) KVILT_TRY(decode_root(value));
    if (!key.starts_with(entry_key_prefix)) return {};
    KVILT_TRY(check_writable(value));
    KVILT_TRY_ASSIGN(entry, decode_entry(value));
    const auto fits = [&](const CatalogueIndex& index) { return holds_local_indexes && is_local_index(index.number); };
    if (std::all_of(entry.indexes.begin(), entry.indexes.end(), fits)) return {};
    return failure(Errc::incompatible, "copy store",
                   "this ring cannot hold the table " + entry.name +
                       ", because it has indexes: remove them with drop_index(), or copy to presets::Mirrored");
}

// The key under which the target stores the progress of a copy. It cannot be mistaken for a row key, because it would
// encode the map number 0 in a two-byte form that is used only for numbers from 248 up. The field names of CopyState
// are part of the format: see docs/formats/maps.md.
inline constexpr Bytes copy_state_key("\xffkvilt:m\xf8\0", 10);

struct CopyState {
    std::string kind{};      // which kind of copy this is
    std::string position{};  // in the source's change feed; empty without a feed
    std::uint64_t shard = 0; // the source shard being copied
    std::string next{};      // the first key in this shard that may still need copying
    bool complete = false;   // all shards are copied
    bool finished = false;   // the program may use the target
    std::uint64_t pairs = 0;
    std::uint64_t bytes = 0;
    std::uint64_t changes = 0;
};

// A ring with a single group is copied like an unreplicated store.
template <class S>
inline constexpr bool is_ring =
    Provides<BackendOf<S>, Capability::replicated, Trait::embedded> && !Provides<BackendOf<S>, Capability::range_erase>;

template <class S>
consteval bool holds_local_indexes() {
    if constexpr (is_ring<S> && CommitsRows<BackendOf<S>>)
        return !BackendOf<S>::Ring::Partition::Map::ordered && collections::Has<S, Capability::linearizable>;
    return false;
}

template <class S>
consteval bool merges_siblings() {
    if constexpr (is_ring<S>)
        return decltype(std::declval<BackendOf<S>&>().bulk())::keeps_siblings &&
               !collections::Has<S, Capability::siblings>;
    return false;
}

// The values of a key that has several, each with its deadline on the system clock.
struct SiblingList {
    // Returns the visitor that adds the siblings of `backend`.
    auto adder(auto& backend) {
        return [this, shift = detail::clock_shift(backend)](Bytes value, Deadline deadline = no_deadline) {
            all.emplace_back(value, shift_deadline(deadline, -shift));
        };
    }

    std::vector<std::pair<std::string, Deadline>> all{};
};
// A batch holds only one value of each of these keys.
using OtherSiblings = std::map<std::string, SiblingList, std::less<>>;

// Returns the start of a key, for an error message.
inline std::string printable_key(Bytes key) {
    std::string name(key.substr(0, 100));
    for (char& byte : name)
        if (byte < ' ' || byte > '~') byte = '.';
    return "key \"" + name + '"';
}

// ---- reading

// Fails if a ring may have acknowledged writes that its running nodes lack.
template <class S>
Result<void> read_barrier([[maybe_unused]] S& store, [[maybe_unused]] const char* operation) {
    if constexpr (is_ring<S>) return detail::BackendAccess::backend(store).bulk().read_barrier(operation);
    return {};
}

// A ring is read at a level that sees the writes that it acknowledged before read_barrier().
template <class S>
ReadAtOf<BackendOf<S>> newest_of([[maybe_unused]] S& store) {
    if constexpr (is_ring<S>) return {.level = detail::BackendAccess::backend(store).bulk().read_level()};
    return {};
}

// Enumerates all keys of a store, including the rows of collections.
template <class S>
struct StoreKeys {
    // A handle with fewer capabilities may hide TTLs, replicas, keys or files, which a copy would then silently ignore.
    static_assert(!Provides<BackendOf<S>, Trait::type_erased> ||
                      Provides<BackendOf<S>, Capability::ordered_keys, Capability::transactions, Capability::syncs>,
                  "kvilt: this BasicDatabase may hide data that a copy must preserve. Pass the store itself, or add "
                  "Capability::ordered_keys, transactions and syncs.");

    // Redis can list its keys, but not in order.
    static constexpr bool listed = Provides<BackendOf<S>, Trait::lists_keys>;
    static constexpr bool can_be_found = listed || collections::Has<S, Capability::ordered_keys>;

    static std::size_t shards(S& store) { return collections::shard_count(detail::BackendAccess::backend(store)); }
    static auto scan(S& store, std::size_t shard, Range range) {
        return collections::shard_cursor(detail::BackendAccess::backend(store), shard, std::move(range),
                                         collections::newest_of(store));
    }

    // Calls visit(Bytes key) for each key of a range, until it returns Visit::stop.
    template <class Visitor>
    static Result<void> visit(S& store, const Range& range, Visitor visit) {
        if constexpr (listed) {
            return detail::BackendAccess::backend(store).for_each_key(
                [&](Bytes key) { return range.contains(key) ? visit(key) : Visit::more; });
        } else {
            for (std::size_t shard = 0; shard < shards(store); ++shard) {
                auto rows = scan(store, shard, range);
                if constexpr (is_ring<S>) rows.keep_siblings();
                while (rows.next())
                    if (visit(rows.key()) == Visit::stop) return {};
                KVILT_TRY(rows.status());
            }
            return {};
        }
    }

    // Visits all keys, but keeps no scan open on a server during the calls. In a long pass, etcd would compact its
    // revision, and on PostgreSQL it would hold back vacuum and occupy a connection that the visitor may need.
    template <class Visitor>
    static Result<void> visit_slowly(S& store, Visitor use) {
        if (listed || !detail::actual_capabilities(detail::BackendAccess::backend(store)).has(Trait::remote))
            return visit(store, {}, use);
        constexpr std::size_t keys_max = 4'096;
        for (Range rest;;) {
            std::vector<std::string> keys;
            KVILT_TRY(visit(store, rest, [&](Bytes key) {
                keys.emplace_back(key);
                return keys.size() < keys_max ? Visit::more : Visit::stop;
            }));
            for (const std::string& key : keys)
                if (use(key) == Visit::stop) return {};
            if (keys.size() < keys_max) return {};
            rest.from = keys.back() + '\0';
        }
    }
};

// Ordinary reads do not verify the WAL, and they verify a mapped block only once. The target computes fresh checksums
// for everything that it receives, so corrupt data would become undetectable there. A copy therefore verifies its
// source before it starts, and again before it completes. Maintenance never removes corruption from a file, so the
// second pass finds any that occurred in between. Remote servers check their own files.
template <class S>
Result<void> verify_source([[maybe_unused]] const S& from) {
    if constexpr (Provides<BackendOf<const S>, Trait::files>) {
        const auto verified = detail::BackendAccess::backend(from).verify();
        // A ring reports the nodes that are down, but the copy does not read those.
        const bool is_replicated =
            detail::actual_capabilities(detail::BackendAccess::backend(from)).has(Capability::replicated);
        if (!verified.ok() && !(is_replicated && verified.error() == Errc::unavailable))
            return std::unexpected(verified.error());
    }
    return {};
}

// Call before each pass over the source.
template <class S>
Result<void> prepare_source(S& from) {
    KVILT_TRY(collections::read_barrier(from, "copy store"));
    return collections::verify_source(from);
}

// The second verification pass.
template <class S>
Result<void> verify_copied(const S& from) {
    auto verified = collections::verify_source(from);
    if (!verified && verified.error() == Errc::corruption)
        verified.error().subject += "; the new store may have received corrupt values: start over with an empty store";
    return verified;
}

template <class S>
DeadlineStamp deadline_in([[maybe_unused]] S& store, std::chrono::microseconds left) {
    if constexpr (is_ring<S>)
        return DeadlineStamp(deadline_after(left, detail::BackendAccess::backend(store).front_coordinator().wall_us()));
    else
        return DeadlineStamp(deadline_after(left, system_time()));
}

// Returns the time on the system clock at which a record of `backend` expires.
template <class Backend>
Deadline system_deadline(Backend& backend, const Cell& cell) {
    const Deadline deadline = DeadlineStamp::read(cell);
    return deadline == no_deadline ? deadline : shift_deadline(deadline, -detail::clock_shift(backend));
}

// A ring needs a second read to report a TTL, which a copy skips if the ring has never stored one.
template <class Backend>
bool may_have_ttls([[maybe_unused]] Backend& backend) {
    if constexpr (Provides<Backend, Capability::replicated> && Provides<Backend, Trait::embedded>)
        return backend.ttl_state().in_use();
    return true;
}

// Adds the cursor's current key to the batch, together with `value` and its deadline.
template <class S, class Cursor>
Result<void> add_scanned(S& from, Cursor& rows, Bytes value, Batch& to) {
    if constexpr (!collections::Has<S, Capability::expires>) {
        to.add({.key = rows.key(), .cell = {.value = value}});
    } else if constexpr (Provides<BackendOf<S>, Trait::deadlines>) {
        const DeadlineStamp stamp(collections::system_deadline(detail::BackendAccess::backend(from), rows.cell()));
        to.add({.key = rows.key(), .cell = {.stamp = stamp.bytes(), .value = value}});
    } else if (!collections::may_have_ttls(detail::BackendAccess::backend(from))) {
        to.add({.key = rows.key(), .cell = {.value = value}});
    } else {
        KVILT_TRY_ASSIGN(left, detail::BackendAccess::backend(from).ttl(rows.key(), collections::newest_of(from)));
        if (left)
            to.add(
                {.key = rows.key(), .cell = {.stamp = collections::deadline_in(from, *left).bytes(), .value = value}});
    }
    return {};
}

// Adds roughly `bytes_max` bytes of entries to `records`. Each chunk uses a new scan, so that the source does not have
// to retain old versions for long.
template <class S>
Result<void> read_part(S& from, CopyState& state, Batch& records, [[maybe_unused]] OtherSiblings& others,
                       std::size_t bytes_max) {
    for (; state.shard < StoreKeys<S>::shards(from); ++state.shard, state.next.clear()) {
        auto rows = StoreKeys<S>::scan(from, state.shard, {state.next, std::nullopt});
        if constexpr (collections::Has<S, Capability::siblings>) rows.keep_siblings();
        while (rows.next()) {
            if (records.bytes().size() >= bytes_max) return {};
            state.next.assign(rows.key()).push_back('\0');
            if (rows.key() == copy_state_key) continue; // the source is itself an unfinished copy
            Bytes value = rows.value();
            [[maybe_unused]] SiblingList siblings;
            if constexpr (collections::Has<S, Capability::siblings>) {
                rows.read_siblings(siblings.adder(detail::BackendAccess::backend(from)));
                if (!siblings.all.empty()) value = siblings.all.front().first;
                if (siblings.all.size() > 1) others[std::string(rows.key())] = siblings;
            }
            KVILT_TRY(collections::add_scanned(from, rows, value, records));
            state.pairs += !is_catalogue_key(rows.key());
            state.bytes += rows.key().size() + value.size();
        }
        KVILT_TRY(rows.status());
    }
    state.complete = true;
    return {};
}

// A key's current value and deadline.
struct CurrentValue {
    std::optional<std::string> value{};
    Deadline deadline = no_deadline;
    SiblingList siblings{}; // sorted; empty unless there are several

    // Deadlines are compared with a tolerance, because some stores report only the remaining TTL, after a delay.
    bool equals(const CurrentValue& other, Deadline tolerance_us = 100'000) const {
        const auto is_near = [&](Deadline a, Deadline b) { return std::max(a, b) - std::min(a, b) <= tolerance_us; };
        const auto is_same = [&](const auto& a, const auto& b) {
            return a.first == b.first && is_near(a.second, b.second);
        };
        return value == other.value && std::ranges::equal(siblings.all, other.siblings.all, is_same) &&
               (!value || is_near(deadline, other.deadline));
    }
    void add_to(Batch& batch, OtherSiblings& others, Bytes key) const {
        if (!siblings.all.empty()) others[std::string(key)] = siblings;
        const DeadlineStamp stamp(deadline);
        if (value)
            batch.add({.key = key, .cell = {.stamp = stamp.bytes(), .value = *value}});
        else
            batch.add({.key = key, .cell = {.kind = RecordKind::tombstone}});
    }
};

// Reads the current values of `keys`.
template <class S>
Result<std::vector<CurrentValue>> read_current(S& from, const std::vector<std::string>& keys) {
    auto& backend = detail::BackendAccess::backend(from);
    std::vector<CurrentValue> values(keys.size());
    const auto take = [&](std::size_t n, const Record& record) {
        values[n] = {std::string(record.cell.value), collections::system_deadline(backend, record.cell)};
    };
    if constexpr (Provides<BackendOf<S>, Trait::pipelining>) {
        const std::vector<Bytes> bytes(keys.begin(), keys.end());
        KVILT_TRY(backend.read_each(std::span<const Bytes>(bytes), take));
        return values;
    } else if constexpr (Provides<BackendOf<S>, Trait::deadlines, Trait::multi_get>) {
        if (detail::actual_capabilities(backend).has(Trait::remote)) {
            KVILT_TRY(detail::read_many(backend, std::vector<Bytes>(keys.begin(), keys.end()), {}, take));
            return values;
        }
    }
    for (std::size_t n = 0; n < keys.size(); ++n) {
        if constexpr (Provides<BackendOf<S>, Trait::deadlines>) {
            KVILT_TRY(backend.read(keys[n], {}, [&](const Record& record) { take(n, record); }));
        } else {
            const auto at = collections::newest_of(from);
            if constexpr (collections::Has<S, Capability::siblings>) {
                auto& all = values[n].siblings.all;
                KVILT_TRY(backend.read_siblings(keys[n], at, values[n].siblings.adder(backend)));
                if (all.empty()) continue;
                std::sort(all.begin(), all.end());
                values[n].value = all.back().first;
                if (all.size() == 1) all.clear();
            } else {
                KVILT_TRY(detail::view_value(backend, keys[n], at, [&](Bytes value) { values[n].value = value; }));
            }
            if constexpr (collections::Has<S, Capability::expires>) {
                if (!collections::may_have_ttls(backend)) continue;
                KVILT_TRY_ASSIGN(left, backend.ttl(keys[n], at));
                if (left)
                    values[n].deadline = DeadlineStamp::read({.stamp = collections::deadline_in(from, *left).bytes()});
                else
                    values[n] = {}; // it has expired or been erased since it was read
            }
        }
    }
    return values;
}

// Sizes the chunks of a copy that lists keys before it knows the sizes of their values.
struct KeysPerChunk {
    // Call after a chunk of `count` entries that had `bytes` in total.
    void adapt(std::uint64_t bytes, std::size_t bytes_max) noexcept {
        count = static_cast<std::size_t>(std::clamp<std::uint64_t>(bytes_max / (bytes / count + 1), 1, 256));
    }

    std::size_t count = 16;
};

// Calls act(keys) for all keys of a store, in chunks whose values total about `bytes_max`. It returns their size.
template <class S, class Act>
Result<void> for_each_chunk(S& store, std::size_t bytes_max, Act act) {
    KeysPerChunk chunk;
    std::vector<std::string> keys;
    Result<std::uint64_t> bytes = 0U;
    KVILT_TRY(StoreKeys<S>::visit_slowly(store, [&](Bytes key) {
        if (key != copy_state_key) keys.emplace_back(key);
        if (keys.size() < chunk.count) return Visit::more;
        bytes = act(std::exchange(keys, {}));
        chunk.adapt(bytes.value_or(0U), bytes_max);
        return bytes.ok() ? Visit::more : Visit::stop;
    }));
    KVILT_TRY(bytes);
    if (!keys.empty()) KVILT_TRY(act(keys));
    return {};
}

// Calls report(key) for each key whose values in two stores do not satisfy agree(in_a, in_b).
template <class A, class B, class Agree, class Report>
Result<void> find_differences(A& a, B& b, Agree agree, Report report) {
    bool lists_b = false;
    const auto compare_keys = [&](const std::vector<std::string>& keys) -> Result<std::uint64_t> {
        KVILT_TRY_ASSIGN(in_a, collections::read_current(a, keys));
        KVILT_TRY_ASSIGN(in_b, collections::read_current(b, lists_b ? std::vector<std::string>() : keys));
        std::uint64_t bytes = 0;
        for (std::size_t n = 0; n < keys.size(); ++n) {
            bytes += in_a[n].value ? in_a[n].value->size() : 0;
            if (lists_b ? in_a[n].value.has_value() : agree(in_a[n], in_b[n])) continue;
            KVILT_TRY_ASSIGN(first, collections::read_current(a, {keys[n]})); // it may have expired between the reads
            KVILT_TRY_ASSIGN(second, collections::read_current(b, {keys[n]}));
            if (!agree(first[0], second[0])) report(keys[n]);
        }
        return bytes;
    };
    KVILT_TRY(collections::for_each_chunk(a, 1_MiB, compare_keys));
    lists_b = true;
    if constexpr (StoreKeys<B>::can_be_found) KVILT_TRY(collections::for_each_chunk(b, 1_MiB, compare_keys));
    return {};
}

// Refuses the collections that a store of type To cannot hold, before anything is written to it.
template <class To, class From>
Result<void> check_collections_fit([[maybe_unused]] From& from) {
    if constexpr (is_ring<To> && (!is_ring<From> || CommitsRows<BackendOf<From>>)) {
        std::vector<std::string> keys{std::string(map_catalogue_key)};
        KVILT_TRY(StoreKeys<From>::visit(from, prefix(entry_key_prefix), [&](Bytes key) {
            keys.emplace_back(key);
            return Visit::more;
        }));
        KVILT_TRY_ASSIGN(values, collections::read_current(from, keys));
        for (std::size_t n = 0; n < keys.size(); ++n)
            if (values[n].value) KVILT_TRY(check_fits_ring(keys[n], *values[n].value, holds_local_indexes<To>()));
    }
    return {};
}

// ---- writing

// Writes records from another store, with their deadlines, and saves the progress of the copy. If the target can commit
// batches of any size, the progress is saved in the same batch as the records. Every batch then writes to the shard
// that holds the progress, so the progress that survives a power failure is never ahead of the records. On other
// targets, the progress is saved after the records, and a ring syncs in between. A crash then causes some records to be
// written again, which is harmless.
template <class S>
class CopyTarget {
    using Backend = BackendOf<S>;
    static constexpr bool type_erased = Provides<Backend, Trait::type_erased>;
    static constexpr bool commits = Provides<Backend, Trait::embedded, Capability::batches, Capability::range_erase>;
    static constexpr bool has_batches = Provides<Backend, Capability::batches>;
    static constexpr bool pipelined = Provides<Backend, Trait::pipelining>;

public:
    explicit CopyTarget(S& store) : store_(store), backend_(detail::BackendAccess::backend(store)) {}

    // `records` may write a key more than once. The call may modify the batch.
    Result<void> write(Batch& records, const OtherSiblings& others, const CopyState& state) {
        if (commits_any_size()) {
            records.add({.key = copy_state_key, .cell = {.value = ValueBytes<CopyState>(state)}});
            return write(records, others);
        }
        KVILT_TRY(write(records, others));
        if constexpr (is_ring<S> && Provides<Backend, Capability::syncs>) KVILT_TRY(backend_.sync());
        return write_state(state);
    }
    Result<void> write(Batch& records, const OtherSiblings& others = {}) {
        if (!others.empty() && !keeps_siblings()) return refuse_siblings(others.begin()->first);
        KVILT_TRY(prepare(records));
        if constexpr (is_ring<S>)
            KVILT_TRY(write_to_ring(records, others));
        else if constexpr (!commits)
            KVILT_TRY(write_in_parts(records));
        else if constexpr (type_erased)
            KVILT_TRY(commits_any_size() ? backend_.commit(records, Always(), WriteOptions())
                                         : write_in_parts(records));
        else
            KVILT_TRY(backend_.commit(records, Always(), WriteOptions()));
        protect_copied(store_, records);
        return {};
    }

    Result<void> write_state(const CopyState& state) {
        const ValueBytes<CopyState> encoded(state);
        const std::pair<Bytes, Deadline> value{Bytes(encoded), no_deadline};
        if constexpr (is_ring<S>)
            KVILT_TRY(backend_.bulk().overwrite(copy_state_key, {&value, 1}, true));
        else
            KVILT_TRY(backend_.write(copy_state_key, value.first, Always(), typename S::PutOptions()));
        return {};
    }
    // Starts an attempt. Returns the state of an unfinished copy of this kind, or an empty optional if the store is
    // empty. Fails with Errc::exists in all other cases.
    Result<std::optional<CopyState>> find_state(Bytes kind) {
        if constexpr (is_ring<S>) KVILT_TRY(backend_.bulk().begin_copy(copy_state_key));
        KVILT_TRY_ASSIGN(state,
                         detail::read_value<CopyState>(backend_, copy_state_key, collections::newest_of(store_)));
        const char* reason = nullptr;
        if (!state) {
            KVILT_TRY_ASSIGN(empty, is_empty());
            if (!empty) reason = "the new store already contains other keys: start with an empty store";
        } else if (state->finished) {
            reason = "the new store already contains a complete copy: use it, or start with an empty store";
        } else if (state->kind == "outdated") {
            reason = "the source changed during an earlier copy to the new store: start with an empty store";
        } else if (state->kind != kind) {
            reason = "the new store contains a partial copy that was started by a different method: resume it with "
                     "that method, or start with an empty store";
        }
        if (reason != nullptr) return failure(Errc::exists, "copy store", reason);
        if (is_ring<S> && state) KVILT_TRY(write_state(*state)); // as begin_copy() requires
        return state;
    }
    // Fails with Errc::exists after the cutover, which another object or process may have made.
    Result<void> check_unfinished() const {
        KVILT_TRY_ASSIGN(state,
                         detail::read_value<CopyState>(backend_, copy_state_key, collections::newest_of(store_)));
        if (!state || !state->finished) return {};
        return failure(Errc::exists, "copy store", "the move is finished: use the new store directly");
    }

    // Makes reads see everything that was copied.
    Result<void> read_barrier() const {
        if constexpr (is_ring<S>) return backend_.bulk().read_barrier("copy store", backend_.bulk().write_level());
        return {};
    }

    // Marks the copy as finished. The program may now write to the target, so the copy must never be resumed.
    Result<void> finish(CopyState& state) {
        KVILT_TRY(make_durable());
        state.finished = true;
        KVILT_TRY(write_state(state));
        return make_durable();
    }
    // Makes everything written so far as durable as the store allows.
    Result<void> make_durable() {
        if constexpr (Provides<Backend, Capability::syncs>)
            return backend_.sync();
        else if constexpr (collections::Has<S, Capability::sstables>)
            return backend_.flush();
        else
            return {};
    }

private:
    // A remote server limits the batch size, even when it is hidden behind a Database.
    bool commits_any_size() const { return commits && detail::actual_capabilities(backend_).has(Trait::embedded); }

    bool keeps_siblings() const {
        if constexpr (is_ring<S>) return decltype(backend_.bulk())::keeps_siblings;
        return false;
    }
    static Result<void> refuse_siblings(Bytes key) {
        return failure(Errc::siblings, "copy store",
                       printable_key(key) + " has siblings, which the new store cannot hold: merge them with " +
                           (is_in_catalogue(key) ? "map_names()" : "update()") + ", and resume the copy");
    }

    Result<void> write_to_ring(const Batch& records, const OtherSiblings& others) {
        const auto ring = backend_.bulk();
        const auto erase = [&](Bytes key) { return key == copy_state_key ? Result<void>() : ring.overwrite(key, {}); };
        std::vector<std::pair<Bytes, Deadline>> values;
        const auto write_record = [&](const LogRecord& record) -> Result<void> {
            if (record.kind() == RecordKind::tombstone) return erase(record.key());
            if (record.kind() == RecordKind::range_tombstone)
                return ring.erase_each(range_of(record.key(), record.value()), ring.write_level(),
                                       [&](const auto& row) { return erase(row.key()); });
            KVILT_TRY(check_fits_ring(record.key(), record.value(), holds_local_indexes<S>()));
            const Deadline last = DeadlineStamp::read(record.cell());
            values.assign(1, {record.value(), last});
            if (const auto more = others.find(record.key()); more != others.end()) {
                values.clear();
                for (const auto& [value, deadline] : more->second.all)
                    values.emplace_back(value, std::min(shift_deadline(deadline, detail::clock_shift(backend_)), last));
            }
            return ring.overwrite(record.key(), values);
        };
        Result<void> done;
        records.for_each([&](const LogRecord& record) {
            if (done) done = write_record(record);
        });
        return done;
    }

    // Writes may be reordered, so only the last write to each key is sent.
    Result<void> write_in_parts(const Batch& records) {
        Records last;
        Result<void> done;
        records.for_each([&](const LogRecord& record) {
            if (!done) return;
            if (record.kind() != RecordKind::range_tombstone) {
                last[record.key()] = &record;
            } else {
                done = write_all(std::exchange(last, {}));
                if (done) done = erase_range(record.key(), record.value());
            }
        });
        KVILT_TRY(done);
        return write_all(last);
    }

    // A store that cannot enumerate its keys counts as empty if it has no maps or tables.
    Result<bool> is_empty() const {
        KVILT_TRY_ASSIGN(has_maps, detail::view_value(backend_, map_catalogue_key, {}, [](Bytes) {}));
        bool any = has_maps;
        if constexpr (StoreKeys<S>::can_be_found)
            KVILT_TRY(StoreKeys<S>::visit(store_, {}, [&](Bytes) {
                any = true;
                return Visit::stop;
            }));
        return !any;
    }

    using Records = std::map<Bytes, const LogRecord*>;

    Result<void> prepare(Batch& records) {
        bool has_deadlines = false;
        records.for_each([&](const LogRecord& record) { has_deadlines |= !record.stamp().empty(); });
        if (!has_deadlines) return {};
        KVILT_TRY(begin_deadlines());
        records.shift_deadlines(detail::clock_shift(backend_));
        return {};
    }
    // Prepares the target for values with a TTL. An on-disk store has to change its format before it stores the first
    // one.
    Result<void> begin_deadlines() {
        if constexpr (!collections::Has<S, Capability::expires>)
            return failure(Errc::incompatible, "copy store",
                           "the source has values with a TTL: give the new store the policy conflict::Expiring");
        else if constexpr (Provides<Backend, Trait::deadlines>)
            KVILT_TRY(backend_.deadline_of({.expires_in = std::chrono::microseconds::max()}));
        return {};
    }

    Result<void> write_all(const Records& records) {
        // By default, etcd rejects a transaction with more than 128 writes or 1.5 MiB.
        constexpr std::size_t count_max = 100;
        constexpr std::size_t bytes_max = 1_MiB;
        Batch some;
        for (const auto& [key, record] : records) {
            if constexpr (!pipelined && !has_batches) {
                KVILT_TRY(write_one(*record));
                continue;
            }
            const bool full = some.count() == count_max || some.bytes().size() + record->bytes() > bytes_max;
            if (full && !some.empty() && !pipelined) {
                KVILT_TRY(write_some(some));
                some.clear();
            }
            some.add(record->record());
        }
        return some.empty() ? Result<void>() : write_some(some);
    }
    // A batch that exceeds a limit is written key by key, so that the error can name the culprit.
    Result<void> write_some(const Batch& some) {
        Result<void> done;
        if constexpr (pipelined)
            done = backend_.write_each(some);
        else if constexpr (has_batches)
            done = backend_.commit(some, Always(), WriteOptions());
        if (done || done.error() != Errc::invalid_argument) return done;
        done = {};
        some.for_each([&](const LogRecord& record) {
            if (!done || (done = write_one(record)).ok() || done.error() != Errc::invalid_argument) return;
            if (record.kind() == RecordKind::tombstone)
                done = {}; // the store cannot have this key
            else
                done = failure(Errc::invalid_argument, "copy store",
                               printable_key(record.key()) + ": " + done.error().subject);
        });
        return done;
    }

    Result<void> write_one(const LogRecord& record) {
        if (record.kind() == RecordKind::tombstone) {
            KVILT_TRY(backend_.write(record.key(), std::nullopt, Always(), typename S::EraseOptions()));
            return {};
        }
        typename S::PutOptions put{};
        if constexpr (collections::Has<S, Capability::expires>)
            if (const Deadline deadline = DeadlineStamp::read(record.cell()); deadline != no_deadline)
                put.expires_at.emplace(std::chrono::microseconds(static_cast<std::int64_t>(deadline)));
        KVILT_TRY(backend_.write(record.key(), record.value(), Always(), put));
        return {};
    }

    Result<void> erase_range(Bytes first, Bytes end) {
        if constexpr (Provides<Backend, Capability::range_erase>) {
            Batch range;
            range.add({.key = first, .cell = {.kind = RecordKind::range_tombstone, .value = end}});
            return backend_.erase_ranges(range, WriteOptions());
        }
        if constexpr (!StoreKeys<S>::can_be_found)
            return failure(
                Errc::incompatible, "copy store",
                "a range of keys was erased, but the new store's keys are unordered, so it cannot erase a range");
        else
            return erase_each(range_of(first, end));
    }
    static Range range_of(Bytes first, Bytes end) {
        return {std::string(first), end.empty() ? std::nullopt : std::optional(std::string(end))};
    }
    // Erases a range key by key, in batches.
    Result<void> erase_each(const Range& range) {
        constexpr std::size_t keys_max = 1'000;
        for (;;) {
            Batch keys;
            Result<void> erased;
            KVILT_TRY(StoreKeys<S>::visit(store_, range, [&](Bytes key) {
                if (key != copy_state_key) keys.add({.key = key, .cell = {.kind = RecordKind::tombstone}});
                // A scan can start over cheaply, but a listing would pass all other keys again.
                if (StoreKeys<S>::listed && keys.count() == keys_max && (erased = write(keys)).ok()) keys.clear();
                return keys.count() < keys_max ? Visit::more : Visit::stop;
            }));
            if (!erased || keys.empty()) return erased;
            KVILT_TRY(write(keys));
            if (StoreKeys<S>::listed) return {};
        }
    }

    S& store_;
    Backend& backend_;
};

} // namespace kvilt::inline KVILT_ABI::detail::collections
